//! The action `recover-quorum`: [`recovery_plan`] decides, and the stages do to the model what the action does.

use std::collections::BTreeSet;
use std::path::PathBuf;

use etcd_charm_ports::etcd::{replaced_by_start_alone, start_alone};

use super::deed::{Agreed, Deed, Recover};
use super::excuses::Excuse;
use super::following::Answer;
use super::model::{Model, name};
use super::observing::heard;
use super::raft::Machine;
use crate::decide::disasters::recovery_plan::{self, Consent};
use crate::decide::reports::publication::{Publication, own_inquiry};
use crate::relations::cluster::{INQUIRY, LOG};
use crate::state::recovery::{Phase, Recovery};
use crate::world::World;

impl Model {
    /// Returns the next stage, or `None` if the action fails here.
    pub fn recover(&mut self, number: Machine, stage: Recover) -> Option<Deed> {
        Some(Deed::Recover(match stage {
            Recover::Plan(consent) => Recover::Stop(self.begin_to_recover(number, consent)?),
            Recover::Stop(agreed) => {
                self.servers.disable(number);
                Recover::Keep(agreed)
            }
            Recover::Keep(agreed) => {
                let kept = self.units.get(&number)?.host.member.recovery.as_ref()?.kept.clone();
                self.servers.keep(number, &kept, true);
                self.reach(number, Phase::Alone);
                Recover::ServeAlone(agreed)
            }
            Recover::ServeAlone(agreed) => {
                self.serve_alone(number, agreed.plan.premises.revision).ok()?;
                Recover::Open(agreed)
            }
            Recover::Open(agreed) => {
                let w = self.look(number)?;
                if recovery_plan::why_not_open(&w, &agreed.heard, &heard(self, &w)).is_some() {
                    self.undo_recovery(number);
                    return None;
                }
                self.open(number, |model, other| {
                    agreed.without.contains(&name(other))
                        || model.units.get(&other).is_none_or(|it| !it.is_up())
                });
                self.answer = Some(Answer { unit: number, advice: recovery_plan::afterwards(&w) });
                return Some(Deed::Tell);
            }
        }))
    }

    fn begin_to_recover(&mut self, number: Machine, consent: Consent) -> Option<Agreed> {
        let w = self.look(number)?;
        let heard = heard(self, &w);
        let plan = match recovery_plan::plan(&w, &heard, &consent) {
            Ok(plan) => plan,
            Err(advice) => {
                self.answer = Some(Answer { unit: number, advice });
                if recovery_plan::why_not(&w).is_none() {
                    self.units.get_mut(&number)?.untold.push(inquiry(&w)?);
                }
                return None;
            }
        };
        let kept = PathBuf::from(format!("{}/member.before-recovery-{}", w.host.disk.place.data, self.now_s));
        self.units.get_mut(&number)?.host.member.recovery =
            Some(Recovery { premises: plan.premises.clone(), ..Recovery::of(&kept, plan.mark.clone()) });
        Some(Agreed { plan, heard, without: consent.without })
    }

    fn reach(&mut self, number: Machine, phase: Phase) {
        if let Some(recovery) =
            self.units.get_mut(&number).and_then(|unit| unit.host.member.recovery.as_mut())
        {
            recovery.phase = phase;
        }
    }

    /// Puts the previous data back if that fails.
    pub fn serve_alone(&mut self, number: Machine, revision: i64) -> Result<(), String> {
        if self.units.get(&number).is_some_and(|unit| unit.is_full) {
            self.undo_recovery(number);
            return Err("no space left on device".into());
        }
        self.set_config(number, |config| start_alone(config).ok());
        self.hurry(number);
        self.servers.start_alone(number, revision);
        Ok(())
    }

    /// What a hook does once the member has served alone.
    pub fn finish_recovery(&mut self, number: Machine, recovery: &Recovery, w: &World) {
        if recovery.is_half_done() && recovery.premises.who_is_back(&heard(self, w).there).is_some() {
            return self.undo_recovery(number);
        }
        // Those whose machines were up from the start are a minority, or were given up.
        self.open(number, |model, other| {
            !recovery.premises.gone.contains(&other) || model.units.get(&other).is_none_or(|it| !it.is_up())
        });
    }

    /// The point of no return. `may_return`: the operator knows that this machine's member may start again.
    fn open(&mut self, number: Machine, may_return: impl Fn(&Model, Machine) -> bool) {
        let others = self.servers.all.iter().filter(|(other, _)| **other != number);
        let lines: BTreeSet<_> = others.clone().filter_map(|(_, it)| Some(it.disk.as_ref()?.line)).collect();
        let down = others.filter(|(other, server)| !server.runs && may_return(self, **other));
        let down: Vec<Machine> = down.map(|(other, _)| *other).collect();
        if !down.is_empty() {
            Excuse::MayReturnAfterRecovery.grant();
        }
        lines.into_iter().for_each(|line| self.clients.excuse(line, down.clone()));
        self.clients.opens(&self.servers, number);
        self.reach(number, Phase::Recovered);
        self.serve_all_again(number);
    }

    fn serve_all_again(&mut self, number: Machine) {
        self.servers.stop(number);
        self.set_config(number, replaced_by_start_alone);
        self.bring_up(number);
    }

    pub fn undo_recovery(&mut self, number: Machine) {
        self.servers.disable(number);
        let mark = self.units.get_mut(&number).and_then(|unit| unit.host.member.recovery.take());
        if let Some(recovery) = mark.filter(|mark| mark.phase != Phase::Copying) {
            self.servers.put_back(number, &recovery.kept);
        }
        self.serve_all_again(number);
    }
}

/// A refused action says where this unit's log ends, and asks the others for theirs.
fn inquiry(w: &World) -> Option<Publication> {
    let told = [(LOG, w.host.member.log_end.known()?.to_string()), (INQUIRY, own_inquiry(w).to_string())];
    let changes = told.map(|(key, value)| (key.to_owned(), Some(value))).into();
    Some(Publication { unit: vec![(w.peers.relation.clone()?, changes)], ..Publication::default() })
}
