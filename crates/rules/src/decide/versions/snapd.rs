//! snapd's own options (timer and proxies), and the hold on etcd's snap. Invariants: no two units of the
//! application refresh in the same window, and only what this charm has set is ever reverted; other settings
//! on the machine belong to somebody else.

use etcd_charm_ports::host::RefreshTimer;

use crate::decide::Next;
use crate::options::{Options, SnapdRefresh, is_plain_url};
use crate::reason::{OptionReason, Reason};
use crate::state::snapd_options::{DIRECT, HTTP, HTTPS, Hold, STORE, SnapdRecord, TIMER};
use crate::step::{Step, StepKind};
use crate::world::{Reading, World};

/// Sets snapd's timer and proxies. This comes before any installation, since the store may be behind a proxy, and again
/// whenever somebody else has changed snapd's options.
pub(crate) fn apply_options(w: &World) -> Option<Next> {
    let wanted = wanted(w, w.options.as_ref().ok()?);
    let is_so = wanted == w.host.software.snapd && !is_overruled(w);
    if is_so { None } else { Next::unless_failed(w, Step::SetSnapd(wanted)) }
}

/// Whether an option that this charm has set has changed since. If snapd does not answer, none has.
fn is_overruled(w: &World) -> bool {
    let (set, now) = (&w.host.software.snapd, w.host.software.snapd_says.options.known());
    now.is_some_and(|now| set.options.keys().any(|key| !set.is_in_effect(key, now)))
}

/// Holds the automatic refreshes of etcd's snap, whoever installed it. Otherwise snapd would refresh, and so restart, all
/// members in the same window.
pub(crate) fn hold(w: &World) -> Option<Next> {
    w.host.installed_snap().filter(|_| w.host.software.releases.current.is_none() && !is_held(w))?;
    Next::unless_failed(w, Step::HoldSnap)
}

/// According to snapd's current state: somebody may have removed the hold, or installed a snapd that supports
/// it.
fn is_held(w: &World) -> bool {
    let says = &w.host.software.snapd_says;
    match (&w.host.software.snapd.hold, says.version.known()) {
        (None, _) => false,
        (Some(Hold::Held), _) => says.held.known() != Some(&false),
        (Some(Hold::Unsupported(_)), None) => true,
        (Some(Hold::Unsupported(by)), Some(version)) => by.as_ref() == Some(version),
    }
}

/// What snapd rejected.
pub(crate) fn snapd_blocker(w: &World) -> Option<Reason> {
    let why = w.attempts.failed(StepKind::SetSnapd)?;
    Some(OptionReason::RejectedBySnapd { why: why.to_owned() }.into())
}

fn wanted(w: &World, options: &Options) -> SnapdRecord {
    let before = &w.host.software.snapd;
    let hold = before.hold.clone();
    // A release does not come from snapd. A snap that a release is about to replace keeps its options until
    // then.
    let needs_no_snap = options.release.is_some() && matches!(w.host.software.snap, Reading::Known(None));
    if needs_no_snap || w.host.software.releases.current.is_some() {
        return SnapdRecord { hold, ..SnapdRecord::default() };
    }
    let of_model =
        |key, url: &Option<String>| unless_taken(w, key, url.as_ref().filter(|url| is_plain_url(url)));
    let (http, https, direct) = match &options.snap_proxy {
        Some(url) => (Some(url.clone()), Some(url.clone()), None),
        None => (
            of_model(HTTP, &w.proxies.http),
            of_model(HTTPS, &w.proxies.https),
            unless_taken(w, DIRECT, w.proxies.no.as_ref()),
        ),
    };
    let direct = direct.filter(|_| http.is_some() || https.is_some());
    let store = &options.snap_store_proxy;
    let store_id = before.store_id.clone().filter(|_| store.as_ref() == before.options.get(STORE));
    let all = [
        (TIMER, timer(w, &options.snapd_refresh)),
        (HTTP, http),
        (HTTPS, https),
        (DIRECT, direct),
        (STORE, store.clone()),
    ];
    let options = all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
    SnapdRecord { options, store_id, hold }
}

/// The model's general proxies only fill a gap: Juju gives snapd `snap-http-proxy` and `snap-https-proxy` by itself,
/// and hooks cannot see those. While snapd's options are unknown, nothing changes.
fn unless_taken(w: &World, key: &str, of_model: Option<&String>) -> Option<String> {
    let of_model = of_model?;
    let recorded = w.host.software.snapd.options.get(key);
    let Some(now) = w.host.software.snapd_says.options.known() else { return recorded.cloned() };
    let is_free = match now.get(key).filter(|set| !set.is_empty()) {
        None => true,
        // A run that was killed while it set this value has recorded an empty one.
        Some(set) => recorded.is_some_and(|own| own == set || (own.is_empty() && set == of_model)),
    };
    is_free.then(|| of_model.clone())
}

