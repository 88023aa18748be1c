//! `health`: what is wrong and what to do, then how every member answers when asked directly.

mod clients;
mod details;
mod members;
mod observation;
mod performance;
mod section;
mod unit_status;

use anyhow::Result;
use etcd_charm_ports::juju::Tools;
use etcd_charm_rules::decide::disasters::manual_restore;
use etcd_charm_rules::decide::reports::diagnosis::Diagnosis;
use etcd_charm_rules::world::{Health, Membership};

pub(super) use self::unit_status::UnitStatus;
use super::call::{Call, Observed};
use super::report::{Report, Results};
use super::{alarms, cluster};
use crate::observe::Local;

/// While Juju does not answer, the action reports what this machine alone can tell.
pub(super) async fn run(call: Call<'_>, observed: Observed) -> Result<Report> {
    let (look, seen) = observation::look(observed, call.tools).await?;
    let (world, answers, measured) = tokio::join!(
        async { anyhow::Ok(seen?.with_contacts().await) },
        members::ask(&look),
        performance::measure(&look, &call.context.unit),
    );
    let known_world = world.as_ref().ok();
    let restored_by_hand = known_world.and_then(manual_restore::status).map(|reason| reason.to_string());
    let verdict = restored_by_hand.or_else(|| why_unhealthy(&look));

    let clients = match known_world {
        Some(world) => clients::look(world).await,
        None => clients::Clients::default(),
    };

    let mut section =
        clients.section.join(measured).join(known_world.map(details::of_world).unwrap_or_default());
    section.results.insert("access.by-role".to_owned(), details::by_role(known_world));
    if !matches!(look.etcd.membership, Membership::NobodyToAsk) {
        section = section.join(details::of_machine(&look, &call.context.unit).await);
        section.results.extend(cluster_results(&answers, &look, verdict.is_none()));
    }

    let mut status = UnitStatus::read(call, verdict.is_none()).await;
    let diagnosis = match &world {
        Ok(world) => Diagnosis::of(world, status.reported()),
        Err(error) => without_juju(verdict.as_deref(), error),
    };
    let mut problems = Vec::from_iter(diagnosis.problems.iter().map(ToString::to_string));
    if problems.is_empty() {
        problems.extend(verdict.clone());
    }
    problems.splice(..0, clients.exhaustion);
    let mut warnings = section.warnings_after(&diagnosis.warnings);
    warnings.extend_from_slice(status.failed_work());
    let opening = opening(&problems, &warnings, &status);
    // Juju sorts the results by name, and shows the log before them.
    for line in opening.iter().chain(&members::table(&answers, &look, known_world)) {
        call.tools.progress(line).await;
    }

    let mut results = section.results;
    // This key sorts last, so the verdict is still on the screen after all results.
    results.insert("what-was-found".to_owned(), opening.join("\n"));
    let failure = verdict.map(|_| problems.join("; "));
    if let Some(why) = &failure {
        results.extend(status.news(&diagnosis).map(|text| ("diagnosis".to_owned(), text)));
        if !diagnosis.is_planned {
            status.block(&diagnosis, why, call.tools).await;
        }
    }
    results.extend(status.results(known_world));
    Ok(Report { results, failure })
}

/// The output if etcd cannot be checked at all. A summary in `juju status` refers to this action in any state.
pub(super) async fn status_only(tools: &Tools) -> Results {
    let status = UnitStatus::stored(tools).await;
    if let Some(reported) = status.reported() {
        tools.progress(&format!("problem: {}", reported.message)).await;
    }
    status.results(None)
}

fn without_juju(verdict: Option<&str>, error: &anyhow::Error) -> Diagnosis {
    let partial =
        format!("cannot query Juju, so this diagnosis is incomplete: {error:#}; see juju debug-log");
    let problems = verdict.into_iter().chain([partial.as_str()]).map(Into::into).collect();
    Diagnosis { problems, ..Diagnosis::default() }
}

fn opening(problems: &[String], warnings: &[String], status: &UnitStatus) -> Vec<String> {
    let mut lines = Vec::from_iter(problems.iter().map(|problem| format!("problem: {problem}")));
    lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
    if lines.is_empty() {
        lines.push("the cluster is healthy".to_owned());
    }
    if problems.is_empty() && status.reported().is_some() {
        lines.push(
            "the problem in this unit's status was not found; the next hook will update the status"
                .to_owned(),
        );
    }
    lines
}

fn cluster_results(answers: &[members::Answer<'_>], look: &Local, is_healthy: bool) -> Results {
    let mut results = Results::from_iter(answers.iter().flat_map(members::Answer::results));
    let mut lines = Vec::from_iter(answers.iter().map(members::Answer::old_form));
    lines.push(if is_healthy { "cluster is healthy" } else { "cluster is unhealthy" }.to_owned());
    results.insert("output".to_owned(), lines.join("\n"));
    results.insert("alarms".to_owned(), alarms::told(&look.etcd.alarms));
    results
}

/// Why the action fails. The operator reads this only if the rules have no diagnosis.
fn why_unhealthy(look: &Local) -> Option<String> {
    let etcd = &look.etcd;
    // A joining member answers so few requests that the cluster seems to have no quorum.
    if let Some(why) = cluster::why_silent(&etcd.own_server) {
        return Some(why);
    }
    let members = match &etcd.membership {
        Membership::Confirmed(members) => members,
        Membership::Unconfirmed { cause, .. } => {
            return Some(format!(
                "the cluster has no quorum: {cause}; bring the missing members back online"
            ));
        }
        Membership::NobodyToAsk => {
            return Some(
                "etcd on this unit responded without identifying a member; run the action again".to_owned(),
            );
        }
    };
    if etcd.divergence.is_some() {
        return Some(
            "the members' data has diverged; run the checkup action to find out what to do".to_owned(),
        );
    }
    if let Some(sick) = members.iter().find(|member| etcd.health.get(&member.id) != Some(&Health::Healthy)) {
        return Some(format!("{} is unhealthy; check its machine", cluster::name(sick)));
    }
    if !etcd.has_no_alarms() {
        let alarms = alarms::told(&etcd.alarms);
        return Some(format!(
            "alarms: {alarms}; for NOSPACE, run the maintain action, and otherwise checkup"
        ));
    }
    look.host.why_not_stop()
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{member, settled, three};

    use super::*;

    #[test]
    fn a_joining_member_does_not_report_a_lost_quorum() {
        let w = settled(1, &[member(0, false), member(1, true)]);
        let mut look = Local::from(&w);
        look.etcd.membership = Membership::Unconfirmed { cause: String::new(), last_known: vec![] };
        let told = why_unhealthy(&look).unwrap();
        assert_eq!(told, "this unit's member is still joining; run the action on another unit");
        look.etcd = settled(0, &three()).etcd;
        look.etcd.membership = Membership::Unconfirmed { cause: "timed out".into(), last_known: vec![] };
        assert!(why_unhealthy(&look).unwrap().starts_with("the cluster has no quorum: timed out"));
    }
}
