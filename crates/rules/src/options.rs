//! The operator's options: text and numbers from Juju become checked values, or errors that name the option.
//!
//! An invalid value is never passed on: [`Options::parse`] returns either all options or every problem found.

mod access;
mod backups;
mod calendar;
mod compaction;
mod error;
pub(crate) mod etcd_settings;
pub mod moment;
mod nagios;
mod redact;
mod release;
mod sans;
mod snapd;
mod tiers;
pub mod typed;

pub use access::{ALL, Access, OWN_KEYS, overlap};
pub use backups::{BackupDirectory, Backups, KeyPlace, PRIVATE_KEY, recipient};
pub use calendar::Calendar;
use error::Fault;
pub use error::OptionError;
pub(crate) use error::short_form;
use etcd_charm_ports::etcd::tuning::{METRICS_URLS, TLS_MAX_VERSION, Tuning};
use etcd_charm_ports::etcd::{self, Channel, Compaction};
pub use nagios::Nagios;
pub use redact::redact_option;
pub use release::{Checksum, ReleaseSource, WantedRelease};
use serde_json::{Map, Value};
pub use snapd::{SnapdRefresh, is_plain_url};
pub use tiers::Tiers;

/// Where plain HTTP is served, on 127.0.0.1.
pub const INSECURE_PORT: u16 = 4001;
/// The port that etcd's documentation uses for metrics.
pub const METRICS_PORT: u16 = 2381;
/// etcd maps its whole quota into memory when it starts, and exits if the address space is too small.
const QUOTA_BYTES_MAX: i64 = 1 << 44;

/// All options, checked. `config.yaml` describes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// What to install.
    pub channel: WantedChannel,
    /// An upstream release to run instead of the snap.
    pub release: Option<WantedRelease>,
    /// When the leader may upgrade all units to a patch in the channel; `None`: only operators do that.
    pub upgrade_window: Option<Calendar>,
    /// When members are defragmented if they need it; `None`: only operators do that.
    pub defrag_window: Option<Calendar>,
    /// Client port.
    pub port: u16,
    /// Peer port.
    pub management_port: u16,
    /// Milliseconds.
    pub heartbeat_interval_ms: u64,
    /// Milliseconds; at least five heartbeats.
    pub election_timeout_ms: u64,
    /// Raft entries between two raft snapshots; `None`: etcd's default.
    pub snapshot_count: Option<u64>,
    /// Listen on every address of the machine.
    pub bind_to_all_interfaces: bool,
    /// Also serve plain HTTP on `127.0.0.1:4001`.
    pub bind_with_insecure_http: bool,
    /// Their names in Go; empty means the charm's default list.
    pub tls_cipher_suites: Vec<String>,
    /// Lowest TLS version; `None`: etcd's default.
    pub tls_min_version: Option<String>,
    /// Log level debug.
    pub debug: bool,
    /// Bytes; 0: etcd's default of 2 GiB.
    pub quota_backend_bytes: i64,
    /// `periodic` or `revision`; `None`: the options ask for no automatic compaction.
    pub auto_compaction: Option<Compaction>,
    /// Both options about compaction are empty, so the cluster's default applies.
    pub is_compaction_unset: bool,
    /// Further settings of etcd.
    pub etcd_settings: Tuning,
    /// Additional names and addresses for this application's certificates.
    pub extra_sans: Vec<String>,
    /// Who signs the certificates.
    pub certificate_authority: CertificateAuthority,
    /// How long clients get to load new files when the CA changes, in seconds.
    pub ca_change_delay_s: u64,
    /// Who gets in, and what each may do.
    pub access: Access,
    /// The v2 store.
    pub enable_v2: EnableV2,
    /// When snapd refreshes snaps.
    pub snapd_refresh: SnapdRefresh,
    /// HTTP and HTTPS proxy for snapd.
    pub snap_proxy: Option<String>,
    /// URL of the store proxy that snapd uses instead of the public store.
    pub snap_store_proxy: Option<String>,
    /// This application's names in Nagios.
    pub nagios: Nagios,
    /// What is backed up where.
    pub backups: Backups,
}

