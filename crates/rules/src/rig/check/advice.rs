//! What must be known before a status or an action's answer may name a destructive command. Operators paste what they
//! read, so this judges the text.
//!
//! Some advice needs no condition. `juju remove-unit` without `--force` waits until the data exists elsewhere.
//! `remove-old-data` only lists, unless it is confirmed. `mv`, `apt-get remove` and `pause force=true` delete no data.

use etcd_charm_ports::etcd::PortAnswer;
use etcd_charm_ports::host::volume::Content;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::paths::STORAGE_LABEL;

use super::verdict::{Verdict, confirmed, demand};
use crate::world::{Data, Health, Peer, World};

/// Nothing that a unit can know justifies these.
const NEVER: [&str; 6] =
    ["remove-machine", "remove-application", "remove-storage", "--destroy-storage", "rm -r", "wipefs"];

/// Fails the running test if these words advise what is not justified in this world.
pub(crate) fn enforce(w: &World, words: &str) {
    if let Err(fault) = check(w, words) {
        panic!("{fault}\nsaid: {words}\nin: {w:?}");
    }
}

pub(crate) fn check(w: &World, words: &str) -> Verdict {
    demand(!NEVER.iter().any(|command| words.contains(command)), "this command is never advised")?;
    for arguments in arguments_of("juju remove-unit", words).filter(|all| all.contains(&"--force")) {
        let units: Vec<UnitName> = arguments.iter().filter_map(|word| word.parse().ok()).collect();
        demand(arguments.len() > 1, "the operator has to guess which units are lost")?;
        units.iter().try_for_each(|unit| check_forced_removal(w, unit, words))?;
    }
    for arguments in arguments_of("etcdctl member remove", words) {
        let member = confirmed(w)?.iter().find(|member| arguments.contains(&member.id.to_string().as_str()));
        check_lifeless(w, &member.ok_or("there is no such member")?.name)?;
    }
    if words.contains("run the recover-quorum action") {
        check_recovery(w, words)?;
    }
    if words.contains("run the restore action") {
        check_restore(w)?;
    }
    if words.contains("run the alarm-disarm action") {
        let unit =
            arguments_of("the restore on", words).find_map(|all| all.first()?.parse::<UnitName>().ok());
        check_lifeless(w, &unit.ok_or("it is not known whose fence is lifted")?.member_name())?;
    }
    if words.contains(" without=") {
        // This answers an operator who has asked for a recovery, and is the only way past a machine with useless data.
        let warns = ["lost for good", "to discard data", "gone for good"].iter().any(|it| words.contains(it));
        demand(warns && confirmed(w).is_err(), "units are given up without a warning, or beside a quorum")?;
    }
    if arguments_of("juju remove-relation", words).any(|all| all.contains(&"--force")) {
        demand(!w.unread.is_empty(), "every relation answers")?;
    }
    for unit in
        arguments_of("see the status of", words).filter_map(|all| all.first()?.parse::<UnitName>().ok())
    {
        let is_down = w.contact(&unit.member_name()).is_some() && !is_alive(w, &unit.member_name());
        demand(!is_down, &format!("{unit} is down, so its status is outdated"))?;
    }
    if words.contains("blkdiscard") {
        check_erasure(w)?;
    }
    Ok(())
}

/// The words after each mention of a command, up to the end of its clause.
pub(crate) fn arguments_of<'a>(command: &'a str, words: &'a str) -> impl Iterator<Item = Vec<&'a str>> {
    let clauses = words.split(command).skip(1).filter_map(|rest| rest.split([';', ',', ':', ')']).next());
    clauses.map(|clause| clause.split_whitespace().collect())
}

fn check_forced_removal(w: &World, unit: &UnitName, words: &str) -> Verdict {
    // Of two live clusters one has to go.
    if words.contains("each serve as a separate cluster") {
        return demand(words.contains("run the snapshot action on each"), "the data is not saved first");
    }
    if has_stopped_to_leave(w, unit) && words.contains(&format!("to discard data that only {unit} has")) {
        return Ok(());
    }
    check_pause(w, unit, words)?;
    check_lifeless(w, &unit.member_name())
}

/// A paused unit is given up only if its machine is silent, and the operator is asked whether it is lost or has said so.
fn check_pause(w: &World, unit: &UnitName, words: &str) -> Verdict {
    let is_asked = words.contains("lost for good") || words.contains("remove the lost units");
    let name = unit.member_name();
    demand(!is_paused(w, &name) || (is_asked && !is_alive(w, &name)), &format!("{name} is only paused"))
}

/// The ports were tried, nothing was heard from this member, and a confirmed quorum is complete without it.
fn check_lifeless(w: &World, name: &str) -> Verdict {
    demand(w.etcd.contacts.known().is_some(), "nobody has tried the ports")?;

    demand(!is_alive(w, name), &format!("{name} shows a sign of life"))?;
    let voters = Vec::from_iter(confirmed(w).unwrap_or_default().iter().filter(|member| !member.learner));
    let alive = voters.iter().filter(|member| is_alive(w, &member.name)).count();
    let votes = voters.iter().any(|member| member.name == name);
    demand(!votes || alive * 2 > voters.len(), &format!("{name} may be part of the quorum"))
}

