//! etcd must be installed before anything else can happen, and its service must have the charm's restart
//! rules before it runs.
//!
//! - An installed but unreadable snap is waited for. Right after a boot it may not be mounted, during a
//!   change no revision is current, and snapd itself may not answer. Nothing is installed over it.
//! - A unit without data may switch to any version, since nothing depends on the installed one. If that
//!   cannot join the cluster, the charm installs one that can, if it has a source for it.

use etcd_charm_ports::etcd::is_own_config;

use super::{attached_snap, release, version_skew};
use crate::decide::advice::wording;
use crate::decide::{Next, Waiting};
use crate::options::{OptionError, Options};
use crate::reason::{Reason, StartReason};
use crate::step::{Step, StepKind};
use crate::world::{Data, Reading, Unready, World};

/// Unlimited restarts: a server that cannot reach its peers yet must be retried for as long as it takes, and
/// the unconfigured snap, which exits at once, must not use up systemd's start limit.
const DROP_IN: &str = include_str!("../../../../../templates/restart.conf");

/// Installs etcd and the rules by which systemd restarts it.
pub(crate) fn install_etcd(w: &World) -> Option<Next> {
    if let Some(reason) = stray_package(w) {
        return Some(Next::Done(reason));
    }
    if w.host.software.package {
        // Two servers must not run side by side, and only an operator can say when this one may stop.
        return Some(Next::done(StartReason::DebianPackage));
    }
    if w.host.software.releases.current.is_some() {
        return release::unit_file(w).or_else(|| restart_rules(w));
    }
    match &w.host.software.snap {
        Reading::Unknown(cause) => Some(match &w.host.software.unready {
            Some(unready) => Next::Wait(Waiting::Snap(not_usable(w, unready))),
            None => Next::done(StartReason::SnapUnknown { cause: cause.clone() }),
        }),
        Reading::Known(None) => Some(install(w)),
        Reading::Known(Some(_)) if version_skew::is_fresh(w) => {
            restart_rules(w).or_else(|| version_skew::match_member_version(w))
        }
        Reading::Known(Some(_)) => restart_rules(w),
    }
}

/// Debian's package was installed on a unit whose member has already run without it, under either charm. Its database
/// is not the cluster's, so it must not be migrated.
pub fn stray_package(w: &World) -> Option<Reason> {
    let has_voted = w.own_claim().is_some_and(|claim| claim.cluster.is_some());
    let has_earlier_file = w.host.config_text().is_some_and(|file| !is_own_config(file));
    let has_member = has_voted || (has_earlier_file && w.host.disk.data != Data::Empty);
    (w.host.software.package && has_member).then(|| StartReason::StrayPackage { unit: w.unit.clone() }.into())
}

/// For a unit that cannot join with what is installed: another etcd, if a suitable one is available. Without
/// data, nothing depends on the old one.
pub(crate) fn another(w: &World) -> Option<Next> {
    if w.host.disk.data != Data::Empty {
        return None;
    }
    release::instead(w)
        .or_else(|| attached_snap::instead(w))
        .or_else(|| version_skew::match_member_version(w))
        .or_else(|| failure(w))
}

/// What the operator sees if this lasts.
fn not_usable(w: &World, unready: &Unready) -> Reason {
    let unit = w.unit.clone();
    Reason::Start(match unready {
        Unready::NotMounted(revision) => StartReason::SnapNotMounted { revision: revision.to_string(), unit },
        Unready::NotInUse => StartReason::SnapDisabled { unit },
    })
}

fn restart_rules(w: &World) -> Option<Next> {
    (w.host.server.drop_in.as_deref() != Some(DROP_IN)).then_some(Next::Do(Step::WriteDropIn(DROP_IN)))
}

/// Why nothing was installed in this run, if it was tried.
fn failure(w: &World) -> Option<Next> {
    if let Some(reason) = release::failed_download(w, "Cannot install etcd") {
        return Some(Next::Done(reason));
    }
    let error = w.attempts.first_failure(&[StepKind::InstallSnap, StepKind::PrepareRelease])?;
    // Downloads fail if a proxy is required and none is configured.
    let has_proxy = w.proxies.http.is_some()
        || w.proxies.https.is_some()
        || w.options.as_ref().is_ok_and(|options| options.snap_proxy.is_some());
    let hint = if w.attempts.is_store_unreachable && !has_proxy {
        "if the store needs a proxy, set snap_proxy; "
    } else {
        ""
    };
    Some(Next::done(StartReason::NotInstalled { error, hint }))
}