/// This unit's part of the window. While Juju does not list the other units, it stays the same.
fn timer(w: &World, refresh: &SnapdRefresh) -> Option<String> {
    let Some(units) = &w.peers.expected else {
        let before = w.host.software.snapd.options.get(TIMER);
        return before.filter(|_| *refresh != SnapdRefresh::Default).cloned();
    };
    let place = units.iter().filter(|unit| unit.number() < w.unit.number()).count();
    match refresh {
        SnapdRefresh::Default => None,
        SnapdRefresh::Monthly => Some(RefreshTimer::monthly(place)),
        SnapdRefresh::Timer(timer) => {
            Some(timer.part(place, units.len() + usize::from(!units.contains(&w.unit))))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{first_hook, member, settled};
    use crate::world::Leadership;

    fn options_of(values: serde_json::Value) -> Options {
        Options::parse(values.as_object().unwrap()).unwrap()
    }

    #[test]
    fn proxies_are_set_before_the_store_is_used() {
        let mut w = first_hook(0);
        w.options =
            Ok(options_of(serde_json::json!({"snap_proxy": "http://10.0.0.9:3128", "snapd_refresh": ""})));
        let Next::Do(Step::SetSnapd(set)) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(set.options["proxy.http"], "http://10.0.0.9:3128");
        assert_eq!(set.options.len(), 2, "{set:?}");
        w.host.software.snapd = set;
        assert!(matches!(next(&w), Next::Do(Step::InstallSnap(_))));
    }

    /// Applies to a snap installed by the Python charm too.
    #[test]
    fn the_snap_is_held_once_no_matter_who_installed_it() {
        let mut w = settled(0, &[member(0, false)]);
        w.host.software.snapd.hold = None;
        assert_eq!(next(&w), Next::Do(Step::HoldSnap));
        w.attempts.failed.insert(StepKind::HoldSnap, "snapd is busy".into());
        assert!(matches!(next(&w), Next::Done(_)), "{:?}", next(&w));
        w.attempts = crate::world::Attempts::default();
        w.host.software.snapd.hold = Some(Hold::Unsupported(None));
        assert!(matches!(next(&w), Next::Done(_)), "{:?}", next(&w));
        w.options =
            Ok(options_of(serde_json::json!({"snap_proxy": "http://10.0.0.9:3128", "snapd_refresh": ""})));
        let Next::Do(Step::SetSnapd(set)) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(set.hold, Some(Hold::Unsupported(None)), "it stays as it is");
        w.host.software.snapd = set;
        w.options = Ok(options_of(serde_json::json!({"snapd_refresh": ""})));
        let Next::Do(Step::SetSnapd(set)) = next(&w) else { panic!("{:?}", next(&w)) };
        assert_eq!(set, SnapdRecord::parse("hold=unsupported"));
    }

    /// A member whose proxies and hold are set in snapd.
    fn told() -> World {
        let mut w = settled(0, &[member(0, false)]);
        let options = serde_json::json!({
            "snap_proxy": "http://10.0.0.9:3128", "snap_proxy_url": "http://10.0.0.8", "snapd_refresh": ""
        });
        w.options = Ok(options_of(options));
        let told = [
            "proxy.http=http://10.0.0.9:3128",
            "proxy.https=http://10.0.0.9:3128",
            "proxy.store=http://10.0.0.8",
            "store-id=of-this-house",
            "hold=held",
        ];
        w.host.software.snapd = SnapdRecord::parse(&told.join("\n"));
        w.host.software.snapd_says.options = Reading::Known(BTreeMap::from([
            ("proxy.http".to_owned(), "http://10.0.0.9:3128".to_owned()),
            ("proxy.https".to_owned(), "http://10.0.0.9:3128".to_owned()),
            (STORE.to_owned(), "of-this-house".to_owned()),
            ("refresh.timer".to_owned(), "fri".to_owned()),
        ]));
        w.host.software.snapd_says.held = Reading::Known(true);
        w
    }

    #[test]
    fn settings_changed_by_others_are_set_again() {
        assert!(matches!(next(&told()), Next::Done(_)), "{:?}", next(&told()));
        for (key, value) in
            [("proxy.https", Some("http://other:1")), ("proxy.http", None), (STORE, Some("other"))]
        {
            let mut w = told();
            let Reading::Known(now) = &mut w.host.software.snapd_says.options else { panic!() };
            now.remove(key);
            now.extend(value.map(|value| (key.to_owned(), value.to_owned())));
            assert_eq!(next(&w), Next::Do(Step::SetSnapd(w.host.software.snapd.clone())), "{key}");
            w.attempts.failed.insert(StepKind::SetSnapd, "no snapd".into());
            assert!(matches!(next(&w), Next::Done(_)), "{:?}", next(&w));
            w.attempts = crate::world::Attempts::default();
            w.host.software.snapd_says.options = Reading::Unknown("it does not answer".into());
            assert!(matches!(next(&w), Next::Done(_)), "unknown does not mean different");
        }
    }

    #[test]
    fn the_snap_is_held_again_if_the_hold_was_removed() {
        let mut w = told();
        w.host.software.snapd_says.held = Reading::Known(false);
        assert_eq!(next(&w), Next::Do(Step::HoldSnap));
        w.host.software.snapd_says.held = Reading::Unknown("it does not answer".into());
        assert!(matches!(next(&w), Next::Done(_)));
        w.host.software.snapd.hold = Some(Hold::Unsupported(Some("2.57.6".into())));
        for (version, holds) in [("2.57.6", false), ("2.63", true)] {
            w.host.software.snapd_says.version = Reading::Known(version.into());
            assert_eq!(next(&w) == Next::Do(Step::HoldSnap), holds, "{version}");
        }
        w.host.software.snapd.hold = Some(Hold::Unsupported(None));
        assert_eq!(next(&w), Next::Do(Step::HoldSnap), "recorded without a version");
    }

    #[test]
    fn a_snapd_that_rejects_settings_delays_nothing() {
        let mut w = first_hook(0);
        w.attempts.failed.insert(StepKind::SetSnapd, "no snapd".into());
        assert!(matches!(next(&w), Next::Do(Step::InstallSnap(_))));
    }

    #[test]
    fn the_models_proxies_are_the_default() {
        let mut w = first_hook(0);
        w.proxies.https = Some("http://10.0.0.9:3128".into());
        w.proxies.no = Some("10.0.0.0/8".into());
        w.host.software.snapd_says.options = Reading::Known(BTreeMap::new());
        let wanted = wanted(&w, w.options.as_ref().unwrap()).options;
        assert_eq!(wanted["proxy.no-proxy"], "10.0.0.0/8");
        assert_eq!(wanted.get("proxy.http"), None);
        w.proxies.https = Some("http://user:secret@10.0.0.9:3128".into());
        assert!(
            !super::wanted(&w, w.options.as_ref().unwrap()).options.contains_key("proxy.https"),
            "it would be shown to everybody"
        );
    }

    #[test]
    fn the_models_proxy_never_replaces_one_that_snapd_has_from_elsewhere() {
        let (general, for_snaps) = ("http://10.0.0.9:8080", "http://10.0.0.9:3128");
        let wanted = |recorded: Option<&str>, now: Reading<&str>| {
            let mut w = first_hook(0);
            w.proxies.https = Some(general.into());
            w.host.software.snapd.options.extend(recorded.map(|url| (HTTPS.to_owned(), url.to_owned())));
            w.host.software.snapd_says.options = match now {
                Reading::Known(url) => Reading::Known([(HTTPS.to_owned(), url.to_owned())].into()),
                Reading::Unknown(why) => Reading::Unknown(why),
            };
            wanted(&w, w.options.as_ref().unwrap()).options.remove(HTTPS)
        };
        let unknown = || Reading::Unknown("it was not asked".to_owned());
        assert_eq!(wanted(None, Reading::Known(for_snaps)), None);
        assert_eq!(wanted(Some(general), Reading::Known(for_snaps)), None, "Juju has set it since");
        assert_eq!(wanted(None, unknown()), None);
        assert_eq!(wanted(Some(general), unknown()).unwrap(), general);
        assert_eq!(wanted(None, Reading::Known("")).unwrap(), general);
        assert_eq!(wanted(Some(""), Reading::Known(general)).unwrap(), general, "after a killed run");
        assert_eq!(wanted(Some(for_snaps), Reading::Known(for_snaps)).unwrap(), general, "the charm's own");
    }

    #[test]
    fn no_two_units_share_a_refresh_window() {
        let three = [0, 1, 2].map(|number| member(number, false));
        for refresh in ["max", "sun5,23:00-01:00"] {
            let timers: BTreeSet<String> = (0..3)
                .map(|number| {
                    let mut w = settled(number, &three);
                    w.leadership = Leadership::Follower;
                    let options = options_of(serde_json::json!({"snapd_refresh": refresh}));
                    super::wanted(&w, &options).options.remove(TIMER).unwrap()
                })
                .collect();
            assert_eq!(timers.len(), 3, "{timers:?}");
        }
    }
}
