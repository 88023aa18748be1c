//! `recover-quorum`: after a majority of the members is lost for good, builds a new majority from the data of
//! one survivor.
//! [`recovery_plan`] decides.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_rules::decide::disasters::recovery_plan::{self, Consent, Plan};
use etcd_charm_rules::decide::disasters::survey::{Log, Survey};
use etcd_charm_rules::options::typed;
use etcd_charm_rules::state::recovery::Recovery;
use etcd_charm_rules::world::{Heard, OwnServer, World};
use serde::{Deserialize, Serialize};

use super::call::{Call, Seen};
use super::cluster::current_world;
use super::report::{Report, Results};
use crate::act::Rebuild;
use crate::observe::{self, Facts};
use crate::publish;

/// How long servers that have just been started may be silent.
const PATIENCE: Duration = Duration::from_secs(12);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    confirm: bool,
    without: String,
}

pub(super) async fn run(call: Call<'_>, mut seen: Seen, parameters: &Parameters) -> Result<Report> {
    let tools = call.tools;
    let consent = Consent {
        is_confirmed: parameters.confirm,
        without: without(&parameters.without, &seen.world.unit)?,
    };
    let cut_off = Recovery::read()?;
    if cut_off.is_some() {
        tools.progress("finishing or rolling back an interrupted recovery").await;
        call.reconcile().await?;
        seen = call.look_again().await?;
    }
    let Seen { facts, world, .. } = once_answering(seen, tools).await?;
    let world = observe::with_contacts(world).await;
    let is_alone =
        world.members().is_some_and(|members| members.len() == 1) && world.host.half_done().is_none();
    if is_alone && cut_off.is_some_and(|recovery| recovery.kept.try_exists().unwrap_or(false)) {
        return Ok(Report::of(done(&world)));
    }
    if let Some(why) = recovery_plan::why_not(&world) {
        bail!(why);
    }
    let heard = observe::heard(&world).await;
    let mut results = surveyed(&world, &heard, &consent.without);
    let plan = match recovery_plan::plan(&world, &heard, &consent) {
        Ok(plan) => plan,
        Err(why) => {
            // The other survivors may need it to compare their logs with.
            publish::log_end(&world, tools).await?;
            return Ok(Report { results, failure: Some(why.to_string()) });
        }
    };
    let revision = plan.premises.revision;
    let kept = rebuild(&world, &heard, plan, &facts, tools).await;
    tell_others(&kept, Recovery::read().unwrap_or_default().as_ref(), &world, tools).await?;
    if let Ok(kept) = &kept {
        results.extend(done(&world));
        results.insert("kept.path".to_owned(), kept.display().to_string());
        results.insert("revision".to_owned(), revision.to_string());
    }
    Ok(Report::ended(results, kept.map(drop)))
}

/// Returns where the previous data is kept.
async fn rebuild(world: &World, heard: &Heard, plan: Plan, facts: &Facts, tools: &Tools) -> Result<PathBuf> {
    let rebuild = Rebuild::prepare(&world.host, tools)?;
    let mut recovery = rebuild.begin(plan.mark, plan.premises.clone()).await?;
    rebuild.serve_alone(&mut recovery, plan.premises.revision).await?;
    tools.progress("checking the other members again").await;
    let why_not = match current_world(facts, tools).await {
        Ok(now) => {
            recovery_plan::why_not_open(&now, heard, &observe::heard(&now).await).map(|why| anyhow!(why))
        }
        Err(error) => Some(error),
    };
    if let Some(why) = why_not {
        let failed = || format!("{why:#}; cannot roll back to the previous data; the next hook will retry");
        rebuild.put_back(&mut recovery).await.with_context(failed)?;
        return Err(why.context("rolled back to the previous data"));
    }
    let kept = recovery.kept.clone();
    rebuild.open(recovery).await?;
    Ok(kept)
}

/// A recovery may have taken effect although the action fails. After a success the run that follows tells the
/// others. If it found that in the databag already, it would remove the mark on disk, although Juju may still
/// discard what the action has written.
async fn tell_others(
    kept: &Result<PathBuf>,
    record: Option<&Recovery>,
    world: &World,
    tools: &Tools,
) -> Result<()> {
    match (kept, record) {
        (Err(_), Some(record)) if !record.is_half_done() => publish::mark(world, &record.mark, tools).await,
        _ => Ok(()),
    }
}

