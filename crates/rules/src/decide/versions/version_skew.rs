//! Different versions in one cluster. Invariant: no server is started that is more than one minor version
//! ahead of any member, or on data that it cannot start on. A first member or learner that is two ahead would
//! stop all running ones.

use etcd_charm_ports::etcd::{Channel, Minor, OldRecords, Track, Version, WITHOUT_V2};
use etcd_charm_ports::juju::UnitName;

use super::goal;
use crate::decide::Next;
use crate::decide::server::tuning;
use crate::reason::{MembershipReason, Obstacle, Reason};
use crate::step::Step;
use crate::world::versions::{self, Other, member_of, others};
use crate::world::{Data, Reading, Source, V2Store, World};

/// The first unit with a lower number whose member `is_behind`, going by its version: units switch in the
/// order of their numbers. Those without a member, and departing ones, have nothing to switch; one whose
/// databag cannot be read may have.
pub(crate) fn first_behind(w: &World, is_behind: impl Fn(Option<&Version>) -> bool) -> Option<&UnitName> {
    let behind = w.staying_before().find(|(_, peer)| {
        let switches = member_of(w, peer).is_some() && is_behind(peer.record.version.as_ref());
        peer.unread.is_some() || switches
    });
    behind.map(|(unit, _)| unit)
}

/// The member that would be two minor versions behind etcd `minor`, as text.
fn who_is_behind(w: &World, minor: Minor) -> Option<String> {
    others(w).find_map(|(who, version)| match version {
        None => Some(format!("{who} has not reported its version yet")),
        Some(version) if version.minor_version().next() < minor => {
            Some(format!("{who} still runs {version}"))
        }
        Some(_) => None,
    })
}

/// Why waiting does not help: the cause, and what to do first.
pub(crate) fn why_never(w: &World, minor: Minor) -> Option<Obstacle> {
    let installed = w.installed_version()?;
    if minor <= installed.minor_version() {
        return None;
    }
    if let Some(behind) = who_is_behind(w, minor) {
        return Some(Obstacle::MemberBehind { behind, installed: installed.minor_version() });
    }
    if let Some(why) = tuning::lost_by(w, minor) {
        return Some(why);
    }
    if minor < WITHOUT_V2 {
        return None;
    }
    let prepared = w.own_status().and_then(|own| own.downgrade_to);
    if let Some(older) = prepared.filter(|older| *older < installed.minor_version()) {
        return Some(Obstacle::PreparedForDowngrade { older });
    }
    if let Some(why) = why_not_on_this_data(w, minor) {
        return Some(why);
    }
    why_patch_is_too_old(w, installed, minor)
}

fn why_patch_is_too_old(w: &World, installed: Version, minor: Minor) -> Option<Obstacle> {
    let safe = minor.oldest_to_upgrade_from()?;
    let own = (w.unit.to_string(), Some(installed));
    let older = |(who, version): Other| Some((who, version.filter(|version| *version < safe)?.to_string()));
    let (who, version) = std::iter::once(own).chain(others(w)).find_map(older)?;
    if minor == WITHOUT_V2 {
        return Some(Obstacle::MayLoseMembers { who, version, minor, safe });
    }
    // No harm is known, so an upgrade that has begun is better finished than left with mixed versions.
    let has_begun = !versions::is_first_on(w, minor);
    (!has_begun).then_some(Obstacle::UnsupportedUpgrade { who, version, minor, safe })
}

/// What the old store has left and the charm cannot clear by itself.
fn why_not_on_this_data(w: &World, minor: Minor) -> Option<Obstacle> {
    if w.etcd.v2_store != V2Store::Off {
        return Some(Obstacle::ServesV2 { minor });
    }
    if let Reading::Known(OldRecords::Keys(key)) = &w.host.member.old_records {
        return Some(Obstacle::HasV2Keys { minor, key: key.clone() });
    }
    let Reading::Known(OldRecords::Removed(member)) = w.host.member.old_records else { return None };
    let member = w.members()?.iter().find(|one| one.id == member)?;
    Some(Obstacle::ListedAsRemoved { name: member.name.clone(), minor })
}

