//! The last working configuration returns if etcd does not serve with a new one; [`Trial`] says when. Invariants:
//!
//! - A server that is slow, or whose peers are down, has rejected nothing and keeps its file. Only the last hook of a
//!   departing unit, which cannot see those peers, does not wait for them.
//! - While one unit's refusal stands, every member keeps the file that it has served with.
//! - That file never brings back an address, a member's identity or a trust that has ended.
//!
//! ```text
//! the earlier file serves
//!       │ config-change.json written, then the new file; restart
//!       ▼
//!     Open ──── the server answers ────► the new file serves
//!       │ it exits, or is overdue             ▲
//!       ▼                                     │ other inputs, or the action retry-change: Open again
//!   Rejected ── the earlier file serves; blocked
//!       │ it exits on that too
//!       ▼
//!   Postponed ─ once it answers, the change begins again
//! ```
//!
//! A member that served before a configuration change still serves afterwards. Once one member has rolled a change
//! back, no other member is stopped for that change, unless the first one's machine goes down, or a restore or recovery
//! replaces the cluster, before that hook ends.

use etcd_charm_ports::etcd::{
    EarlierFile, Permission, Settings, Topic, Version, host_of, port_of, read_config, same_at_run_time,
};
use etcd_charm_ports::paths::port_trust::MEMBER;

use super::{addresses, blame, service};
use crate::decide::trust::certificates;
use crate::decide::{Next, advice};
use crate::reason::{OptionReason, Reason};
use crate::relations::port_trust::{Anchor, generation};
use crate::relations::refusal::Refusal;
use crate::remedy::{Advice, Remedy, advise};
use crate::state::config_change::{ConfigChange, Outcome};
use crate::state::recovery::Recovery;
use crate::step::{Step, StepKind};
use crate::world::changes::{Refused, config_refused_elsewhere, usable_file};
use crate::world::trial::{Start, Trial, Tried, Verdict};
use crate::world::{Service, World};

const STALLED: &str = "it ran, but did not serve in time";

fn verdict(w: &World) -> Verdict {
    Trial::of(w, Tried::Configuration).verdict()
}

/// Whether other work has this server in hand. The record of a finished recovery stays until the server answers.
fn is_busy(w: &World) -> bool {
    w.host.member.recovery.as_ref().is_some_and(Recovery::is_half_done)
        || w.host.member.restore.is_some()
        || w.host.software.pending_upgrade.is_some()
}

/// Ends a change that is over, and reopens one whose inputs have changed.
pub(crate) fn end_or_reopen_change(w: &World) -> Option<Next> {
    let change = w.host.server.change.as_ref()?;
    let step = match &change.outcome {
        Outcome::Open => end(w, change)?,
        Outcome::Postponed { .. } if w.own_status().is_some() => Step::EndChange { cancels_restart: false },
        // An address that Juju has failed to report has not changed.
        Outcome::Rejected { .. } if w.addresses.peer.is_none() || w.addresses.client.is_none() => {
            return None;
        }
        Outcome::Rejected { inputs, .. } | Outcome::Postponed { inputs } => {
            blame::inputs(w).filter(|now| now != inputs)?;
            Step::JudgeChange(Box::new(change.with(Outcome::Open)))
        }
    };
    Next::unless_failed(w, step)
}

/// A server that was started since has read the new file. The earlier server needs none if the change was taken back.
fn end(w: &World, change: &ConfigChange) -> Option<Step> {
    if verdict(w) != Verdict::Accept {
        return None;
    }
    if w.host.server.lifetime.started_us != change.started_us {
        return Some(Step::EndChange { cancels_restart: false });
    }
    let is_taken_back = same_at_run_time(w.host.config_text()?, &change.earlier);
    is_taken_back.then_some(Step::EndChange { cancels_restart: change.is_only_cause })
}

/// Gives up the change if the server fails its trial on the file that the options ask for, and nothing else explains it.
pub(super) fn reject(w: &World) -> Option<Next> {
    let server = &w.host.server;
    let change = server.change.as_ref().filter(|change| change.outcome == Outcome::Open)?;
    if verdict(w) != Verdict::Reject {
        return None;
    }
    let words = &match (&server.service, &server.lifetime.words) {
        (Service::Failing(_), _) if change.was_failing => return None,
        (Service::Failing(words), _) => words.clone(),
        (_, Some(words)) => format!("{STALLED}: {words}"),
        (_, None) => STALLED.to_owned(),
    };
    let new = usable_file(w).filter(|new| !same_at_run_time(new, &change.earlier))?;
    let has_other_cause = server.damage.is_some()
        || server.is_removed
        || server.lifetime.is_sandbox_refused
        || w.host.fails_startup_check()
        || is_busy(w);
    // systemd's count of exits is still that of the file before.
    let is_untried = w.attempts.done(StepKind::WriteConfig)
        && !w.attempts.done(StepKind::StartService)
        && w.attempts.failed(StepKind::RestartService).is_none();
    if has_other_cause || is_untried || config_refused_elsewhere(w).is_some() {
        return None;
    }
    let what = blame::suspects(w.options.as_ref().ok()?, &change.earlier, new, words);
    let outcome = Outcome::Rejected { inputs: blame::inputs(w)?, refusal: Refusal::new(&what, words) };
    Next::unless_failed(w, Step::JudgeChange(Box::new(change.with(outcome))))
}

/// For a server that does not have the file of these settings: puts it back at once if the server exits on another.
pub(super) fn roll_back(w: &World, settings: &Settings, version: &Version) -> Option<Next> {
    own_refusal(w)
        .filter(|_| settings.earlier.is_some() && matches!(w.host.server.service, Service::Failing(_)))?;
    Next::unless_failed(
        w,
        Step::RollBackConfig { settings: Box::new(settings.clone()), version: version.clone() },
    )
}

