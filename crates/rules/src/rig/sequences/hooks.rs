//! Hooks as the charm runs them: one decision after the other, each in the world as it is at that moment.
//! What Juju says is read once, when the hook begins.

use std::time::Duration;

use super::acting::perform;
use super::bugs::Bug;
use super::model::{Life, Model, Run};
use super::observing::{peers, world};
use super::raft::Machine;
use crate::decide::reports::publication::publication;
use crate::decide::reports::status::alarm_first;
use crate::decide::{Next, next, why_hook_fails};
use crate::event::Event;
use crate::hook_loop::{Directive, HookLoop};
use crate::reason::Reason;
use crate::world::{Attempts, World};

/// A decision takes at least a second here, so no hook needs more than this for its steps and its waits.
const DECISIONS_MAX: usize = 160;

/// What a hook does after one decision: it continues, waits or is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    Goes,
    Waits,
    Over,
}

impl Model {
    pub fn begin(&self, number: Machine, is_of_action: bool) -> Option<Run> {
        let unit = self.units.get(&number).filter(|unit| unit.is_up() && !unit.is_held)?;
        Some(Run {
            event: match unit.life {
                Life::Stays => Event::Look("config-changed".into()),
                _ if is_of_action => Event::Leaving("action".into()),
                Life::Departs => Event::Leaving("cluster-relation-departed".into()),
                Life::Stops => Event::Leaving("stop".into()),
            },
            leadership: self.leadership(number),
            peers: peers(self, unit),
            heartbeat_ms: self.heartbeat_ms,
            quota: self.quota,
            peer_port: self.peer_port,
            binds_to_all: self.binds_to_all,
            address: unit.address.clone(),
            attempts: Attempts::default(),
            begun_s: self.now_s,
            is_of_action,
            hook: HookLoop::default(),
            decisions: 0,
        })
    }

    /// Makes one decision and performs its step: in the hook or action in progress on this unit, or else in a
    /// new hook.
    pub fn advance(&mut self, number: Machine) -> Pace {
        let pace = self.decide(number);
        self.retry_starts();
        self.clients.watch(&self.servers);
        self.watch_pauses();
        self.watch_restore_status();
        pace
    }

    fn decide(&mut self, number: Machine) -> Pace {
        let under_way = self.units.get(&number).and_then(|unit| unit.run.clone());
        if under_way.is_none()
            && let Some(pace) = self.go_on(number)
        {
            return pace;
        }
        let Some(mut run) = under_way.or_else(|| self.begin(number, false)) else { return Pace::Over };
        self.now_s += 1;
        if let Some(Bug::InLoop(bug)) = self.bug {
            bug.corrupt(&mut run.hook);
        }
        let age = self.age_of(&run);
        run.attempts = run.hook.begin_observation(age).clone();
        let w = world(self, number, &run);
        let decided = next(&w);
        self.is_divergence_reported |=
            self.servers.all.get(&number).is_some_and(|server| server.failed_check);
        if !matches!(decided, Next::Do(_)) && w.members().is_some() {
            self.left_lock.take_if(|holder| *holder == number);
        }
        let directive =
            run.hook.follow(decided, &w, age).unwrap_or_else(|error| panic!("{}: {error}", w.unit));
        let pace = self.carry_out(directive, &mut run, &w);
        if let Some(unit) = self.units.get_mut(&number) {
            unit.run = (pace != Pace::Over).then_some(run);
        }
        pace
    }

    fn age_of(&self, run: &Run) -> Duration {
        Duration::from_secs(self.now_s - run.begun_s)
    }

    fn carry_out(&mut self, directive: Directive, run: &mut Run, w: &World) -> Pace {
        run.decisions += 1;
        if run.decisions > DECISIONS_MAX {
            self.fault.get_or_insert(format!("a hook of {} does not end", w.unit));
            return Pace::Over;
        }
        match directive {
            Directive::Finish(status) => self.end(w, run, status),
            Directive::Observe => Pace::Goes,
            Directive::Sleep(_) => Pace::Waits,
            Directive::ReadLog(step) => {
                run.hook.abandon(&step, "it exits".into());
                Pace::Goes
            }
            Directive::Perform(step) => {
                let outcome = perform(self, w.unit.number(), &step, w);
                let age = self.age_of(run);
                run.hook.record(&step, outcome, age).map_or(Pace::Goes, |_| Pace::Waits)
            }
        }
    }

    /// Runs a whole hook, or the rest of the action in progress, while no other unit does anything.
    pub fn hook(&mut self, number: Machine) {
        loop {
            match self.advance(number) {
                Pace::Over if self.units.get(&number).is_none_or(|unit| unit.deed.is_none()) => return,
                Pace::Over => {}
                Pace::Waits => self.now_s += 20,
                Pace::Goes => {}
            }
        }
    }

    fn end(&mut self, w: &World, run: &Run, status: Reason) -> Pace {
        let status = alarm_first(w, status);
        self.watch_final_status(w, &status);
        self.judge_advice(w, &status.to_string());
        self.watch_lag_status(w, &status);
        let fails = why_hook_fails(w, &status).is_some();
        let number = w.unit.number();
        if let Some(disk) = self.servers.disk(number) {
            self.clients.unnoticed.remove(&disk.line);
        }
        let told = publication(w, &format!("token-{}", self.now_s));
        let Some(unit) = self.units.get_mut(&number) else { return Pace::Over };
        unit.told = Some(status);
        if run.is_of_action {
            unit.untold.push(told);
            return Pace::Over;
        }
        if fails || !self.take(number, vec![told]) {
            return Pace::Over;
        }
        let Some(unit) = self.units.get_mut(&number) else { return Pace::Over };
        // Only a hook that began after its unit was removed counts towards that removal.
        match unit.life {
            Life::Departs if w.event.is_leaving() => unit.life = Life::Stops,
            Life::Stops if w.event.is_leaving() => self.forget(number),
            Life::Stays | Life::Departs | Life::Stops => {}
        }
        Pace::Over
    }
}
