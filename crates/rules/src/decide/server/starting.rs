//! A server that should start, and one that does not: reports what the server says, and does not retry
//! forever.
//!
//! systemd restarts a server that keeps exiting, with its files as they are then; a hook starts it again only
//! after changing something. systemd also knows how often it has exited and how long it has been up, so that
//! not every hook waits for a server known to fail.

use super::fallback;
use crate::decide::members::divergence_remedy;
use crate::decide::versions::goal;
use crate::decide::{Next, Waiting, advice};
use crate::reason::{Reason, StartReason};
use crate::remedy::{Advice, Remedy, advise};
use crate::step::{Step, StepKind};
use crate::world::{Service, World};

/// What these rules look up among the attempts of a run.
const START: StepKind = StepKind::StartService;
/// After more restarts than this, the server is known to exit at once, and no hook waits for it.
const KNOWN_BY: u32 = 5;

/// systemd keeps restarting a server that exits, with its current files. The charm starts it again only if
/// this run has changed something.
pub(crate) fn start(w: &World) -> Next {
    let Service::Failing(words) = &w.host.server.service else { return Next::Do(Step::StartService) };
    let is_changed = !w.attempts.done.is_empty() && !w.attempts.done(START);
    if is_changed || !w.host.server.lifetime.is_retried {
        return Next::Do(Step::StartService);
    }
    let reason = does_not_start(w, words);
    let is_known = w.host.server.lifetime.restarts > KNOWN_BY;
    if is_known { Next::Done(reason) } else { Next::Wait(Waiting::Restarts(reason)) }
}

/// Stops the server and disables it for the next boot.
pub(crate) fn stop(w: &World) -> Option<Next> {
    if w.host.server.service.is_stopped() { None } else { Next::unless_failed(w, Step::StopService) }
}

/// What this run has tried without success.
pub(crate) fn failed_start(w: &World) -> Option<Reason> {
    let why = w.attempts.failed(START).filter(|_| !w.attempts.refused(START))?;
    Some(does_not_start(w, if let Service::Failing(words) = &w.host.server.service { words } else { why }))
}

fn does_not_start(w: &World, words: &str) -> Reason {
    let words = words.to_owned();
    // A member that has never served has no earlier configuration to return to.
    let may_be_option =
        !w.own_record().was_member() && w.options.as_ref().is_ok_and(|it| !it.etcd_settings.is_empty());
    let remedy = match may_be_option {
        _ if w.host.fails_startup_check() => startup_check_remedy(w),
        // Its data is set aside only once the cluster that has removed it responds.
        _ if w.host.server.is_removed => advice::with_holders(w, advice::see_log(w)),
        true => advise!("if etcd_settings is the cause, {}; {}", Remedy::CorrectOption, where_to_look(w)),
        false => where_to_look(w),
    };
    Reason::Start(match goal::why_it_is_down(w) {
        None => StartReason::Failing { words, remedy },
        Some(why) => StartReason::FailingAfterUpgrade { words, why, remedy },
    })
}

fn where_to_look(w: &World) -> Advice {
    Advice::list([advice::see_log(w).into()].into_iter().chain(fallback::about_awaited_retry(w)))
}

/// What to do while the startup check keeps this unit's server from starting.
fn startup_check_remedy(w: &World) -> Advice {
    match (w.members(), &w.etcd.divergence) {
        (None, _) => advice::about_quorum(w),
        (Some(_), Some(finding)) => divergence_remedy::next_step(w, finding),
        // The running members agree with each other. The action compares them again before it changes anything.
        (Some(_), None) => Remedy::ReplaceData(w.unit.to_string()).into(),
    }
}

