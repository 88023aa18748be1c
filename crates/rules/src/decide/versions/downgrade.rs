//! Downgrades by one minor version. etcd 3.6 and later can do this, but only after preparing all members,
//! which the action `downgrade` requests. After that the units switch one by one, as for an upgrade.

use etcd_charm_ports::etcd::{Minor, Version, WITHOUT_V2};

use super::goal;
use crate::world::{World, versions};

/// All members are prepared for this older version.
pub fn is_prepared(w: &World, minor: Minor) -> bool {
    w.own_status().is_some_and(|own| own.downgrade_to == Some(minor))
}

/// Whether `channel` or `bin-source` already names this older version.
pub fn is_wanted(w: &World, minor: Minor) -> bool {
    goal::leads_to(w, minor)
}

/// This member's data can be read by the previous minor version: it was prepared for that, or a voter still
/// runs it, so that the cluster has never adopted the newer one.
pub fn may_go_back(w: &World, minor: Minor) -> bool {
    let runs_it = |id| w.etcd.versions.get(id).is_some_and(|version| version.minor_version() == minor);
    let mut voters = w.members().unwrap_or_default().iter().filter(|member| !member.learner);
    let is_half_way = voters.any(|voter| w.is_healthy(voter.id) && runs_it(&voter.id));
    is_prepared(w, minor) || (is_half_way && w.installed_minor() == Some(minor.next()))
}

/// Whether a downgrade is possible: the part of a status between "is older than the installed etcd" and what
/// to set instead.
pub(crate) fn hint(w: &World, minor: Minor) -> &'static str {
    let Some(installed) = w.installed_minor().filter(|installed| *installed >= WITHOUT_V2) else {
        return ", and etcd cannot be downgraded: ";
    };
    match installed.previous() {
        Some(previous) if previous == minor => ": run the downgrade action on the leader first, or ",
        _ => ", and etcd can be downgraded by only one minor version at a time: ",
    }
}

