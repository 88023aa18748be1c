//! The further settings that this unit's server gets. Invariant: none is written that the installed etcd would
//! ignore without the status saying so, and no upgrade begins that would lose one.

use etcd_charm_ports::etcd::tuning::{
    Kind, LOG_LEVEL, METRICS_URLS, REQUEST_BYTES, Tunable, Tuning, request_limit_below,
};
use etcd_charm_ports::etcd::{Minor, Version};
use etcd_charm_ports::yaml::{self, Value};

use crate::options::Options;
use crate::reason::{Obstacle, OptionReason, Reason};
use crate::world::World;
use crate::world::by_hand::ByHand;

/// What the operator has chosen, by hand or in the option, as far as the installed version can follow it.
pub(super) fn chosen(w: &World, options: &Options) -> Tuning {
    let mut tuning = ByHand::holding(w, options).tuning;
    let Some(version) = w.installed_version() else { return tuning };
    for (name, value) in &options.etcd_settings {
        if why_not(name, value, &version).is_none() {
            tuning.insert(name, value.clone());
        } else if let Some(present) =
            in_file(w, name).filter(|present| why_not(name, present, &version).is_none())
        {
            // A limit that cannot be raised must not fall back to etcd's default.
            tuning.insert(name, present);
        }
    }
    tuning
}

fn in_file(w: &World, key: &str) -> Option<Value> {
    let file: Value = yaml::from_str(w.host.config_text()?).ok()?;
    file.get(key).cloned()
}

/// The same for etcd's file. `metrics` decides where metrics are served.
pub(super) fn wanted(w: &World, options: &Options) -> Tuning {
    let mut tuning = chosen(w, options);
    tuning.remove(METRICS_URLS);
    if options.debug {
        tuning.remove(LOG_LEVEL);
    }
    tuning
}

/// The status of a member that runs without one of the operator's settings.
pub(crate) fn why_setting_waits(w: &World, options: &Options) -> Option<Reason> {
    let version = w.installed_version()?;
    let why = options.etcd_settings.iter().find_map(|(name, value)| why_not(name, value, &version))?;
    Some(why.into())
}

fn why_not(name: &'static str, value: &Value, version: &Version) -> Option<OptionReason> {
    if name == REQUEST_BYTES {
        let most = request_limit_below(value, version)?;
        return Some(OptionReason::RequestsTooLarge { version: version.clone(), most });
    }
    let tunable = Tunable::named(name).filter(|tunable| tunable.key(version).is_none())?;
    let version = version.clone();
    Some(match tunable.first_after(&version).cloned() {
        Some(first) => OptionReason::SettingTooNew { name, version, first },
        None => OptionReason::SettingGone { name, version, remedy: remedy(tunable, value) },
    })
}

/// The operator's setting that an upgrade to this version would lose.
pub(crate) fn lost_by(w: &World, minor: Minor) -> Option<Obstacle> {
    let installed = w.installed_version()?;
    w.options.as_ref().ok()?.etcd_settings.iter().find_map(|(name, value)| {
        let tunable = Tunable::named(name)?;
        let is_lost = tunable.key(&installed).is_some() && !tunable.is_in(minor);
        is_lost.then(|| Obstacle::LosesSetting { minor, name, remedy: remedy(tunable, value) })
    })
}

/// What to do with a setting that etcd has given up.
fn remedy(tunable: &Tunable, value: &Value) -> String {
    match (tunable.kind, value.as_bool()) {
        (Kind::Gate(gate), Some(is_on)) => format!("replace it with feature-gates={gate}={is_on}"),
        _ => "remove it".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::Installed;
    use serde_json::json;

    use super::*;
    use crate::decide::versions::version_skew;
    use crate::decide::{Next, next};
    use crate::rig::worlds::{converge_files, done, settled, three};
    use crate::step::Step;
    use crate::world::Reading;

    fn with(version: &str, settings: &str) -> World {
        let mut w = settled(0, &three());
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "1".into(), version: version.into() }));
        w.peers.units.values_mut().for_each(|peer| peer.record.version = version.parse().ok());
        converge_files(&mut w);
        let options = Options::parse(json!({"etcd_settings": settings}).as_object().unwrap()).unwrap();
        w.options.as_mut().unwrap().etcd_settings = options.etcd_settings;
        w
    }

    fn file(mut w: World) -> String {
        converge_files(&mut w);
        w.host.config_text().unwrap().to_owned()
    }

    fn status(mut w: World) -> String {
        converge_files(&mut w);
        done(next(&w)).to_string()
    }

    #[test]
    fn a_setting_restarts_the_member_and_has_the_key_of_its_version() {
        let w = with("3.5.33", "compaction-batch-limit=50");
        assert!(matches!(next(&w), Next::Do(Step::WriteConfig { restart: true, .. })));
        assert!(file(w).contains("\nexperimental-compaction-batch-limit: 50\n"));
        let later = with("3.7.3", "experimental-compaction-batch-limit=50");
        assert!(file(later).contains("\ncompaction-batch-limit: 50\n"));
    }

    #[test]
    fn the_charms_own_choices_give_way_except_for_the_check_at_the_start() {
        let settings = "log-level=warn watch-progress-notify-interval=1s feature-gates=CompactHashCheck=true";
        let mut w = with("3.6.16", settings);
        let text = file(w.clone());
        assert!(text.contains("\nlog-level: warn\n") && text.contains("interval: 1000000000\n"), "{text}");
        assert!(text.contains("\nfeature-gates: CompactHashCheck=true,InitialCorruptCheck=true\n"), "{text}");
        w.options.as_mut().unwrap().debug = true;
        assert!(file(w).contains("\nlog-level: debug\n"));
    }

    #[test]
    fn a_setting_that_the_version_cannot_follow_is_named_and_the_others_apply() {
        let cases = [
            (
                "3.4.23",
                "compact-hash-check-time=1m",
                "etcd 3.4.23 lacks compact-hash-check-time, which needs 3.5.5 or later: upgrade etcd, or set \
                 the option without that setting",
            ),
            (
                "3.7.3",
                "experimental-enable-lease-checkpoint",
                "etcd 3.7.3 no longer has experimental-enable-lease-checkpoint: replace it with feature-gates=LeaseCheckpoint=true",
            ),
            (
                "3.5.4",
                "max-request-bytes=10MiB",
                "etcd 3.5.4 would not start again after a request of 10 MiB: upgrade etcd, or set max-request-bytes to at most 9437184",
            ),
        ];
        for (version, setting, told) in cases {
            let w = with(version, &format!("max-wals=9 --{setting}"));
            assert_eq!(file(w.clone()), file(with(version, "max-wals=9")));
            assert!(file(w.clone()).contains("max-wals: 9"));
            assert_eq!(status(w), format!("blocked etcd_settings: {told}"));
        }
    }

    #[test]
    fn no_upgrade_begins_that_would_lose_a_setting() {
        let why_not = |settings| version_skew::why_never(&with("3.6.16", settings), "3.7".parse().unwrap());
        let told = "etcd 3.7 no longer has experimental-compact-hash-check-enabled: in etcd_settings, replace it with feature-gates=CompactHashCheck=true";
        assert_eq!(why_not("experimental-compact-hash-check-enabled=true").unwrap().to_string(), told);
        assert_eq!(why_not("feature-gates=CompactHashCheck=true experimental-corrupt-check-time=1h"), None);
    }
}
