//! `install`: replaces etcd's snap on this unit with the attached one, for machines without a snap store.

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::host::Installed;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::members::etcd_users;
use etcd_charm_rules::decide::versions::{downgrade, v2_cleanup};
use etcd_charm_rules::reason::VersionReason;
use etcd_charm_rules::world::{Data, Reading, Service, World};

use super::call::Seen;
use super::cluster::current_world;
use super::report::{Report, Results};
use crate::reconcile::fast_path;
use crate::{act, observe};

pub(super) async fn run(Seen { facts, world, .. }: &Seen, tools: &Tools) -> Result<Report> {
    if let Some(release) = &world.host.software.releases.current {
        bail!(
            "this unit runs etcd {} from bin-source, not from the snap; to install another etcd, change \
             bin-source",
            release.version
        );
    }
    let before = installed_snap(world)?.clone();
    let attached = observe::attached_snap(world.unit.application(), tools).await?;
    check_member(world, &before, &attached.version)?;
    if let Some(why) = why_not(world) {
        bail!("nothing was changed: {why}");
    }
    tools.progress(&format!("installing etcd {} over {}", attached.version, before.version)).await;
    fast_path::forget().context("cannot request a full check for the next hook")?;
    let after = act::reinstall(&attached, tools, async || current_world(facts, tools).await).await?;
    let results = [
        ("version", after.version),
        ("revision", after.revision),
        ("previous-version", before.version),
        ("previous-revision", before.revision),
    ];
    Ok(Report::of(Results::from(results.map(|(key, value)| (key.to_owned(), value)))))
}

/// The new etcd is started, whatever state the old one is in. That must not happen if the charm has a reason
/// to keep it down, such as data from before a recovery of the quorum, or could not see whether it serves.
fn why_not(world: &World) -> Option<String> {
    let is_kept_down = world.host.server.service == Service::Stopped && world.host.disk.data == Data::Present;
    world
        .why_paused()
        .or_else(|| world.host.why_half_done())
        .or_else(|| world.host.why_not_stop())
        .or_else(|| etcd_users::why_refused(world).map(|refused| refused.to_string()))
        .or_else(|| {
            is_kept_down
                .then(|| "etcd is stopped on this unit; see the unit's status for the reason".to_owned())
        })
}

/// The installed snap, whether it runs or a release does.
pub(super) fn installed_snap(world: &World) -> Result<&Installed> {
    match &world.host.software.snap {
        Reading::Unknown(cause) => bail!("cannot tell what is installed: {cause}"),
        Reading::Known(None) => {
            bail!("etcd is not installed yet; the charm will install it automatically: see the unit's status")
        }
        Reading::Known(Some(installed)) => Ok(installed),
    }
}

/// The rules for a member's version. A unit without data may get any, since it can only join as a new member.
fn check_member(world: &World, before: &Installed, wanted: &Version) -> Result<()> {
    if world.host.has_no_data() {
        return Ok(());
    }
    let minor = wanted.minor_version();
    check(before, wanted, downgrade::may_go_back(world, minor))?;
    match v2_cleanup::why_not_yet(world, &format!("the attached snap is etcd {wanted}"), minor) {
        None => Ok(()),
        Some(why @ VersionReason::Preparing { .. }) if v2_cleanup::goal(world).is_some() => {
            bail!("{why}; then retry")
        }
        Some(why @ VersionReason::Preparing { .. }) => {
            bail!("{why}: set channel={minor}/stable, then retry")
        }
        Some(why) => bail!(why),
    }
}

/// etcd is upgraded one minor version at a time, and downgraded only to a version that can read its data.
pub(super) fn check(before: &Installed, wanted: &Version, may_go_back: bool) -> Result<()> {
    let installed: Version =
        before.version.parse().context("cannot tell the version of the installed etcd")?;
    let next = installed.minor_version().next();
    if *wanted < installed && !may_go_back {
        bail!(
            "the attached snap is etcd {wanted}, older than the installed {installed}: attach {installed} or later"
        );
    }
    if wanted.minor_version() > next {
        bail!("the attached snap is etcd {wanted}, which skips {next}: attach etcd {next} first");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::Permission;
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::state::recovery::Recovery;

    use super::*;

    /// The others have moved on by more than one version since it lost its data.
    #[test]
    fn a_unit_without_data_takes_any_version() {
        let mut w = settled(0, &three());
        let before = Installed { revision: "x1".into(), version: "3.5.33".into() };
        let is_refused =
            |w: &World, wanted: &str| check_member(w, &before, &wanted.parse().unwrap()).is_err();
        assert!(is_refused(&w, "3.7.3") && is_refused(&w, "3.4.23"));
        w.host.disk.data = Data::Empty;
        assert!(!is_refused(&w, "3.7.3") && !is_refused(&w, "3.4.23"));
        w.host.disk.place = etcd_charm_rules::world::Place::whole(etcd_charm_ports::paths::STORAGE_DATA);
        assert!(is_refused(&w, "3.7.3"), "its storage is not mounted");
    }

    #[test]
    fn a_member_that_must_not_start_is_not_replaced() {
        let mut w = settled(0, &three());
        assert_eq!(why_not(&w), None);
        w.host.server.service = Service::Stopped;
        assert!(why_not(&w).unwrap().starts_with("etcd is stopped on this unit"));
        w.etcd.permission = Permission::Denied;
        assert!(why_not(&w).unwrap().contains("users and roles are on"));
        let kept = std::path::Path::new("member.before-recovery-1");
        w.host.member.recovery = Some(Recovery::of(kept, "1 etcd/0".parse().unwrap()));
        assert!(why_not(&w).unwrap().starts_with("a recovery has not finished on this unit"));
    }

    #[test]
    fn only_the_same_version_or_the_next_minor_is_accepted() {
        let before = Installed { revision: "x1".into(), version: "3.4.23".into() };
        let why =
            |wanted: &str| check(&before, &wanted.parse().unwrap(), false).map_err(|error| error.to_string());
        for wanted in ["3.4.23", "3.4.30", "3.5.0"] {
            assert_eq!(why(wanted), Ok(()));
        }
        assert_eq!(
            why("3.4.22").unwrap_err(),
            "the attached snap is etcd 3.4.22, older than the installed 3.4.23: attach 3.4.23 or later"
        );
        assert!(check(&before, &"3.3.27".parse().unwrap(), true).is_ok());
        assert_eq!(
            why("3.6.1").unwrap_err(),
            "the attached snap is etcd 3.6.1, which skips 3.5: attach etcd 3.5 first"
        );
    }
}