/// Retries for a while until this unit's server answers: servers that have all just been started need some
/// seconds to elect a raft leader, and that is not a lost quorum.
async fn once_answering(mut seen: Seen, tools: &Tools) -> Result<Seen> {
    let deadline = Instant::now() + PATIENCE;
    while matches!(seen.world.etcd.own_server, OwnServer::Silent(_)) && Instant::now() <= deadline {
        tokio::time::sleep(Duration::from_millis(500)).await;
        seen = Seen::of(seen.facts, tools).await?;
    }
    Ok(seen)
}

/// Units whose data the operator gives up.
fn without(named: &str, own: &UnitName) -> Result<BTreeSet<UnitName>> {
    let units = typed::items(named).map(|name| {
        // `juju status` marks the leader with an asterisk.
        let name = name.trim_end_matches('*');
        let unit = name.parse::<UnitName>().ok().filter(|unit| own.has_sibling(name) && unit != own);
        unit.with_context(|| {
            format!(
                "without: {name} is not another unit of {}; accepted: unit names, such as etcd/1,etcd/2",
                own.application()
            )
        })
    });
    units.collect()
}

/// Each member's answer, where each survivor's log ends, and which one is the best.
fn surveyed(world: &World, heard: &Heard, without: &BTreeSet<UnitName>) -> Results {
    let mut results = Results::new();
    let mut put = |member: &str, key: &str, value: String| {
        results.insert(format!("members.{member}.{key}"), value);
    };
    let silent = || "unknown: its etcd is waiting for a quorum and is not responding".to_owned();
    let own = (world.member_name(), world.own_status().cloned().ok_or_else(silent));
    for (name, answer) in heard.answers.clone().into_iter().chain([own]) {
        match answer {
            Ok(status) => {
                put(&name, "raft-term", status.raft_term.to_string());
                put(&name, "raft-index", status.raft_index.to_string());
                put(&name, "revision", status.revision.to_string());
                put(&name, "db-size-bytes", status.db_size_bytes.to_string());
                put(&name, "learner", status.learner.to_string());
            }
            Err(why) => put(&name, "raft-index", why),
        }
    }
    let survey = Survey::of(world, heard);
    for (unit, log) in &survey.logs {
        let name = unit.member_name();
        match log {
            Log::EndsAt(end) | Log::EndedAt(end) => {
                put(&name, "log-term", end.term.to_string());
                put(&name, "log-index", end.index.to_string());
            }
            Log::Unknown(why) => put(&name, "log-index", format!("unknown: {why}")),
            Log::Unusable => {
                put(&name, "log-index", "unknown: its data is damaged, diverged or lost".to_owned())
            }
            Log::InUse => put(&name, "log-index", "unknown: it reports a quorum".to_owned()),
            Log::Silent => put(&name, "log-index", "unknown: its machine is unreachable".to_owned()),
        }
    }
    results.extend(survey.best(without).map(|best| ("best".to_owned(), best.member_name())));
    results.extend(survey.best(without).map(|best| ("best-unit".to_owned(), best.to_string())));
    results
}

fn done(world: &World) -> Results {
    let next = recovery_plan::afterwards(world).to_string();
    Results::from([("recovered".to_owned(), world.member_name()), ("next".to_owned(), next)])
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::state::recovery::Phase;

    use super::*;

    fn recovery(phase: Phase) -> Recovery {
        let mark = "1 etcd/0".parse().unwrap();
        Recovery { phase, ..Recovery::of("member.before-recovery-1".as_ref(), mark) }
    }

    /// The run that ends a successful action would mistake its own write for something that Juju has stored.
    #[tokio::test]
    async fn an_action_that_succeeds_leaves_it_to_the_next_run_to_tell_the_others() {
        let w = settled(0, &three()[..1]);
        let fake = FakeTools::new().tool("relation-set", "cat >/dev/null");
        let failed = || Err::<PathBuf, _>(anyhow::anyhow!("it is not healthy yet"));
        let cases = [
            (Ok("kept".into()), Some(recovery(Phase::Recovered)), 0),
            (failed(), Some(recovery(Phase::Alone)), 0),
            (failed(), None, 0),
            (failed(), Some(recovery(Phase::Recovered)), 1),
        ];
        for (kept, mark, calls) in cases {
            tell_others(&kept, mark.as_ref(), &w, &fake.tools()).await.unwrap();
            assert_eq!(fake.calls().len(), calls, "{kept:?} {mark:?}");
        }
    }

    #[test]
    fn units_can_be_pasted_from_the_status() {
        let read = |named: &str| without(named, &"etcd/0".parse().unwrap()).unwrap();
        assert_eq!(read("etcd/1*\netcd/2"), read("etcd/1,etcd/2"));
    }
}