/// The version to which the whole cluster can be downgraded.
///
/// # Errors
/// Why it cannot, and what to do.
pub fn target(w: &World) -> Result<Minor, String> {
    let installed = w
        .installed_version()
        .ok_or("etcd is not installed yet; the charm installs it automatically: see the unit's status")?;
    let minor = installed.minor_version();
    let previous = minor.previous().unwrap_or(minor);
    if minor < WITHOUT_V2 {
        return Err(format!(
            "etcd {installed} cannot be downgraded, only 3.6 and later can; restore the last snapshot of {previous} in a new application"
        ));
    }
    if w.members().is_none() || w.own_voter().is_none() {
        return Err("etcd on this unit is not part of a working quorum; see the unit's status".to_owned());
    }
    let runs_it = |version: &Version| version.minor_version() == minor;
    match versions::others(w).find(|(_, version)| !version.as_ref().is_some_and(runs_it)) {
        Some((who, Some(version))) => {
            Err(format!("{who} runs {version}; upgrade all units to {minor} first"))
        }
        Some((who, None)) => Err(format!("{who} has not reported its version yet; see its status")),
        None => Ok(previous),
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::Installed;

    use super::*;
    use crate::decide::{Next, next};
    use crate::options::WantedChannel;
    use crate::rig::worlds::{converge_files, done, settled, three};
    use crate::state::installation::Installation;
    use crate::step::Step;
    use crate::world::{Membership, OwnServer, Reading};

    /// Unit `number` of three on this version from the store, which should follow another channel.
    fn on(number: u32, version: &str, channel: &str) -> World {
        let mut w = settled(number, &three());
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "30703".into(), version: version.into() }));
        w.options.as_mut().unwrap().channel = WantedChannel::Named(channel.parse().unwrap());
        for peer in w.peers.units.values_mut() {
            peer.record.version = version.parse().ok();
        }
        converge_files(&mut w);
        w
    }

    fn prepare(w: &mut World, minor: &str) {
        let OwnServer::Answering(own) = &mut w.etcd.own_server else { panic!("it serves") };
        own.downgrade_to = minor.parse().ok();
    }

    #[test]
    fn units_are_downgraded_one_by_one_once_etcd_is_prepared() {
        let told = "blocked channel 3.6/stable is older than the installed 3.7: run the downgrade action on \
            the leader first, or set channel=3.7/stable";
        assert_eq!(done(next(&on(0, "3.7.3", "3.6/stable"))).to_string(), told);
        let mut w = on(1, "3.7.3", "3.6/stable");
        prepare(&mut w, "3.6");
        let waits = "waiting channel 3.6/stable: waiting until etcd/0 runs 3.6";
        assert_eq!(done(next(&w)).to_string(), waits);
        w.peers.units.get_mut(&"etcd/0".parse().unwrap()).unwrap().record.version = "3.6.16".parse().ok();
        let (channel, minor) = ("3.6/stable".parse().unwrap(), "3.6".parse().unwrap());
        let step = Step::UpgradeSnap {
            channel,
            target: Installation::Channel("3.6/stable".parse().unwrap()),
            minor,
            save_first: false,
        };
        assert_eq!(next(&w), Next::Do(step));
    }

    #[test]
    fn a_unit_goes_back_unprepared_while_a_voter_runs_the_previous_version() {
        let mut w = on(0, "3.6.16", "3.5/stable");
        w.peers.units.values_mut().for_each(|peer| peer.record.version = "3.5.33".parse().ok());
        w.etcd.versions.clear();
        assert!(matches!(next(&w), Next::Done(_)), "a databag may be out of date");
        w.etcd.versions.insert(three()[1].id, "3.5.33".parse().unwrap());
        assert!(matches!(next(&w), Next::Do(Step::UpgradeSnap { .. })));
    }

    /// The cluster's version stays the older one until it is told otherwise.
    #[test]
    fn members_that_are_prepared_for_an_older_version_are_not_upgraded() {
        let mut w = on(0, "3.6.16", "3.7/stable");
        prepare(&mut w, "3.5");
        let told = "blocked channel 3.7/stable: the members are prepared for 3.5: to upgrade them instead, \
            run the downgrade action with cancel=true on the leader";
        assert_eq!(done(next(&w)).to_string(), told);
        // One that has been downgraded may return.
        prepare(&mut w, "3.6");
        assert!(!done(next(&w)).message.contains("prepared for"));
    }

    #[test]
    fn an_attached_snap_is_downgraded_by_installing_another() {
        let mut w = on(0, "3.7.3", "3.6/stable");
        w.host.software.snap =
            Reading::Known(Some(Installed { revision: "x1".into(), version: "3.7.3".into() }));
        prepare(&mut w, "3.6");
        let told = "blocked channel 3.6/stable: etcd comes from the attached resource: attach another snap \
            and run install on one unit at a time, or set channel=3.7/stable; to return to the snap store, attach an empty file and \
            replace the units one at a time";
        assert_eq!(done(next(&w)).to_string(), told);
    }

    #[test]
    fn no_unit_goes_back_by_two_versions_or_to_3_4() {
        let mut w = on(0, "3.7.3", "3.5/stable");
        prepare(&mut w, "3.6");
        let told = "blocked channel 3.5/stable is older than the installed 3.7, and etcd can be downgraded by only one minor version at a time: set channel=3.7/stable";
        assert_eq!(done(next(&w)).to_string(), told);
        let told = "blocked channel 3.4/stable is older than the installed 3.5, and etcd cannot be downgraded: set channel=3.5/stable";
        assert_eq!(done(next(&on(0, "3.5.33", "3.4/stable"))).to_string(), told);
    }

    #[test]
    fn the_action_says_why_a_cluster_cannot_be_downgraded() {
        assert_eq!(target(&on(0, "3.7.3", "3.7")), Ok("3.6".parse().unwrap()));
        assert_eq!(target(&on(0, "3.6.16", "3.6")), Ok("3.5".parse().unwrap()));
        let refused = |w: &World| target(w).unwrap_err();
        assert_eq!(
            refused(&on(0, "3.5.33", "3.5")),
            "etcd 3.5.33 cannot be downgraded, only 3.6 and later can; restore the last snapshot of 3.4 in a new application"
        );
        let mut w = on(0, "3.7.3", "3.7");
        w.peers.units.get_mut(&"etcd/2".parse().unwrap()).unwrap().record.version = "3.6.16".parse().ok();
        assert_eq!(refused(&w), "etcd/2 runs 3.6.16; upgrade all units to 3.7 first");
        w.etcd.membership = Membership::NobodyToAsk;
        assert_eq!(refused(&w), "etcd on this unit is not part of a working quorum; see the unit's status");
    }
}
