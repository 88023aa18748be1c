//! Which options make etcd's configuration, and which of them are to blame if etcd rejects it.

use std::collections::BTreeMap;

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_ports::etcd::tuning::{METRICS_URLS, Tunable};
use etcd_charm_ports::etcd::{changed_settings, port_of};

use crate::options::Options;
use crate::world::{Addresses, World};

/// Shorter values occur in any message by chance.
const TELLING_CHARS: usize = 4;

/// A digest of what the configuration is made from. The file itself would not do: it also depends on whether the
/// server answers.
pub(crate) fn inputs(w: &World) -> Option<String> {
    let version = w.installed_version()?;
    // This pattern has no `..`, so that a new option does not compile until it is either used or ignored here.
    let Options {
        port,
        management_port,
        heartbeat_interval_ms,
        election_timeout_ms,
        snapshot_count,
        bind_to_all_interfaces,
        bind_with_insecure_http,
        tls_cipher_suites,
        tls_min_version,
        debug,
        quota_backend_bytes,
        auto_compaction,
        is_compaction_unset,
        enable_v2,
        etcd_settings,
        channel: _,
        release: _,
        upgrade_window: _,
        defrag_window: _,
        extra_sans: _,
        certificate_authority: _,
        ca_change_delay_s: _,
        access: _,
        snapd_refresh: _,
        snap_proxy: _,
        snap_store_proxy: _,
        nagios: _,
        backups: _,
    } = w.options.as_ref().ok()?;
    let all: [&dyn std::fmt::Debug; 17] = [
        &env!("CARGO_PKG_VERSION"),
        &version,
        port,
        management_port,
        heartbeat_interval_ms,
        election_timeout_ms,
        snapshot_count,
        bind_to_all_interfaces,
        bind_with_insecure_http,
        tls_cipher_suites,
        tls_min_version,
        debug,
        quota_backend_bytes,
        auto_compaction,
        is_compaction_unset,
        enable_v2,
        etcd_settings,
    ];
    // etcd may only have failed because the machine lost its address during the change: it then cannot bind that
    // address, or the other members reject its certificate.
    let Addresses { peer, client, peer_bind, client_bind, .. } = &w.addresses;
    Some(hex(sha256(format!("{all:?}{:?}", [peer, client, peer_bind, client_bind]))))
}

/// The options behind the change from `old` to `new`: those that etcd's last `words` point to, or else all of them.
/// Settings that no option decides are named only if there is nothing else.
pub(super) fn suspects(options: &Options, old: &str, new: &str, words: &str) -> String {
    let changed = changed_settings(old, new);
    let mut named: BTreeMap<String, String> = changed.clone();
    named.retain(|key, value| points_to(words, key, value));
    let keys: Vec<String> = if named.is_empty() { changed } else { named }.into_keys().collect();
    let (mut all, mut further) = (Vec::new(), Vec::new());
    for key in &keys {
        let chosen = Tunable::named(key).filter(|one| options.etcd_settings.contains_key(one.name));
        match chosen {
            Some(setting) => further.push(setting.name),
            // Only that option can move the charm's own listener.
            None if key == METRICS_URLS => further.push(METRICS_URLS),
            None => all.extend(option_for(key).map(str::to_owned)),
        }
    }
    all.dedup();
    if !further.is_empty() {
        all.push(format!("etcd_settings ({})", further.join(", ")));
    }
    match (all.is_empty(), keys.is_empty()) {
        (false, _) => all.join(", "),
        (true, false) => keys.join(", "),
        (true, true) => "etcd's configuration".to_owned(),
    }
}

/// Whether etcd's words have this setting's name, its value, or one of its ports.
fn points_to(words: &str, key: &str, value: &str) -> bool {
    let has_value =
        value.len() >= TELLING_CHARS && value != "true" && value != "false" && words.contains(value);
    let mut ports = value.split(',').filter(|url| url.contains("://")).filter_map(port_of);
    (key.contains('-') && words.contains(key))
        || has_value
        || ports.any(|port| words.contains(&format!(":{port}:")))
}

fn option_for(key: &str) -> Option<&'static str> {
    Some(match key {
        "listen-client-urls" => "port, bind_to_all_interfaces or bind_with_insecure_http",
        "listen-peer-urls" => "management_port or bind_to_all_interfaces",
        "heartbeat-interval" => "heartbeat_interval",
        "election-timeout" => "election_timeout",
        "snapshot-count" => "snapshot_count",
        "quota-backend-bytes" => "quota_backend_bytes",
        "auto-compaction-mode" => "auto_compaction_mode",
        "auto-compaction-retention" => "auto_compaction_retention",
        "cipher-suites" => "tls_cipher_suites",
        "tls-min-version" => "tls_min_version",
        "enable-v2" => "enable_v2",
        "log-level" => "debug",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn etcds_words_narrow_the_suspects() {
        let options =
            Options::parse(json!({"etcd_settings": "auth-token=jwt"}).as_object().unwrap()).unwrap();
        let new = "auth-token: jwt\nsnapshot-count: 7\nlogger: zap\ncipher-suites: [A]\n\
                   listen-metrics-urls: http://127.0.0.1:2381\n";
        let blamed = |words| suspects(&options, "snapshot-count: 5\n", new, words);
        let taken = "discovery failed: listen tcp 127.0.0.1:2381: bind: address already in use";
        assert_eq!(blamed(taken), "etcd_settings (listen-metrics-urls)");
        assert_eq!(blamed("--snapshot-count is too low"), "snapshot_count");
        let all = "tls_cipher_suites, snapshot_count, etcd_settings (auth-token, listen-metrics-urls)";
        assert_eq!(blamed("it ended"), all);
        assert_eq!(suspects(&options, "", "logger: zap\n", "it ended"), "logger");
    }
}