/// For a server that runs, but has never served with its file. It gets another one as soon as there is one: the earlier
/// file, or that of corrected options.
pub(crate) fn when_stalled(w: &World) -> Option<Next> {
    let server = &w.host.server;
    let is_unproven = match &server.change {
        Some(change) => change.started_us != server.lifetime.started_us,
        None => !w.own_record().was_member(),
    };
    // Such a server may well serve, and only this unit cannot ask it.
    let is_shut_out = w.etcd.permission != Permission::Granted
        || certificates::expired(w).or_else(|| addresses::awaited_certificate(w)).is_some();
    let is_overdue = Trial::of(w, Tried::Configuration).start == Start::Overdue;
    // The others could not send to the server until a moment ago, so its silence says nothing about its file.
    let has_just_moved = w.attempts.done(StepKind::MovePeerUrl);
    if !is_overdue || !is_unproven || is_shut_out || has_just_moved || is_busy(w) || w.is_outdated() {
        return None;
    }
    let (settings, version) = service::own_settings(w)?;
    let is_wanted = same_at_run_time(usable_file(w)?, &settings.render(&version));
    if is_wanted || (w.event.is_leaving() && settings.earlier.is_none()) {
        return reject(w);
    }
    Next::unless_failed(w, Step::RollBackConfig { settings: Box::new(settings), version })
}

/// For a departing unit whose member is still needed: it takes back the change under way. A change that began while
/// etcd was failing is never rejected for its exits, so only in that case does the unit apply the current options.
pub(crate) fn before_leaving(w: &World) -> Option<Next> {
    let server = &w.host.server;
    let change = server.change.as_ref()?;
    if !matches!(server.service, Service::Failing(_)) {
        return when_stalled(w);
    }
    if let Some(next) = reject(w) {
        return Some(next);
    }
    let (settings, version) = service::own_settings(w)?;
    let may_replace = settings.earlier.is_some() || change.was_failing;
    if !may_replace || w.host.config_text() == Some(&settings.render(&version)) {
        return None;
    }
    Next::unless_failed(w, Step::RollBackConfig { settings: Box::new(settings), version })
}

/// The file that this member keeps instead of the `wanted` settings, if it has to. It also keeps it when it joins again
/// with no data, as after a restore.
pub(super) fn earlier_file(w: &World, wanted: &Settings) -> Option<EarlierFile> {
    let change = w.host.server.change.as_ref();
    let is_given_up = change.is_some_and(|change| change.outcome != Outcome::Open);
    if !is_given_up && config_refused_elsewhere(w).is_none() {
        return None;
    }
    let present = w.host.whole_config().and(w.host.config_text());
    let text = change.map(|change| change.earlier.as_str()).or(present)?;
    let file = read_config(text).ok()?;
    let peer_port = port_of(wanted.initial_advertise_peer_urls.first()?);
    let has_peer_port = file.listen_peer_urls.iter().any(|url| port_of(url) == peer_port);
    let is_here = |url: &String| {
        let host = host_of(url);
        ["0.0.0.0", "::", "127.0.0.1", "localhost"].contains(&host)
            || w.addresses.all.contains(host)
            || wanted.advertise_client_urls.iter().any(|own| host_of(own) == host)
    };
    let mut outdated = Vec::new();
    if !file.listen_client_urls.iter().chain(&file.advertise_client_urls).all(is_here) {
        outdated.push(Topic::ClientAddresses);
    }
    if !has_peer_port || !file.listen_peer_urls.iter().all(is_here) {
        outdated.push(Topic::PeerAddresses);
    }
    if text.contains(MEMBER) || depends_on_port_trust(w) {
        outdated.push(Topic::Trust);
    }
    Some(EarlierFile { text: text.to_owned(), outdated })
}

/// Whether a file that knows only the server CA would admit somebody who has lost access, or lock this unit out.
fn depends_on_port_trust(w: &World) -> bool {
    let port_trust = &w.host.tls.port_trust;
    !port_trust.record.revoked.is_empty()
        || !Anchor::SERVER_CA.iter().all(|port| port_trust.admits(port))
        || port_trust.member.as_ref().is_some_and(|own| generation(own).is_some())
}

/// The change that this unit's etcd has rejected.
pub(crate) fn own_refusal(w: &World) -> Option<&Refusal> {
    w.host.server.change.as_ref()?.refusal()
}

/// What holds up a new unit that keeps its first file because of another unit's refusal. That file may have the rejected
/// value, and the refusal outlasts a correction of the option while that unit is down.
pub(super) fn about_awaited_retry(w: &World) -> Option<Advice> {
    let Refused { by, .. } = config_refused_elsewhere(w)?;
    if w.own_record().was_member() || service::follows_options(w) {
        return None;
    }
    Some(advise!("changed options wait for {by}: {}", advice::about_obstacle(w, by)))
}

/// The status of a member that does not follow the options because etcd has rejected them, here or on another unit.
pub(crate) fn why_config_stays(w: &World) -> Option<Reason> {
    let own = own_refusal(w).map(|refusal| Refused { by: &w.unit, refusal });
    let Refused { by, refusal } =
        own.or_else(|| config_refused_elsewhere(w).filter(|_| !service::follows_options(w)))?;
    let remedy = advise!("{}, or {}", Remedy::CorrectOption, Remedy::RetryChange(by.clone()));
    Some(
        OptionReason::Rejected {
            what: refusal.what.clone(),
            why: refusal.why.clone(),
            unit: by.clone(),
            remedy,
        }
        .into(),
    )
}

#[cfg(test)]
mod tests;
