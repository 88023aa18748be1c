//! Replaces the Python charm: its service that restarts etcd is removed before anything may stop etcd, its
//! other leftovers once something has replaced them. Other systemd units that start etcd are reported and
//! left alone.
//!
//! Otherwise taking over is an ordinary change of the configuration. What that charm left is read, never
//! assumed, and leftovers are recognized by their content. Its server is contacted at an address that its
//! certificate covers, since that does not cover loopback and the server may not listen there; its cluster is
//! known from the leader settings and from what its units publish. After the first restart, one member at a
//! time, none of this is needed any more.

use crate::decide::Next;
use crate::reason::Warning;
use crate::step::Step;
use crate::world::{Host, Leftover, LeftoverKind, World};

/// Removes the Python charm's service that restarts etcd seconds after every intended stop.
pub(crate) fn remove_restart_service(w: &World) -> Option<Next> {
    remove(w, |leftover| leftover.kind == LeftoverKind::Kicker)
}

/// The other leftovers, once the member serves.
pub(crate) fn remove_other_leftovers(w: &World) -> Option<Next> {
    w.own_status()?;
    remove(w, |leftover| is_replaced(w, leftover))
}

fn remove(w: &World, is_ripe: impl Fn(&Leftover) -> bool) -> Option<Next> {
    let ripe: Vec<Leftover> = w.host.inherited.leftovers.iter().filter(|one| is_ripe(one)).cloned().collect();
    if ripe.is_empty() { None } else { Next::unless_failed(w, Step::RemoveLeftovers(ripe)) }
}

fn is_replaced(w: &World, leftover: &Leftover) -> bool {
    match leftover.kind {
        LeftoverKind::Kicker => true,
        LeftoverKind::AlarmCheck => {
            !w.host.checks.files.values().any(|text| text.contains("check_etcd-alarms.py"))
        }
        LeftoverKind::RestartRules => w.host.server.drop_in.is_some(),
        LeftoverKind::Mount => w.host.disk.volume.unit.is_some(),
        LeftoverKind::Aliases => w.host.tls.shell_profile.is_some(),
        LeftoverKind::Authority => w.host.tls.trusted.is_some() || w.server_ca.is_internal(),
    }
}

/// The status note about systemd units that undo an intended stop.
pub(crate) fn note(host: &Host) -> Option<Warning> {
    let inherited = &host.inherited;
    let kicker = inherited.leftovers.iter().any(|one| one.kind == LeftoverKind::Kicker);
    let mut names: Vec<&str> = inherited.starters.iter().map(String::as_str).collect();
    names.extend(kicker.then_some("cdk-service-kicker.service"));
    (!names.is_empty()).then(|| Warning::OtherStarters { names: names.join(" ") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::event::Event;
    use crate::rig::worlds::*;
    use crate::step::StepKind;
    use crate::world::{OwnServer, RestartDue};

    fn left(kind: LeftoverKind) -> Leftover {
        Leftover { kind, path: "/etc/left".into(), rest: None }
    }

    fn with(kinds: &[LeftoverKind]) -> World {
        let mut w = settled(0, &three());
        w.host.inherited.leftovers = kinds.iter().map(|kind| left(*kind)).collect();
        w
    }

    fn removed(w: &World) -> Vec<LeftoverKind> {
        match next(w) {
            Next::Do(Step::RemoveLeftovers(all)) => all.iter().map(|one| one.kind).collect(),
            _ => vec![],
        }
    }

    #[test]
    fn services_that_restart_etcd_are_removed_before_etcd_is_stopped() {
        let mut w = with(&[LeftoverKind::Kicker, LeftoverKind::Aliases]);
        w.host.server.restart_due = Some(RestartDue::default());
        assert_eq!(removed(&w), [LeftoverKind::Kicker]);
        w.event = Event::Leaving("stop".into());
        assert_eq!(removed(&w), [LeftoverKind::Kicker]);
        w.attempts.failed.insert(StepKind::RemoveLeftovers, "systemd refuses".into());
        assert_eq!(removed(&w), []);
    }

    #[test]
    fn other_leftovers_are_removed_once_replaced() {
        use LeftoverKind::{AlarmCheck, Aliases, Mount, RestartRules};
        let mut w = with(&[AlarmCheck, RestartRules, Mount, Aliases]);
        assert_eq!(removed(&w), [AlarmCheck, RestartRules, Aliases], "nothing else mounts the storage yet");
        w.host.disk.volume.unit = Some("[Mount]".into());
        w.host
            .checks
            .files
            .insert("/etc/nagios/nrpe.d/check_etcd-alarms.cfg".into(), "check_etcd-alarms.py".into());
        w.options = Err(vec![]);
        let kinds = [RestartRules, Mount, Aliases];
        let ripe: Vec<_> = [AlarmCheck, RestartRules, Mount, Aliases]
            .into_iter()
            .filter(|kind| is_replaced(&w, &left(*kind)))
            .collect();
        assert_eq!(ripe, kinds, "the agent still runs the old plugin");
        let mut w = with(&[Aliases]);
        w.etcd.own_server = OwnServer::Down;
        assert_eq!(removed(&w), []);
    }

    #[test]
    fn the_machine_trusts_the_ca_all_the_time() {
        let mut w = with(&[LeftoverKind::Authority]);
        assert_eq!(removed(&w), [LeftoverKind::Authority]);
        w.host.tls.trusted = None;
        w.attempts.failed.insert(StepKind::TrustAuthority, "no space left on device".into());
        assert_eq!(removed(&w), []);
    }

    #[test]
    fn other_systemd_units_that_start_etcd_are_reported() {
        let mut w = settled(0, &three());
        w.host.inherited.starters = vec!["watchdog.timer".into()];
        let message = done(next(&w)).message;
        let note = "(etcd is also started by watchdog.timer: stop that service and delete its file";
        assert!(message.starts_with("Healthy with 3 known peers") && message.contains(note), "{message}");
        let mut w = with(&[LeftoverKind::Kicker]);
        w.attempts.failed.insert(StepKind::RemoveLeftovers, "systemd refuses".into());
        assert!(done(next(&w)).message.contains("cdk-service-kicker.service"));
    }
}