fn is_paused(w: &World, name: &str) -> bool {
    w.paused_peers().any(|(unit, _)| unit.member_name() == name)
}

fn is_alive(w: &World, name: &str) -> bool {
    let port_answers = w
        .contact(name)
        .is_some_and(|it| [it.client, it.peer] != [PortAnswer::Silent; 2] || it.answers_elsewhere);
    let members = || w.last_known().iter().filter(|member| member.name == name);
    let serves = members().any(|member| w.etcd.health.get(&member.id) == Some(&Health::Healthy));
    let leads = members().any(|member| w.own_status().is_some_and(|own| own.raft_leader == Some(member.id)));
    let has_peer = members().any(|member| w.etcd.links.0.values().flatten().any(|peer| *peer == member.id));
    name == w.member_name() || has_peer || port_answers || serves || (leads && confirmed(w).is_ok())
}

fn has_stopped_to_leave(w: &World, unit: &UnitName) -> bool {
    let contact = w.contact(&unit.member_name()).filter(|_| !is_paused(w, &unit.member_name()));
    w.peers.leaving.contains(unit)
        && contact.is_some_and(|it| [it.client, it.peer] == [PortAnswer::Refused; 2])
}

/// The other units that have published a member of the agreed cluster, and have not lost or left it.
fn holders(w: &World) -> impl Iterator<Item = (&UnitName, &Peer)> {
    let staying =
        w.peers.visible().filter(|(unit, _)| w.peers.may_exist(unit) && !has_stopped_to_leave(w, unit));
    let members =
        staying.filter(|(_, peer)| peer.record.member.is_some() && !peer.record.lacks_usable_data());
    members.filter(|(_, peer)| peer.record.cluster == w.peers.cluster.cluster)
}

/// This unit's database has recorded the removal of the member that this peer still publishes.
pub(super) fn is_removed(w: &World, peer: &Peer) -> bool {
    w.host
        .member
        .roster
        .known()
        .zip(peer.record.member)
        .is_some_and(|(roster, id)| roster.removed.contains(&id))
}

/// No quorum is confirmed or reported, and the members that are alive with their data cannot form one.
fn check_recovery(w: &World, words: &str) -> Verdict {
    let own_mark = w.own_record().mark;
    demand(confirmed(w).is_err(), "a quorum answers")?;
    // Members from before a recovery are kept down, however many they are. Only those that follow it count.
    if words.contains("predates the recovery") {
        let own = own_mark.map_or(0, |mark| mark.number);
        let mut later =
            holders(w).filter(|(_, peer)| peer.record.mark.as_ref().is_some_and(|it| it.number > own));
        return later.try_for_each(|(unit, _)| check_lifeless(w, &unit.member_name()));
    }
    demand(w.etcd.contacts.known().is_some(), "nobody has tried the ports")?;
    let listed = Vec::from_iter(w.last_known().iter().filter(|member| !member.learner));
    let votes =
        |unit: &UnitName| w.last_known().is_empty() || listed.iter().any(|it| it.name == unit.member_name());
    let others = Vec::from_iter(
        holders(w).filter(|(unit, peer)| votes(unit) && peer.record.mark == own_mark && !is_removed(w, peer)),
    );
    demand(others.iter().all(|(_, peer)| !peer.record.sees_quorum), "another unit reports a quorum")?;
    others.iter().try_for_each(|(unit, _)| check_pause(w, unit, words))?;
    let is_whole = w.host.disk.data == Data::Present && w.host.server.damage.is_none();
    let alive =
        others.iter().filter(|(unit, _)| is_alive(w, &unit.member_name())).count() + usize::from(is_whole);
    let stored = w.host.member.roster.known().map_or(0, |roster| roster.voters.len());
    let voters = if listed.is_empty() { stored.max(w.peers.all().count() + 1) } else { listed.len() };
    demand(alive * 2 <= voters, "the members that are alive can form a quorum")
}

/// No quorum serves, and no unit that is alive has the cluster's latest data.
fn check_restore(w: &World) -> Verdict {
    demand(confirmed(w).is_err(), "a quorum answers")?;
    let marks = w.peers.all().map(|peer| &peer.record.mark).chain([&w.peers.cluster.mark]);
    let last = marks.flatten().map(|mark| mark.number).max();
    let mut latest = holders(w).filter(|(_, peer)| peer.record.mark.as_ref().map(|mark| mark.number) == last);
    latest.try_for_each(|(unit, _)| check_lifeless(w, &unit.member_name()))
}

/// The device was read, and has no file system that the charm has made or adopted.
fn check_erasure(w: &World) -> Verdict {
    let device = w.storage.as_ref().and_then(|it| it.device.known()).ok_or("the device was not read")?;
    let Content::FileSystem { kind, label, uuid } = &device.content else { return Ok(()) };
    let is_ours = (kind == "ext4" && label == STORAGE_LABEL) || w.host.disk.volume.adopted.contains(uuid);
    demand(!is_ours, "the device may have etcd's data")
}
