//! `recover-quorum`: after a majority of the members is lost for good, builds a new majority from the data of
//! one survivor.
//!
//! Never without the operator's consent, never while a quorum could still answer, and only on the survivor
//! with the most recent data.

mod survey;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use self::survey::Survey;
use super::cluster::current_world;
use super::parameters::Parameters;
use super::report::{Report, Results, tell, why_half_done};
use crate::act::Rebuild;
use crate::decide;
use crate::event::Event;
use crate::juju::{Context, Tools, UnitName};
use crate::observe;
use crate::publish;
use crate::reconcile;
use crate::state::recovery::Recovery;
use crate::world::{Data, Membership, OwnServer, World};

/// How long servers that have just been started may be silent.
const PATIENCE: Duration = Duration::from_secs(12);

pub(super) async fn run(context: &Context, parameters: &Parameters, tools: &Tools) -> Result<Report> {
    let confirmed = parameters.flag("confirm")?;
    let without = without(parameters, &context.unit)?;
    let cut_off = Recovery::read()?;
    if cut_off.is_some() {
        tell(tools, "finishing or undoing an interrupted recovery").await;
        reconcile::run(context, Event::Look("recover-quorum".to_owned()), tools).await?;
    }
    let world = look(context, tools).await?;
    if let Some(why) = why_not_here(&world) {
        bail!("{why}");
    }
    if let Some(refused) = decide::why_refused(&world) {
        bail!("nothing was changed: {refused}");
    }
    match (&world.etcd.membership, cut_off) {
        (Membership::Confirmed(members), Some(recovery))
            if members.len() == 1 && recovery.kept.try_exists().unwrap_or(false) =>
        {
            return Ok(Report::of(done(&world)));
        }
        (Membership::Confirmed(members), _) => bail!(
            "a quorum of the {} answers, so there is nothing to recover; run the health action",
            counted(members.len())
        ),
        (Membership::NobodyToAsk | Membership::Unconfirmed { .. }, _) => {}
    }
    let survey = Survey::ask(&world).await;
    let mut results = survey.results(&without);
    if let Some(failure) = why_not_now(&world, &survey, (confirmed, &without)) {
        // The other survivors may need it to compare their logs with.
        publish::log_end(&world, tools).await?;
        return Ok(Report { results, failure: Some(failure) });
    }
    let kept = rebuild(&world, tools).await;
    if let Ok(kept) = &kept {
        results.extend(done(&world));
        results.insert("kept.path".to_owned(), kept.display().to_string());
    }
    Ok(Report::ended(results, kept.map(drop)))
}

async fn rebuild(world: &World, tools: &Tools) -> Result<PathBuf> {
    let rebuild = Rebuild::prepare(&world.host, tools)?;
    let kept = async {
        let mut recovery = rebuild.begin(decide::next_generation(world)).await?;
        rebuild.serve_alone(&mut recovery, i64::try_from(crate::clock::now_s())? * 1_000_000).await?;
        let kept = recovery.kept.clone();
        rebuild.open(recovery).await.map(|()| kept)
    };
    let kept = kept.await;
    tell_others(&kept, Recovery::read().unwrap_or_default().as_ref(), world, tools).await?;
    kept
}

/// A recovery may have taken effect although the action fails. After a success the run that follows tells the
/// others. If it found that in the databag already, it would remove the mark on disk, although Juju may still
/// discard what the action has written.
async fn tell_others(
    kept: &Result<PathBuf>,
    mark: Option<&Recovery>,
    world: &World,
    tools: &Tools,
) -> Result<()> {
    match (kept, mark) {
        (Err(_), Some(mark)) if !mark.is_half_done() => {
            publish::generation(world, &mark.generation, tools).await
        }
        _ => Ok(()),
    }
}

