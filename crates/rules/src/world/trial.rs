//! The one rule for a change on trial, be it a configuration, a snap or a release. Only putting the earlier one back
//! differs between them.
//!
//! | the server on trial | the other voters | verdict |
//! | --- | --- | --- |
//! | serves | | accept |
//! | exits | | reject |
//! | is starting or catching up | | wait |
//! | runs, and is overdue | are enough for a quorum with it | reject |
//! | | are too few | wait; for a version only while their machines may be booting |
//! | | are not visible in a departing unit's last hook | reject a configuration |

use std::time::Duration;

use etcd_charm_ports::etcd::PortAnswer;

use super::history::is_superseded;
use super::quorum::quorum;
use super::{Data, OwnServer, Service, World};
use crate::event::{Event, LeavingHook};

/// After a power cut the other machines may need this long to start.
const ALL_START_BY: Duration = Duration::from_secs(900);
/// A server that is still reading its data gets this many times the usual time.
const SLOW_DISK: u64 = 5;

/// What is tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tried {
    /// Another file for the same etcd.
    Configuration,
    /// Another etcd, from any source.
    Version,
}

/// How far the server has got since it was started with the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// It has been part of a quorum.
    Serves,
    /// It ends by itself, or systemd does not start it.
    Exits,
    /// It may still need time.
    UnderWay,
    /// It runs, and should have served by now.
    Overdue,
}

impl Start {
    /// How far a server has got that has not served within its startup timeout.
    pub fn after_timeout(has_exited: bool, is_catching_up: bool) -> Start {
        match (has_exited, is_catching_up) {
            (true, _) => Start::Exits,
            (false, true) => Start::UnderWay,
            (false, false) => Start::Overdue,
        }
    }
}

/// What becomes of the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It stays.
    Accept,
    /// It is taken back, and no unit tries it again on its own.
    Reject,
    /// Nothing speaks for or against it yet.
    Wait,
}

/// A change, and all that is known about its effect.
#[derive(Debug, Clone, Copy)]
pub struct Trial {
    /// What is tried.
    pub tried: Tried,
    /// How far its server has got.
    pub start: Start,
    /// Whether too few other voters run for this server to find a quorum.
    pub lacks_others: bool,
    /// How long this machine has been up.
    pub uptime: Duration,
}

impl Trial {
    /// The trial of whatever this unit's server was last started with.
    pub fn of(w: &World, tried: Tried) -> Trial {
        // The last hook of a departing unit does not see the remaining units, so it would wait for them for ever.
        let sees_nobody = w.event == Event::Leaving(LeavingHook::Stop) && w.peers.visible().next().is_none();
        let cannot_wait = tried == Tried::Configuration && sees_nobody;
        Trial {
            tried,
            start: start(w),
            lacks_others: !cannot_wait && lacks_others(w),
            uptime: Duration::from_secs(w.machine_up_s),
        }
    }

    /// The rule.
    pub fn verdict(self) -> Verdict {
        // An unfinished upgrade holds up `recover-quorum` and `restore`, so it cannot wait for lost machines.
        let may_wait = self.tried == Tried::Configuration || self.uptime < ALL_START_BY;
        match self.start {
            Start::Serves => Verdict::Accept,
            Start::UnderWay => Verdict::Wait,
            Start::Overdue if self.lacks_others && may_wait => Verdict::Wait,
            Start::Overdue | Start::Exits => Verdict::Reject,
        }
    }
}

/// A server answers only once it has seen its quorum.
fn start(w: &World) -> Start {
    let server = &w.host.server;
    let is_slow = server.lifetime.is_loading && server.lifetime.up_s < SLOW_DISK * server.lifetime.reading_s;
    match (&w.etcd.own_server, &server.service) {
        (OwnServer::Answering(_), _) => Start::Serves,
        (_, Service::Failing(_)) => Start::Exits,
        _ if is_overdue(w) && !is_slow => Start::Overdue,
        _ => Start::UnderWay,
    }
}

/// Whether the server runs on its data, and has not responded within its startup timeout.
pub fn is_overdue(w: &World) -> bool {
    matches!(w.etcd.own_server, OwnServer::Silent(_))
        && w.host.server.lifetime.is_overdue()
        && w.host.disk.data == Data::Present
}

/// Whether a verdict on the configuration depends on what this server's ports and the others' answer.
pub fn needs_ports(w: &World) -> bool {
    w.host.server.change.is_some() && is_overdue(w)
}

/// The second of two members has no quorum without this one, so only its port shows that it runs.
fn lacks_others(w: &World) -> bool {
    let others =
        w.peers.visible().filter(|(_, peer)| peer.record.was_member() && !is_superseded(w, &peer.record));
    let answers = Vec::from_iter(others.map(|(unit, _)| w.contact(&unit.member_name()).map(|it| it.client)));
    let running =
        answers.iter().flatten().filter(|it| !matches!(it, PortAnswer::Silent | PortAnswer::Refused)).count();
    let stored = w.host.member.roster.known().map_or(0, |roster| roster.voters.len());
    w.members().is_none() && are_too_few(running, answers.len().max(stored.saturating_sub(1)))
}

/// Whether one voter and the `running` ones among the `others` fall short of a quorum.
pub fn are_too_few(running: usize, others: usize) -> bool {
    running + 1 < quorum(others + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_members_excuse_an_overdue_server_and_nothing_excuses_an_exit() {
        for tried in [Tried::Configuration, Tried::Version] {
            let alone = Trial { tried, start: Start::Overdue, lacks_others: true, uptime: Duration::ZERO };
            assert_eq!(alone.verdict(), Verdict::Wait);
            assert_eq!(Trial { lacks_others: false, ..alone }.verdict(), Verdict::Reject);
            assert_eq!(Trial { start: Start::Exits, ..alone }.verdict(), Verdict::Reject);
            let later = Trial { uptime: ALL_START_BY, ..alone }.verdict();
            assert_eq!(later == Verdict::Reject, tried == Tried::Version);
        }
    }

    #[test]
    fn the_server_on_trial_counts_towards_its_own_quorum() {
        assert!(!are_too_few(0, 0) && !are_too_few(1, 1) && !are_too_few(1, 2));
        assert!(are_too_few(0, 1) && are_too_few(0, 2) && are_too_few(1, 4));
    }
}
