//! Valid options that have no effect, because something else overrides them. Rejecting these combinations would block
//! clusters that already have them.

use etcd_charm_ports::etcd::tuning::LOG_LEVEL;
use etcd_charm_ports::host::Installed;

use crate::options::{Options, SnapdRefresh, WantedChannel};
use crate::reason::Warning;
use crate::world::World;

pub(super) fn all(w: &World) -> Vec<Warning> {
    let Ok(options) = &w.options else { return Vec::new() };
    let mut warnings = Vec::new();
    if options.release.is_some() {
        warnings.extend(
            snap_options(options).map(|option| Warning::OptionIgnored { option, source: "bin-source" }),
        );
    } else if options.upgrade_window.is_some() && w.host.installed_snap().is_some_and(Installed::is_from_file)
    {
        warnings.push(Warning::OptionIgnored { option: "upgrade_window", source: "an attached snap" });
    }
    let level = options.etcd_settings.get(LOG_LEVEL).and_then(|level| level.as_str());
    if options.debug && level.is_some_and(|level| level != "debug") {
        warnings.push(Warning::LogLevelIgnored);
    }
    warnings
}

/// The arguments of `juju config` that give one of these options its default. They name a default that is a value, because
/// Juju 4.0 runs no hook after `--reset`.
pub(super) fn reset_arguments(option: &str) -> String {
    match option {
        "channel" => "channel=auto".to_owned(),
        "snapd_refresh" => "snapd_refresh=max".to_owned(),
        _ => format!("--reset {option}"),
    }
}

/// The options that are set and concern only the snap.
fn snap_options(options: &Options) -> impl Iterator<Item = &'static str> {
    let all = [
        ("upgrade_window", options.upgrade_window.is_some()),
        ("channel", options.channel != WantedChannel::Auto),
        ("snapd_refresh", matches!(options.snapd_refresh, SnapdRefresh::Timer(_))),
        ("snap_proxy", options.snap_proxy.is_some()),
        ("snap_proxy_url", options.snap_store_proxy.is_some()),
    ];
    all.into_iter().filter_map(|(option, is_set)| is_set.then_some(option))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::rig::worlds::{settled, three};
    use crate::world::Reading;

    #[test]
    fn a_printed_value_is_the_default_of_its_option() {
        for option in ["channel", "snapd_refresh"] {
            let arguments = reset_arguments(option);
            let (name, value) = arguments.split_once('=').unwrap();
            let Value::Object(values) = json!({name: value}) else { panic!() };
            assert_eq!(name, option);
            assert_eq!(Options::parse(&values).unwrap(), Options::parse(&Default::default()).unwrap());
        }
    }

    fn warnings(revision: &str, values: Value) -> Vec<Warning> {
        let mut w = settled(0, &three());
        let Reading::Known(Some(snap)) = &mut w.host.software.snap else { panic!() };
        snap.revision = revision.into();
        w.options = Ok(Options::parse(values.as_object().unwrap()).unwrap());
        all(&w)
    }

    #[test]
    fn an_option_for_the_snap_gets_a_warning_only_where_it_has_no_effect() {
        for (option, value) in [
            ("upgrade_window", "Sat 02:00"),
            ("channel", "3.7/stable"),
            ("snapd_refresh", "sun5,23:00-01:00"),
            ("snap_proxy", "http://proxy.example:3128"),
            ("snap_proxy_url", "http://store.example"),
        ] {
            assert_eq!(warnings("231", json!({"channel": "3.5/stable", option: value})), []);
            let ignored = Warning::OptionIgnored { option, source: "bin-source" };
            assert_eq!(warnings("231", json!({"bin-source": "3.6.16", option: value})), [ignored]);
        }
        let attached = warnings("x1", json!({"channel": "3.5/stable", "upgrade_window": "Sat 02:00"}));
        assert_eq!(
            attached,
            [Warning::OptionIgnored { option: "upgrade_window", source: "an attached snap" }]
        );
    }

    #[test]
    fn a_log_level_gets_a_warning_only_if_debug_overrides_it() {
        let with = |debug, level| {
            warnings("231", json!({"debug": debug, "etcd_settings": format!("log-level={level}")}))
        };
        assert_eq!(with(true, "warn"), [Warning::LogLevelIgnored]);
        assert_eq!([with(true, "debug"), with(false, "warn")], [[], []]);
    }
}