/// Why a new member with this version cannot join the cluster.
pub(crate) fn why_not_beside(w: &World, minor: Minor) -> Option<String> {
    if let Some(behind) = who_is_behind(w, minor) {
        return Some(behind);
    }
    // The raft leader may send the new member its log from the first entry on.
    let is_older = |(_, version): &Other| version.as_ref().is_some_and(|one| one.minor_version() < minor);
    if let Some((who, Some(version))) = others(w).find(is_older).filter(|_| minor.needs_v2_cleanup()) {
        return Some(format!("{who} still runs {version}"));
    }
    let known: Option<Vec<Minor>> = others(w).map(|(_, version)| Some(version?.minor_version())).collect();
    let lowest = known?.into_iter().min()?;
    (minor < lowest).then(|| format!("the members run {lowest}"))
}

/// Why the installed version cannot join, and what to do.
pub(crate) fn why_not_join(w: &World) -> Option<Reason> {
    let (installed, minor) = (w.installed_version()?, w.installed_minor()?);
    let why = why_not_beside(w, minor)?;
    // The members are about to be upgraded to the version installed here.
    let by_snap = w.peers.cluster.attached.as_ref().is_some_and(|all| all.version.minor_version() == minor);
    let by_release = goal::wants_release(w) && goal::other_release(w).is_none();
    let is_wanted = by_snap || by_release || goal::channel_goal(w) == Reading::Known(Some(minor));
    if is_wanted && versions::lowest(w).is_some_and(|lowest| lowest.next() == minor) {
        return Some(MembershipReason::AwaitsUpgrade { installed, why }.into());
    }
    let remedy = match (versions::lowest(w), runs_snap_from_store(w)) {
        (Some(lowest), true) => format!("set channel={}", Channel::stable(lowest)),
        (Some(lowest), false) => format!("install etcd {lowest} on this unit, or replace it"),
        (None, _) => return Some(MembershipReason::AwaitsVersions { installed, why }.into()),
    };
    Some(MembershipReason::WrongVersion { installed, why, remedy }.into())
}

/// A member without the old store: once it is in the cluster, nobody may serve that store.
pub(crate) fn who_has_none(w: &World) -> Option<(String, Version)> {
    let has_none = |version: &Version| !version.has_v2_store();
    others(w).find_map(|(who, version)| Some((who, version.filter(has_none)?)))
}

pub(super) fn runs_snap_from_store(w: &World) -> bool {
    w.host.software.releases.current.is_none()
        && w.host.installed_snap().is_some_and(|snap| !snap.is_from_file())
}

/// No server has run here yet that could have acknowledged anything.
pub(crate) fn is_fresh(w: &World) -> bool {
    w.host.disk.data == Data::Empty && w.host.server.config.is_none()
}