/// Retries for a while until this unit's server answers: servers that have all just been started need some
/// seconds to elect a raft leader, and that is not a lost quorum.
async fn look(context: &Context, tools: &Tools) -> Result<World> {
    let facts = observe::facts(context, Event::Action("recover-quorum".to_owned()), tools).await?;
    let deadline = Instant::now() + PATIENCE;
    loop {
        let world = current_world(&facts, tools).await?;
        if !matches!(world.etcd.own_server, OwnServer::Silent(_)) || Instant::now() > deadline {
            return Ok(world);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Why this unit cannot be the survivor, at least for now.
fn why_not_here(world: &World) -> Option<String> {
    let is_recovered = world.host.recovery.as_ref().is_some_and(|recovery| !recovery.is_half_done());
    if is_recovered && world.members().is_some() {
        return Some(
            "the interrupted recovery is finished, and this unit serves again: remove the lost units (juju remove-unit --force) and add new ones"
                .to_owned(),
        );
    }
    if let Some(why) = why_half_done(&world.host) {
        return Some(why);
    }
    match &world.host.data {
        Data::Empty => Some("this unit has no data to recover from; run the action on a unit that has data".to_owned()),
        Data::Partial(missing) => Some(format!(
            "this unit's data directory is damaged, {missing} is missing; run the action on another unit, or restore a snapshot"
        )),
        Data::Unreadable(why) => {
            Some(format!("this unit's data directory cannot be read: {why}; run the action on another unit"))
        }
        Data::Present if world.host.place.log.is_some() => Some(format!(
            "etcd's data on this unit is in {}: stop etcd, move the log to {}/member/wal, remove wal-dir from etcd.conf.yml, and run the action again",
            world.host.place, world.host.place.data
        )),
        Data::Present if has_never_voted(world) => Some(
            "this unit was still joining and may have little of the data; run the action on a unit that had joined"
                .to_owned(),
        ),
        Data::Present => None,
    }
}

fn has_never_voted(world: &World) -> bool {
    let own = world.own_record();
    let is_silent = world.own_status().is_none() && own.member.is_none() && own.address.is_none();
    is_silent || world.own_status().is_some_and(|status| status.learner)
}

/// Why the recovery does not happen in this run.
fn why_not_now(
    world: &World,
    survey: &Survey,
    (confirmed, without): (bool, &BTreeSet<UnitName>),
) -> Option<String> {
    let (present, voters) = (survey.present(&world.member_name()), remembered_voters(world));
    if let Some(rivals) = decide::rivals(world) {
        return Some(format!("nothing was changed: {rivals}"));
    }
    if let Some((unit, generation)) = decide::later_unit(world) {
        return Some(format!(
            "nothing was changed: the quorum has already been recovered on {}: bring {unit} back, and this unit joins it on its own; if it is lost for good, remove it (juju remove-unit {unit} --force), then run this action again",
            generation.unit
        ));
    }
    if present > voters / 2 && voters > 0 {
        return Some(format!(
            "{present} of {} answer, which is a quorum: wait until they have elected a raft leader, then run the health action",
            counted(voters)
        ));
    }
    // A second cluster would cost the first one its members, and with them everything written there since.
    if let Some(unit) = survey.with_quorum() {
        return Some(format!(
            "nothing was changed: {unit} reports a quorum, from which this unit is only cut off: check the network between them; if {unit} is lost for good, remove it (juju remove-unit {unit} --force), then run this action again"
        ));
    }
    why_not_agreed(world, survey, (confirmed, without)).map(|why| format!("nothing was changed: {why}"))
}

/// Why the recovery would, or could, lose data that the operator has not given up.
fn why_not_agreed(
    world: &World,
    survey: &Survey,
    (confirmed, without): (bool, &BTreeSet<UnitName>),
) -> Option<String> {
    if let Some((unit, why)) = survey.unknown(without).next() {
        let told = format!("the log of {unit} cannot be compared: {why}");
        return Some(match *unit == world.unit {
            true => format!("{told}; run the action on another unit, or restore a snapshot"),
            false => format!(
                "{told}; run recover-quorum on {unit} without confirm, so that it reports its log, then here again; to give up data that only {unit} has: confirm=true without={}",
                given_up(without, [unit])
            ),
        });
    }
    if let Some(best) = survey.best(without).filter(|best| **best != world.unit) {
        return Some(format!(
            "{best} has as much data or more; run recover-quorum on {best} instead, or if its data is lost for good, here with confirm=true without={}",
            given_up(without, [best])
        ));
    }
    let (own, silent) = (&world.unit, survey.possible_quorum(remembered_voters(world), without));
    if !silent.is_empty() {
        let named = silent.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
        return Some(format!(
            "{named} do not answer, but may have a quorum without this unit: check their machines and the network; if they are lost for good, with the data that only they have, run the action on {own} again with confirm=true without={}",
            given_up(without, silent)
        ));
    }
    if !confirmed {
        return Some(format!(
            "data that only the lost members have will be gone for good; to rebuild the cluster from {}, run the action on {own} again with confirm=true",
            world.member_name()
        ));
    }
    survey.outdated(without).map(|unit| {
        format!(
            "the server of {unit} does not answer, and its log may have grown since the unit reported it: it has been asked again; run this action again in a minute, or with without={} to give up data that only {unit} has",
            given_up(without, [unit])
        )
    })
}

fn given_up<'a>(without: &'a BTreeSet<UnitName>, more: impl IntoIterator<Item = &'a UnitName>) -> String {
    let all: BTreeSet<&UnitName> = without.iter().chain(more).collect();
    all.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Units whose data the operator gives up.
fn without(parameters: &Parameters, own: &UnitName) -> Result<BTreeSet<UnitName>> {
    let named = parameters.text("without")?.unwrap_or_default();
    let units = named.split([',', ' ']).filter(|name| !name.is_empty()).map(|name| {
        let unit = name.parse::<UnitName>().ok().filter(|unit| own.has_sibling(name) && unit != own);
        unit.with_context(|| {
            format!(
                "without: {name} is not another unit of {}; accepted: units, such as etcd/1,etcd/2",
                own.application()
            )
        })
    });
    units.collect()
}

/// How many voters this unit's server remembers; 0 if it does not answer.
fn remembered_voters(world: &World) -> usize {
    world.etcd.membership.last_known().iter().filter(|member| !member.learner).count()
}

fn counted(members: usize) -> String {
    if members == 1 { "1 member".to_owned() } else { format!("{members} members") }
}

fn done(world: &World) -> Results {
    let next = "remove the lost units (juju remove-unit --force) and add new ones; units that come back rejoin on their own";
    Results::from([("recovered".to_owned(), world.member_name()), ("next".to_owned(), next.to_owned())])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::worlds::{settled, three};
    use crate::etcd::LogEnd;
    use crate::juju::FakeTools;
    use crate::state::recovery::Phase;
    use crate::world::Reading;

    fn recovery(phase: Phase) -> Recovery {
        let generation = "1 etcd/0".parse().unwrap();
        Recovery { phase, kept: "member.before-recovery-1".into(), generation }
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

    /// etcd/0 of a larger cluster. Only etcd/1 is left besides it, with a shorter log.
    fn survivor() -> World {
        let mut w = settled(0, &three()[..2]);
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: vec![] };
        w.host.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
        w.peers.own.insert("log-inquiry".into(), "1".into());
        for peer in w.peers.units.values_mut() {
            (peer.record.log, peer.record.inquiry) = (Some(LogEnd { term: 2, index: 9 }), Some(1));
        }
        w
    }

    async fn refused(w: &World, confirmed: bool, without: &[&str]) -> Option<String> {
        let without = without.iter().map(|unit| unit.parse().unwrap()).collect();
        why_not_now(w, &Survey::ask(w).await, (confirmed, &without))
    }

    #[tokio::test]
    async fn only_the_survivor_with_the_latest_log_is_recovered_and_only_with_consent() {
        let mut w = survivor();
        assert_eq!(refused(&w, true, &[]).await, None);
        assert!(refused(&w, false, &[]).await.unwrap().ends_with("again with confirm=true"));
        let other: UnitName = "etcd/1".parse().unwrap();
        w.peers.units.get_mut(&other).unwrap().record.log = Some(LogEnd { term: 3, index: 1 });
        assert!(refused(&w, true, &[]).await.unwrap().contains("run recover-quorum on etcd/1 instead"));
        assert_eq!(refused(&w, true, &["etcd/1"]).await, None, "its data is given up");
        w.peers.units.get_mut(&other).unwrap().unread = Some("permission denied".into());
        assert!(refused(&w, true, &[]).await.unwrap().contains("the log of etcd/1 cannot be compared"));
        assert_eq!(refused(&w, true, &["etcd/1"]).await, None);
    }

    #[tokio::test]
    async fn no_second_quorum_is_recovered_while_the_unit_of_the_first_exists() {
        let mut w = survivor();
        let other: UnitName = "etcd/1".parse().unwrap();
        w.peers.units.get_mut(&other).unwrap().record.generation = "1 etcd/1 64".parse().ok();
        let told = refused(&w, true, &["etcd/1"]).await.unwrap();
        assert!(told.contains("already been recovered on etcd/1: bring etcd/1 back"), "{told}");
        w.peers.expected.as_mut().unwrap().remove(&other);
        assert_eq!(refused(&w, true, &[]).await, None);
    }

    #[test]
    fn a_recovery_that_was_just_finished_does_not_count_as_unfinished() {
        let mut w = settled(0, &three()[..1]);
        assert_eq!(why_not_here(&w), None);
        w.host.recovery = Some(recovery(Phase::Recovered));
        let told = why_not_here(&w).unwrap();
        assert!(told.starts_with("the interrupted recovery is finished"), "{told}");
        w.etcd.membership = Membership::NobodyToAsk;
        let told = why_not_here(&w).unwrap();
        assert!(told.starts_with("a recovery has not finished"), "{told}");
    }

    /// From here, lost machines and a broken network look the same.
    #[tokio::test]
    async fn a_unit_that_may_only_be_cut_off_makes_no_second_cluster() {
        let mut w = settled(0, &three());
        w.host.log_end = Reading::Known(LogEnd { term: 2, index: 10 });
        w.etcd.membership = Membership::Unconfirmed { cause: "no quorum".into(), last_known: three() };
        for peer in w.peers.units.values_mut() {
            let record = &mut peer.record;
            (peer.ingress, record.address, record.client_url, record.peer_url) = (None, None, None, None);
        }
        let lost: BTreeSet<UnitName> = ["etcd/1", "etcd/2"].map(|unit| unit.parse().unwrap()).into();
        let survey = Survey::ask(&w).await;
        let told = why_not_now(&w, &survey, (true, &BTreeSet::new())).unwrap();
        assert!(told.contains("etcd/1 and etcd/2 do not answer, but may have a quorum"), "{told}");
        assert!(told.ends_with("run the action on etcd/0 again with confirm=true without=etcd/1,etcd/2"));
        assert_eq!(why_not_now(&w, &survey, (true, &lost)), None, "the operator says that they are lost");
        w.peers.units.get_mut(&"etcd/1".parse().unwrap()).unwrap().record.sees_quorum = true;
        let told = why_not_now(&w, &Survey::ask(&w).await, (true, &lost)).unwrap();
        assert!(told.starts_with("nothing was changed: etcd/1 reports a quorum"), "{told}");
    }
}