fn install(w: &World) -> Next {
    if let Some(failure) = failure(w) {
        return failure;
    }
    let is_for_releases = |error: &OptionError| ["bin-source", "source-sum"].contains(&error.option);
    match (&w.host.software.source, &w.options) {
        (_, Ok(Options { release: Some(wanted), .. })) => Next::Do(release::fetch_or_switch(w, wanted)),
        // If a release is wanted, even with an invalid option, the snap is not.
        (source, Err(errors)) if source.is_none() || errors.iter().any(is_for_releases) => {
            Next::Done(wording::wrong_options(errors))
        }
        (Some(source), _) => Next::Do(Step::InstallSnap(source.clone())),
        (None, _) => Next::done(StartReason::NoSource),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, first_hook, reason_of, settled, three};
    use crate::state::snapd_options::Hold;
    use crate::world::{ConfigFile, OwnServer, Service};

    /// Juju's first hook after a boot may run before snapd has mounted the snap, and another one while snapd
    /// changes it.
    #[test]
    fn a_snap_that_cannot_be_used_yet_is_waited_for() {
        let mut w = settled(0, &three());
        w.host.software.snap = Reading::Unknown("its files cannot be read".into());
        (w.host.server.service, w.etcd.own_server) = (Service::Stopped, OwnServer::Down);
        for (unready, command) in [
            (Unready::NotMounted("231".into()), "systemctl restart snap-etcd-231.mount"),
            (Unready::NotInUse, "snap enable etcd"),
        ] {
            w.host.software.unready = Some(unready);
            let Next::Wait(Waiting::Snap(reason)) = next(&w) else { panic!("{:?}", next(&w)) };
            let command = format!("juju exec --unit etcd/0 -- {command}");
            assert!(reason.to_string().ends_with(&command), "{reason}");
        }
        w.host.software.unready = None;
        let told = "blocked Cannot tell whether etcd is installed: its files cannot be read: ";
        let Next::Done(reason) = next(&w) else { panic!("waiting does not help: {:?}", next(&w)) };
        assert!(reason.status().to_string().starts_with(told), "{reason}");
    }

    #[test]
    fn debians_package_is_migrated_only_where_no_member_has_run_without_it() {
        let told = |mut w: World| {
            w.host.software.package = true;
            reason_of(next(&w))
        };
        let stray = Reason::from(StartReason::StrayPackage { unit: "etcd/0".parse().unwrap() });
        assert_eq!(told(first_hook(0)), StartReason::DebianPackage.into());
        let mut w = settled(0, &three());
        assert_eq!(told(w.clone()), stray);
        w.host.disk.owner.as_mut().unwrap().cluster = None;
        assert_eq!(told(w.clone()), StartReason::DebianPackage.into(), "its migration was interrupted");
        w.host.disk.owner = None;
        w.host.server.config = Some(ConfigFile::new("data-dir: /var/snap/etcd/current\n"));
        assert_eq!(told(w), stray, "the earlier charm has run the snap");
    }

    /// A member that an earlier revision has installed; its traffic to the others would go to the proxy.
    #[test]
    fn the_service_ignores_the_machines_proxies() {
        let mut w = settled(0, &three());
        w.host.server.drop_in = Some("[Service]\nRestart=always\n".into());
        let Next::Do(Step::WriteDropIn(rules)) = next(&w) else { panic!("{:?}", next(&w)) };
        let unset = rules.lines().filter_map(|line| line.strip_prefix("UnsetEnvironment="));
        let unset: Vec<&str> = unset.flat_map(str::split_whitespace).collect();
        for name in ["http_proxy", "https_proxy", "all_proxy", "no_proxy"] {
            let upper = name.to_uppercase();
            assert!(unset.contains(&name) && unset.contains(&upper.as_str()), "{name}: {unset:?}");
        }
    }

    #[test]
    fn an_unreachable_store_without_a_proxy_suggests_setting_one() {
        let mut w = first_hook(0);
        w.host.software.snapd.hold = Some(Hold::Held);
        w.attempts.failed.insert(StepKind::InstallSnap, "cannot reach the snap store: timeout".into());
        w.attempts.is_store_unreachable = true;
        let told = "blocked Cannot install etcd: cannot reach the snap store: timeout; ";
        let named = "if the store needs a proxy, set snap_proxy; the next hook will retry";
        assert_eq!(done(next(&w)).to_string(), format!("{told}{named}"));
        w.proxies.http = Some("http://10.0.0.9:3128".into());
        w.attempts.failed.insert(StepKind::SetSnapd, "not here".into());
        assert_eq!(done(next(&w)).to_string(), format!("{told}the next hook will retry"));
    }

    #[test]
    fn no_proxy_is_suggested_for_another_fault() {
        for (step, error) in [
            (StepKind::PrepareRelease, "cannot copy /srv/etcd.tar.gz: No such file"),
            (StepKind::InstallSnap, "cannot find that snap or channel in the store: 3.9/stable"),
        ] {
            let mut w = first_hook(0);
            w.attempts.failed.insert(step, error.into());
            let told = format!("blocked Cannot install etcd: {error}; the next hook will retry");
            assert_eq!(done(failure(&w).unwrap()).to_string(), told);
        }
    }
}