/// The `channel` option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WantedChannel {
    /// For the first installation the version of the other members, or `3.4/stable` if there are none;
    /// afterwards whatever is installed.
    Auto,
    /// This one.
    Named(Channel),
}

/// The `enable_v2` option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EnableV2 {
    /// Only on if v2 keys exist.
    Auto,
    /// On.
    On,
    /// Off.
    Off,
}

/// The `certificate_authority` option: who signs the certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateAuthority {
    /// The application related to the `certificates` endpoint.
    Relation,
    /// The application itself.
    Internal,
}

impl Options {
    /// `values`: the output of `config-get`; missing and null mean unset.
    pub fn parse(values: &Map<String, Value>) -> Result<Options, Vec<OptionError>> {
        let mut reader = Reader { values, errors: Vec::new() };
        let options = reader.options();
        if reader.errors.is_empty() { Ok(options) } else { Err(reader.errors) }
    }
}

/// Reads options one by one and collects all errors, so that operators see them at once.
struct Reader<'a> {
    values: &'a Map<String, Value>,
    errors: Vec<OptionError>,
}

impl Reader<'_> {
    fn options(&mut self) -> Options {
        let port = self.port("port", 2379);
        let management_port = self.port("management_port", 2380);
        if port == management_port {
            self.conflict(
                "management_port",
                "port",
                format!("{port} is also the client port; the two must differ"),
            );
        }
        let bind_with_insecure_http =
            self.insecure_http(&[("port", port), ("management_port", management_port)]);
        let (heartbeat_interval_ms, election_timeout_ms) = self.timing();
        let (tls_cipher_suites, tls_min_version) = self.tls();
        let mut ports = vec![("port", port), ("management_port", management_port)];
        ports.extend(
            bind_with_insecure_http.then_some(("the port of bind_with_insecure_http", INSECURE_PORT)),
        );
        let etcd_settings = self.etcd_settings(&ports, tls_min_version.as_deref());
        let channel = self.channel();
        let release = self.release();
        Options {
            upgrade_window: self.upgrade_window(&channel, release.as_ref()),
            release,
            defrag_window: self.window("defrag_window"),
            channel,
            port,
            management_port,
            heartbeat_interval_ms,
            election_timeout_ms,
            snapshot_count: self.snapshot_count(),
            bind_to_all_interfaces: self.boolean("bind_to_all_interfaces", true),
            bind_with_insecure_http,
            tls_cipher_suites,
            tls_min_version,
            debug: self.boolean("debug", false),
            quota_backend_bytes: self.quota(),
            auto_compaction: self.auto_compaction(),
            is_compaction_unset: self.text("auto_compaction_mode").is_empty()
                && self.text("auto_compaction_retention").is_empty(),
            etcd_settings,
            extra_sans: self.parsed("extra_sans", sans::read),
            certificate_authority: self.word(
                "certificate_authority",
                &[("relation", CertificateAuthority::Relation), ("internal", CertificateAuthority::Internal)],
            ),
            ca_change_delay_s: self.ca_change_delay(),
            access: self.access(),
            enable_v2: self.word(
                "enable_v2",
                &[("auto", EnableV2::Auto), ("true", EnableV2::On), ("false", EnableV2::Off)],
            ),
            snapd_refresh: self.snapd_refresh(),
            snap_proxy: self.proxy("snap_proxy", snapd::proxy),
            snap_store_proxy: self.proxy("snap_proxy_url", snapd::store_proxy),
            nagios: Nagios::of(&self.text("nagios_context"), &self.text("nagios_servicegroups")),
            backups: self.backups(),
        }
    }

    fn refuse(&mut self, option: &'static str, problem: impl ToString) {
        let fault = Fault::Invalid(self.text(option));
        self.errors.push(OptionError { option, problem: problem.to_string(), fault });
    }

    /// Rejects a value that would be valid with another value of the `other` option.
    fn conflict(&mut self, option: &'static str, other: &'static str, problem: impl ToString) {
        self.errors.push(OptionError {
            option,
            problem: problem.to_string(),
            fault: Fault::ConflictsWith(other),
        });
    }

    /// The value, or `otherwise` if it is invalid, so that the other options can still be checked.
    fn checked<T>(&mut self, option: &'static str, read: Result<T, impl ToString>, otherwise: T) -> T {
        read.unwrap_or_else(|problem| {
            self.refuse(option, problem);
            otherwise
        })
    }

    /// What `parse` makes of the option's text, or the type's default if it is invalid.
    fn parsed<T: Default, E: ToString>(
        &mut self,
        option: &'static str,
        parse: fn(&str) -> Result<T, E>,
    ) -> T {
        self.checked(option, parse(&self.text(option)), T::default())
    }

    fn text(&self, option: &str) -> String {
        match self.values.get(option) {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) => typed::bare(text).to_owned(),
            Some(other) => other.to_string(),
        }
    }

    /// What one of these words stands for; the first is the default.
    fn word<T: Copy>(&mut self, option: &'static str, words: &[(&str, T)]) -> T {
        let text = self.text(option);
        let lower = text.to_lowercase();
        let meant = match lower.as_str() {
            "yes" | "on" | "1" => "true",
            "no" | "off" | "0" => "false",
            other => other,
        };
        let found = words.iter().find(|(word, _)| meant.is_empty() || meant == *word);
        let accepted = || words.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(", ");
        let read = found.ok_or_else(|| format!("{text:?} is invalid; accepted: {}", accepted()));
        self.checked(option, read, &words[0]).1
    }

    fn boolean(&mut self, option: &'static str, default: bool) -> bool {
        let read = match self.values.get(option) {
            None | Some(Value::Null) => Ok(default),
            Some(Value::Bool(value)) => Ok(*value),
            Some(other) => Err(format!("{other} is invalid; accepted: true, false")),
        };
        self.checked(option, read, default)
    }

    /// Juju sends integers as JSON numbers, and large ones as floats without a fraction.
    fn integer(&mut self, option: &'static str, default: i64) -> i64 {
        let Some(value) = self.values.get(option).filter(|value| !value.is_null()) else { return default };
        let whole = value.as_i64().or_else(|| value.as_f64().filter(|f| f.fract() == 0.0).map(|f| f as i64));
        self.checked(
            option,
            whole.ok_or_else(|| format!("{value} is invalid; accepted: a whole number")),
            default,
        )
    }

    fn port(&mut self, option: &'static str, default: u16) -> u16 {
        let value = self.integer(option, i64::from(default));
        let port = u16::try_from(value).ok().filter(|port| *port > 0);
        let read = port.ok_or_else(|| format!("{value} is not a port; accepted: 1 to 65535"));
        self.checked(option, read, default)
    }

    /// Plain HTTP has its own port, which no other option may use.
    fn insecure_http(&mut self, ports: &[(&'static str, u16)]) -> bool {
        const OPTION: &str = "bind_with_insecure_http";
        let wanted = self.boolean(OPTION, false);
        if let Some((other, _)) = ports.iter().find(|(_, port)| wanted && *port == INSECURE_PORT) {
            let problem =
                format!("it uses {INSECURE_PORT}, which is also {other}; set {other} to another port");
            self.conflict(OPTION, other, problem);
        }
        wanted
    }

    /// etcd's own rule: a heartbeat above zero, and an election timeout of at least five heartbeats and at
    /// most 50 s.
    fn timing(&mut self) -> (u64, u64) {
        let heartbeat = self.integer("heartbeat_interval", 100);
        let election = self.integer("election_timeout", 1000);
        let least = heartbeat.saturating_mul(5);
        if heartbeat < 1 {
            self.refuse("heartbeat_interval", format!("{heartbeat} ms is invalid; accepted: 1 or more"));
        } else if election < least {
            let problem = format!(
                "{election} ms is less than five heartbeat intervals of {heartbeat} ms; accepted: {least} to \
                 50000"
            );
            self.conflict("election_timeout", "heartbeat_interval", problem);
        } else if election > 50_000 {
            self.refuse("election_timeout", format!("{election} ms is invalid; accepted: up to 50000"));
        }
        (heartbeat.unsigned_abs(), election.unsigned_abs())
    }

    fn channel(&mut self) -> WantedChannel {
        let text = self.text("channel");
        let read = match text.to_lowercase().as_str() {
            "" | "auto" => Ok(WantedChannel::Auto),
            _ => text.parse().map(WantedChannel::Named),
        };
        self.checked("channel", read, WantedChannel::Auto)
    }

    fn window(&mut self, option: &'static str) -> Option<Calendar> {
        let text = Some(self.text(option)).filter(|text| !text.is_empty())?;
        let calendar = Calendar::parse(&text);
        if calendar.is_none() {
            let accepted = "accepted: empty, a cron line, or times in systemd's calendar notation such as Sat 02:00, in UTC";
            self.refuse(option, format!("{text:?}{}; {accepted}", calendar::fault(&text)));
        }
        calendar
    }

    /// Without a channel there is nothing to install automatically. With a release a channel would not help, and the
    /// status says so.
    fn upgrade_window(
        &mut self,
        channel: &WantedChannel,
        release: Option<&WantedRelease>,
    ) -> Option<Calendar> {
        let calendar = self.window("upgrade_window")?;
        if *channel == WantedChannel::Auto && release.is_none() {
            self.conflict("upgrade_window", "channel", "it needs a channel, such as channel=3.5/stable");
        }
        Some(calendar)
    }

    fn proxy(&mut self, option: &'static str, read: fn(&str) -> Result<String, String>) -> Option<String> {
        let text = Some(self.text(option)).filter(|text| !text.is_empty())?;
        let read = read(&text).map(Some);
        self.checked(option, read, None)
    }

    fn release(&mut self) -> Option<WantedRelease> {
        let read = release::read(&self.text("bin-source"), &self.text("source-sum"));
        read.map_err(|error| self.errors.push(error)).unwrap_or_default()
    }

    fn access(&mut self) -> Access {
        let is_own =
            self.word("client_authority", &[("auto", None), ("own", Some(true)), ("relation", Some(false))]);
        let errors = self.errors.len();
        let by_role = self.word("client_access", &[("full", false), ("by_role", true)]);
        let is_full = !by_role && self.errors.len() == errors;
        let prefixes = self.parsed("client_prefixes", access::prefixes);
        if by_role && is_own == Some(false) {
            let problem = "with client_authority=relation, anyone who can get a certificate could act as any \
                user; reset client_authority";
            self.conflict("client_access", "client_authority", problem);
        }
        if is_full && !prefixes.is_empty() {
            self.conflict(
                "client_prefixes",
                "client_access",
                "it has no effect without client_access=by_role; set client_access=by_role too, or reset \
                 this option",
            );
        }
        Access { is_own: is_own.or(by_role.then_some(true)), by_role, prefixes }
    }

    fn backups(&mut self) -> Backups {
        let keep = self.integer("backup_keep", 28);
        let count = usize::try_from(keep).ok().filter(|count| (1..=5000).contains(count));
        let wants_plain = ["none", "off"].contains(&self.text("backup_recipients").to_lowercase().as_str());
        Backups {
            directory: self.parsed("backup_directory", backups::directory),
            schedule: self.parsed("backup_schedule", backups::schedule),
            keep: self.checked(
                "backup_keep",
                count.ok_or(format!("{keep} is invalid; accepted: 1 to 5000")),
                0,
            ),
            tiers: self.parsed("backup_retention", Tiers::parse),
            log_window_s: self.parsed("backup_log_window", backups::window),
            recipients: if wants_plain {
                Vec::new()
            } else {
                self.parsed("backup_recipients", backups::recipients)
            },
            wants_plain,
            identity: self.parsed("backup_identity", KeyPlace::parse),
        }
    }

    fn snapshot_count(&mut self) -> Option<u64> {
        let text = self.text("snapshot_count");
        if text.is_empty() || text.eq_ignore_ascii_case("auto") {
            return None;
        }
        let count = typed::whole_number(&text).map(i64::unsigned_abs).filter(|count| *count > 0);
        if count.is_none() {
            self.refuse(
                "snapshot_count",
                format!("{text:?} is invalid; accepted: auto, or a whole number above 0"),
            );
        }
        count
    }

    /// The cipher suites, and the lowest version.
    fn tls(&mut self) -> (Vec<String>, Option<String>) {
        // OpenSSL separates them with colons.
        let list = self.text("tls_cipher_suites").replace(':', ",");
        let wanted: Vec<String> = typed::items(&list).map(str::to_owned).collect();
        let version = self.tls_min_version();
        if wanted.is_empty() {
            return (wanted, version);
        }
        if version.as_deref() == Some("TLS1.3") {
            // etcd refuses to start with both.
            self.conflict(
                "tls_min_version",
                "tls_cipher_suites",
                "TLS1.3 cannot be combined with tls_cipher_suites; reset one of them",
            );
        }
        (self.checked("tls_cipher_suites", etcd::check_cipher_suites(&wanted), Vec::new()), version)
    }

    /// A number without a unit could be seconds or minutes.
    fn ca_change_delay(&mut self) -> u64 {
        let text = self.text("ca_change_delay");
        let seconds = match text.as_str() {
            "" => Some(600),
            "0" => Some(0),
            _ => typed::duration(&text).map(|time| time.as_secs()).filter(|seconds| *seconds <= 30 * 86_400),
        };
        let accepted = "accepted: 0, or a duration with a unit, such as 90s, 10m or 2h, up to 30d";
        self.checked("ca_change_delay", seconds.ok_or_else(|| format!("{text:?} is invalid; {accepted}")), 0)
    }

    /// Also as OpenSSL (`TLSv1.2`, `tls1_2`) and Kubernetes (`VersionTLS12`) write it.
    fn tls_min_version(&mut self) -> Option<String> {
        let text = self.text("tls_min_version");
        let plain = text.to_lowercase().replace([' ', '.', '_', '-'], "");
        let number = ["versiontls", "tlsv", "tls", "v"].iter().find_map(|name| plain.strip_prefix(name));
        let read = match number.unwrap_or(&plain) {
            _ if text.is_empty() => Ok(None),
            "12" => Ok(Some("TLS1.2".to_owned())),
            "13" => Ok(Some("TLS1.3".to_owned())),
            _ => Err(format!("{text:?} is invalid; accepted: TLS1.2, TLS1.3 or empty")),
        };
        self.checked("tls_min_version", read, None)
    }

    fn quota(&mut self) -> i64 {
        let bytes = self.integer("quota_backend_bytes", 0);
        if bytes < 0 {
            let problem = format!("{bytes} is invalid; accepted: 0 (etcd's default) or a size in bytes");
            self.refuse("quota_backend_bytes", problem);
        } else if bytes > QUOTA_BYTES_MAX {
            let problem = format!(
                "{bytes} bytes is more than etcd can map into memory; accepted: up to {QUOTA_BYTES_MAX}"
            );
            self.refuse("quota_backend_bytes", problem);
        }
        bytes
    }

    fn auto_compaction(&mut self) -> Option<Compaction> {
        let read =
            compaction::read(&self.text("auto_compaction_mode"), &self.text("auto_compaction_retention"));
        read.map_err(|error| self.errors.push(error)).unwrap_or_default()
    }

    /// `ports`: those that other options have taken.
    fn etcd_settings(&mut self, ports: &[(&'static str, u16)], tls_min_version: Option<&str>) -> Tuning {
        const OPTION: &str = "etcd_settings";
        let settings = self.parsed(OPTION, etcd_settings::read);
        let urls = etcd_settings::metrics_urls(&settings);
        for (other, port) in ports {
            if urls.iter().any(|url| etcd::port_of(url) == Some(*port)) {
                self.conflict(
                    OPTION,
                    other,
                    format!("{METRICS_URLS} uses {port}, which is also {other}; choose another port"),
                );
            }
        }
        let tls_max_version = settings.get(TLS_MAX_VERSION).and_then(|version| version.as_str());
        if tls_max_version.is_some() && tls_max_version < tls_min_version {
            self.conflict(
                OPTION,
                "tls_min_version",
                format!("{TLS_MAX_VERSION} is below tls_min_version; remove one of them"),
            );
        }
        settings
    }

    fn snapd_refresh(&mut self) -> SnapdRefresh {
        let is_set = self.values.get("snapd_refresh").is_some_and(|value| !value.is_null());
        let text = if is_set { self.text("snapd_refresh") } else { "max".to_owned() };
        self.checked("snapd_refresh", snapd::refresh(&text), SnapdRefresh::Default)
    }
}

#[cfg(test)]
mod tests;