/// A server that was started but does not answer. If it has been silent for much longer than it needs to read
/// its database, hooks no longer wait for it.
pub(crate) fn wait(w: &World, says: &str) -> Next {
    let words = w.host.server.lifetime.words.as_ref().map(|words| format!("; last log message: {words}"));
    let told = says.to_owned() + &words.unwrap_or_default();
    if !w.host.server.lifetime.is_overdue() {
        return Next::Wait(Waiting::Start(told));
    }
    let minutes = w.host.server.lifetime.up_s / 60;
    Next::done(StartReason::Silent { minutes, says: told, remedy: where_to_look(w) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, settled, three};
    use crate::world::{ConfigFile, Data, Lifetime, Membership, OwnServer};

    const SEE: &str = "see juju exec --unit etcd/0 -- journalctl -u snap.etcd.etcd -n 50";

    /// A member with its data that is down.
    fn down(service: Service) -> World {
        let mut w = settled(0, &three());
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service = service;
        w
    }

    fn ended(times: u32) -> World {
        let mut w = down(Service::Failing("panic: no space".into()));
        w.host.server.lifetime = Lifetime { restarts: times, is_retried: true, ..Lifetime::default() };
        w
    }

    #[test]
    fn automatic_restarts_are_waited_for_only_once() {
        let told = format!("blocked etcd does not start: panic: no space; {SEE}");
        let Next::Wait(waiting) = next(&ended(3)) else { panic!("{:?}", next(&ended(3))) };
        assert_eq!(waiting.reason().status().to_string(), told);
        let mut w = ended(300);
        assert_eq!(next(&w), Next::Done(waiting.reason()), "no hook waits for it again");
        // Its configuration may have been the cause.
        w.attempts.done.insert(StepKind::WriteConfig);
        assert_eq!(next(&w), Next::Do(Step::StartService));
        w.attempts.done.insert(StepKind::StartService);
        assert_eq!(done(next(&w)).to_string(), told);
        let mut w = ended(300);
        (w.host.disk.data, w.etcd.membership) = (Data::Empty, Membership::NobodyToAsk);
        (w.peers.cluster.cluster, w.peers.cluster.token) = (None, Some("t".into()));
        w.peers.units.clear();
        if let Next::Do(Step::WriteConfig { settings, version, .. }) = next(&w) {
            w.host.server.config = Some(ConfigFile::new(settings.render(&version)));
        }
        assert_eq!(done(next(&w)).to_string(), told, "on its first start too");
    }

    #[test]
    fn a_server_given_up_by_systemd_is_started_again_until_that_fails() {
        for service in [Service::Stopped, Service::Failing("panic: no space".into())] {
            let mut w = down(service.clone());
            assert_eq!(next(&w), Next::Do(Step::StartService));
            w.attempts.done.insert(StepKind::StartService);
            assert_eq!(next(&w), Next::Do(Step::StartService));
            w.attempts.failed.insert(StepKind::StartService, "its mount failed".into());
            let why = if service == Service::Stopped { "its mount failed" } else { "panic: no space" };
            assert_eq!(done(next(&w)).to_string(), format!("blocked etcd does not start: {why}; {SEE}"));
        }
        let mut w = down(Service::Stopped);
        w.attempts.failed.insert(StepKind::StartService, "snapd is changing the etcd snap".into());
        w.attempts.refused.insert(StepKind::StartService);
        assert_eq!(failed_start(&w), None, "it was never asked to start");
    }

    #[test]
    fn a_silent_server_gets_time_in_proportion_to_its_database() {
        let mut w = down(Service::Running);
        w.etcd.own_server = OwnServer::Silent("connection refused".into());
        w.host.server.lifetime =
            Lifetime { up_s: 100, reading_s: 180, is_retried: true, ..Lifetime::default() };
        assert_eq!(done(next(&w)).to_string(), "waiting Waiting for etcd to start: connection refused");
        assert!(matches!(next(&w), Next::Wait(Waiting::Start(_))));
        w.host.server.lifetime.up_s = 240;
        w.host.server.lifetime.words = Some("waiting for a lock".into());
        let told = "etcd was started 4 min ago and does not answer: connection refused; last log message: waiting for a lock";
        let Next::Done(reason) = next(&w) else { panic!("no hook waits for it") };
        assert_eq!(reason.status().to_string(), format!("blocked {told}; {SEE}"));
    }

    #[test]
    fn only_frequent_recent_exits_count_as_a_crash_loop() {
        let ends = |restarts, up_s| Lifetime { restarts, up_s, is_retried: true, ..Lifetime::default() };
        assert!(ends(3, 5).is_short() && !ends(2, 5).is_short() && !ends(30, 3600).is_short());
        assert!(!Lifetime { is_retried: false, ..ends(3, 0) }.is_short(), "systemd has given up on it");
    }
}