/// A snap without data has acknowledged nothing: it can still be replaced by the version that the cluster
/// needs, newer or older.
pub(crate) fn match_member_version(w: &World) -> Option<Next> {
    let source = w.host.software.source.as_ref().filter(|_| runs_snap_from_store(w));
    let Some(Source::Channel(wanted)) = source else { return None };
    let (channel, minor) = match wanted.track {
        Track::Minor(minor) => (wanted.clone(), minor),
        // The store may have any version there.
        Track::Latest => {
            let lowest = versions::lowest(w)?;
            (Channel::stable(lowest), lowest)
        }
    };
    why_not_join(w)?;
    let helps = Some(minor) != w.installed_minor() && why_not_beside(w, minor).is_none();
    if helps { Next::unless_failed(w, Step::InstallSnap(Source::Channel(channel))) } else { None }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;
    use etcd_charm_ports::host::Installed;

    use super::*;
    use crate::decide::next;
    use crate::decide::versions::v2_cleanup::why_not_yet;
    use crate::options::WantedChannel;
    use crate::reason::VersionReason;
    use crate::rig::worlds::{done, member, peer_of, ready, settled, three, unstarted};
    use crate::step::StepKind;
    use crate::world::versions::{is_first_on, why_not_adopted};
    use crate::world::{ConfigFile, Health, Membership};

    fn run(w: &mut World, unit: &str, version: Option<&str>) {
        let peer = w.peers.units.get_mut(&unit.parse().unwrap()).unwrap();
        peer.record.version = version.map(|version| version.parse().unwrap());
    }

    fn install(w: &mut World, version: &str) {
        let installed = Installed { revision: "240".into(), version: version.into() };
        w.host.software.snap = Reading::Known(Some(installed));
    }

    /// etcd/0 of three on one version, the others on another.
    fn mixed(own: &str, theirs: &str) -> World {
        let mut w = settled(0, &three());
        install(&mut w, own);
        for unit in ["etcd/1", "etcd/2"] {
            run(&mut w, unit, Some(theirs));
        }
        w
    }

    fn why(w: &World, minor: &str) -> String {
        why_never(w, minor.parse().unwrap()).map(|why| format!("X: {why}")).unwrap_or_default()
    }

    #[test]
    fn no_unit_gets_two_minor_versions_ahead() {
        let mut w = mixed("3.5.30", "3.5.30");
        assert_eq!(why(&w, "3.6"), "");
        run(&mut w, "etcd/2", Some("3.4.23"));
        assert_eq!(why(&w, "3.6"), "X: etcd/2 still runs 3.4.23: upgrade all units to 3.5 first");
        assert_eq!(why(&w, "3.5"), "");
        run(&mut w, "etcd/2", None);
        assert_eq!(
            why(&w, "3.6"),
            "X: etcd/2 has not reported its version yet: upgrade all units to 3.5 first"
        );
        w.etcd.versions.insert(member(2, false).id, "3.5.30".parse().unwrap());
        assert_eq!(why(&w, "3.6"), "", "the version reported now counts");
        w.peers.units.remove(&"etcd/2".parse().unwrap());
        w.etcd.versions.insert(member(2, false).id, "3.4.23".parse().unwrap());
        assert_eq!(why(&w, "3.6"), "X: etcd2 still runs 3.4.23: upgrade all units to 3.5 first");
    }

    /// Its unit has lost its data and has not joined again yet.
    #[test]
    fn a_removed_member_does_not_hold_up_the_others() {
        let mut w = mixed("3.6.16", "3.6.16");
        run(&mut w, "etcd/2", Some("3.5.33"));
        assert_eq!(why(&w, "3.7"), "X: etcd/2 still runs 3.5.33: upgrade all units to 3.6 first");
        w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
        assert_eq!(why(&w, "3.7"), "");
    }

    #[test]
    fn only_upgrades_away_from_the_old_store_need_preparation() {
        let prepares = |own: &str, minor: &str| {
            matches!(
                why_not_yet(&mixed(own, own), "X", minor.parse().unwrap()),
                Some(VersionReason::Preparing { .. })
            )
        };
        assert!(prepares("3.5.30", "3.6") && prepares("3.6.16", "3.7"));
        assert!(!prepares("3.4.30", "3.5") && !prepares("3.7.3", "3.8") && !prepares("3.5.30", "3.5"));
    }

    #[test]
    fn a_member_moves_on_once_the_cluster_has_adopted_its_version() {
        let why = |adopted| why_not_adopted(WITHOUT_V2, &adopted).unwrap_or_default();
        let at = |minor: &str| Reading::Known(minor.parse().ok());
        assert_eq!((why(at("3.6")), why(at("3.7"))), (String::new(), String::new()));
        assert_eq!(
            why(at("3.5")),
            "waiting until the cluster has adopted 3.6: the cluster version is still 3.5"
        );
        let waits = "waiting until the cluster has adopted 3.6: it has not agreed on a version yet";
        assert_eq!(why(Reading::Known(None)), waits);
        let unknown = why(Reading::Unknown("a record is too large".into()));
        let waits = "waiting until the cluster has adopted 3.6: its write-ahead log cannot be read: a record is too large";
        assert_eq!(unknown, waits);
    }

    #[test]
    fn only_the_first_upgraded_unit_saves_a_snapshot() {
        for (minor, theirs, is_first) in
            [("3.5", "3.4.23", true), ("3.5", "3.5.30", false), ("3.4", "3.4.23", false)]
        {
            assert_eq!(is_first_on(&mixed("3.4.23", theirs), minor.parse().unwrap()), is_first);
        }
    }

    #[test]
    fn upgrades_to_3_6_start_from_a_patch_that_keeps_members_correctly() {
        let keeps =
            "which can lose members during the upgrade to 3.6: upgrade all units to 3.5.26 or later first";
        assert_eq!(why(&mixed("3.5.16", "3.5.30"), "3.6"), format!("X: etcd/0 runs 3.5.16, {keeps}"));
        assert_eq!(why(&mixed("3.5.26", "3.5.25"), "3.6"), format!("X: etcd/1 runs 3.5.25, {keeps}"));
        assert_eq!(why(&mixed("3.5.26", "3.6.1"), "3.6"), "");
        assert_eq!(why(&mixed("3.4.23", "3.4.23"), "3.5"), "");
    }

    #[test]
    fn an_upgrade_to_3_7_begins_only_from_a_patch_that_etcd_supports() {
        let unsupported =
            "from which etcd does not support an upgrade to 3.7: upgrade all units to 3.6.11 or later first";
        assert_eq!(why(&mixed("3.6.10", "3.6.16"), "3.7"), format!("X: etcd/0 runs 3.6.10, {unsupported}"));
        assert_eq!(why(&mixed("3.6.11", "3.6.4"), "3.7"), format!("X: etcd/1 runs 3.6.4, {unsupported}"));
        assert_eq!(why(&mixed("3.6.11", "3.6.11"), "3.7"), "");
        let mut begun = mixed("3.6.4", "3.6.4");
        run(&mut begun, "etcd/2", Some("3.7.3"));
        assert_eq!(why(&begun, "3.7"), "");
    }

    #[test]
    fn what_3_6_cannot_start_on_is_left_to_the_operator() {
        let mut w = mixed("3.5.26", "3.5.26");
        w.etcd.v2_store = V2Store::Used(1);
        let migrate = "migrate them to v3, delete them";
        assert_eq!(
            why(&w, "3.6"),
            format!("X: etcd 3.6 does not start on v2 keys: {migrate}, set enable_v2=false, then retry")
        );
        w.etcd.v2_store = V2Store::Off;
        w.host.member.old_records = Reading::Known(OldRecords::Keys("/old".into()));
        assert_eq!(
            why(&w, "3.6"),
            format!(
                "X: etcd 3.6 does not start on v2 keys, and this unit's data contains some, such as /old: \
                 set enable_v2=true, {migrate} with their directories, set enable_v2=false, then retry"
            )
        );
        w.host.member.old_records = Reading::Known(OldRecords::Removed(MemberId(102)));
        assert_eq!(
            why(&w, "3.6"),
            "X: this unit's database lists etcd2 as removed, and etcd 3.6 would remove it: set the previous \
             version again, replace that member's unit (juju add-unit, then juju remove-unit), then retry"
        );
    }

    /// Unit 3 with this snap beside three members of another version; `channel` is where it would be
    /// installed from.
    fn newcomer(installed: &str, theirs: &str, channel: &str) -> World {
        let mut w = ready(3);
        install(&mut w, installed);
        w.peers.cluster.cluster = Some(crate::rig::worlds::CLUSTER);
        w.etcd.membership = Membership::Confirmed(three());
        for number in 0..3 {
            let unit = format!("etcd/{number}");
            w.peers.units.insert(unit.parse().unwrap(), peer_of(&unit.parse().unwrap()));
            run(&mut w, &unit, Some(theirs));
            w.etcd.health.insert(member(number, false).id, Health::Healthy);
        }
        w.host.software.source = Some(Source::Channel(channel.parse().unwrap()));
        w
    }

    #[test]
    fn a_new_member_is_at_most_one_minor_ahead_and_never_behind() {
        assert!(matches!(next(&newcomer("3.4.23", "3.4.23", "3.4")), Next::Do(Step::AddLearner { .. })));
        assert!(matches!(next(&newcomer("3.5.16", "3.4.23", "3.5")), Next::Do(Step::AddLearner { .. })));
        let refused = |w: &World| done(next(w)).to_string();
        assert_eq!(
            refused(&newcomer("3.6.1", "3.4.23", "3.6")),
            "blocked etcd 3.6.1 cannot join: etcd/0 still runs 3.4.23: set channel=3.4/stable"
        );
        assert_eq!(
            refused(&newcomer("3.4.23", "3.5.16", "3.4")),
            "blocked etcd 3.4.23 cannot join: the members run 3.5: set channel=3.5/stable"
        );
    }

    /// It may be sent the raft leader's log from the first entry on, with everything that the old store has
    /// left there.
    #[test]
    fn a_new_member_without_the_old_store_waits_for_all_upgrades() {
        let mut w = newcomer("3.6.16", "3.5.30", "3.6");
        w.options.as_mut().unwrap().channel = WantedChannel::Named("3.6/stable".parse().unwrap());
        assert_eq!(
            done(next(&w)).to_string(),
            "waiting Joining: etcd 3.6.16 cannot join: etcd/0 still runs 3.5.30"
        );
        w.options.as_mut().unwrap().channel = WantedChannel::Auto;
        assert_eq!(
            done(next(&w)).to_string(),
            "blocked etcd 3.6.16 cannot join: etcd/0 still runs 3.5.30: set channel=3.5/stable"
        );
        assert!(matches!(next(&newcomer("3.6.16", "3.6.1", "3.6")), Next::Do(Step::AddLearner { .. })));
    }

    #[test]
    fn a_new_member_installs_from_a_channel_that_fits() {
        let becomes = |channel: &str| Next::Do(Step::InstallSnap(Source::Channel(channel.parse().unwrap())));
        assert_eq!(next(&newcomer("3.4.23", "3.5.16", "3.5")), becomes("3.5/stable"));
        assert_eq!(next(&newcomer("3.6.1", "3.4.23", "3.4")), becomes("3.4/stable"));
        let mut w = newcomer("3.4.23", "3.5.16", "3.5");
        w.attempts.failed.insert(StepKind::InstallSnap, "cannot reach the store".into());
        assert!(
            done(next(&w)).to_string().starts_with("blocked Cannot install etcd: cannot reach the store; ")
        );
        w = newcomer("3.4.23", "3.5.16", "3.5");
        w.host.disk.data = Data::Present;
        assert_ne!(next(&w), becomes("3.5/stable"));
    }

    /// It was the last one on 3.5 when its disk was emptied, and its configuration is still there.
    #[test]
    fn a_member_that_lost_its_data_joins_with_the_version_of_the_others() {
        let becomes = |channel: &str| Next::Do(Step::InstallSnap(Source::Channel(channel.parse().unwrap())));
        for channel in ["3.6/stable", "latest/stable"] {
            let mut w = newcomer("3.5.33", "3.6.16", channel);
            w.host.server.config = Some(ConfigFile::new("name: etcd3\n"));
            assert_eq!(next(&w), becomes("3.6/stable"));
            install(&mut w, "3.6.16");
            assert!(matches!(next(&w), Next::Do(Step::AddLearner { .. })));
        }
        // The others were upgraded after it had been added.
        let mut w = newcomer("3.4.23", "3.5.33", "3.5/stable");
        w.host.server.config = Some(ConfigFile::new("name: etcd3\n"));
        w.etcd.membership = Membership::Confirmed([three(), vec![unstarted(3)]].concat());
        assert_eq!(next(&w), becomes("3.5/stable"));
        install(&mut w, "3.5.33");
        assert!(matches!(next(&w), Next::Do(Step::WriteConfig { .. })));
    }

    #[test]
    fn new_members_take_the_lowest_version_of_those_who_still_are_members() {
        let lowest = |w: &World| versions::lowest(w).map(|minor| minor.to_string()).unwrap_or_default();
        let mut w = newcomer("3.4.23", "3.6.1", "3.4");
        assert_eq!(lowest(&w), "3.6");
        run(&mut w, "etcd/2", Some("3.5.30"));
        assert_eq!(lowest(&w), "3.5");
        w.peers.departing = std::mem::take(&mut w.peers.units);
        assert_eq!(lowest(&w), "3.5", "departing units are members until they have left");
        assert!(done(next(&w)).message.ends_with("the members run 3.5: set channel=3.5/stable"));
        w.etcd.membership = Membership::Confirmed(three()[..2].to_vec());
        assert_eq!(lowest(&w), "3.6", "etcd/2 has left");
        w.peers.departing.clear();
        assert_eq!(lowest(&w), "");
        w.etcd.versions.insert(member(1, false).id, "3.7.0".parse().unwrap());
        assert_eq!(lowest(&w), "3.7", "a member answers although its unit has published nothing");
    }
}
