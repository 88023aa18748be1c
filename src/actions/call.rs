//! One run of an action: how it observes the world, and how it does a hook's work.

use anyhow::{Error, Result, anyhow, ensure};
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::decide::data::ownership;
use etcd_charm_rules::event::Event;
use etcd_charm_rules::world::{Host, World};

use super::cluster::observation;
use crate::observe::{self, Facts, Local, Observation, RollCall, Scope};
use crate::reconcile;

#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    /// The name by which the operator called it.
    pub name: &'a str,
    pub context: &'a Context,
    pub tools: &'a Tools,
}

/// The world at one moment, and Juju's facts for looking again.
pub(super) struct Seen {
    pub facts: Facts,
    pub world: World,
    /// The members that were lost at that moment.
    roll_call: RollCall,
}

/// What an action observes, once, at its start.
pub(super) enum Observed {
    /// Juju has answered.
    WithJuju(Box<Seen>),
    /// Juju has not answered, for this reason. That stops only the actions that need the world.
    WithoutJuju { why: Error, local: Box<Result<Local>> },
}

impl Observed {
    /// Observes only this machine and its server.
    pub async fn without_juju(why: Error, scope: Scope) -> Observed {
        Observed::WithoutJuju { why, local: Box::new(observe::local(scope).await) }
    }

    /// The world and Juju's facts, or why Juju has not answered.
    pub fn seen(&self) -> Result<&Seen> {
        match self {
            Observed::WithJuju(seen) => Ok(seen),
            Observed::WithoutJuju { why, .. } => Err(anyhow!("{why:#}")),
        }
    }

    /// The same, for an action that keeps or updates them.
    pub fn into_seen(self) -> Result<Seen> {
        match self {
            Observed::WithJuju(seen) => Ok(*seen),
            Observed::WithoutJuju { why, .. } => Err(why),
        }
    }

    pub fn world(&self) -> Result<&World> {
        Ok(&self.seen()?.world)
    }

    /// This machine.
    pub fn host(&self) -> Result<&Host> {
        match self {
            Observed::WithJuju(seen) => Ok(&seen.world.host),
            Observed::WithoutJuju { local, .. } => Ok(&inspected(local)?.host),
        }
    }

    /// This machine, and etcd as this unit's own server sees it.
    pub async fn local(&self) -> Result<Local> {
        match self {
            Observed::WithJuju(seen) => seen.local().await,
            Observed::WithoutJuju { local, .. } => inspected(local).cloned(),
        }
    }
}

fn inspected(local: &Result<Local>) -> Result<&Local> {
    local.as_ref().map_err(|error| anyhow!("{error:#}"))
}

impl Seen {
    /// This machine, and etcd as this unit's own server sees it. The world has that view only while the server votes in
    /// the agreed cluster. Otherwise it has the other units' view, and may not even have asked this server.
    pub async fn local(&self) -> Result<Local> {
        let world = &self.world;
        if world.own_voter().is_some_and(|own| Some(own.cluster) == world.cluster()) {
            return Ok(self.cluster_view());
        }
        observe::local(Scope::Members).await
    }

    /// This machine, and etcd as the world has it.
    pub fn cluster_view(&self) -> Local {
        Local { roll_call: self.roll_call.clone(), ..Local::from(&self.world) }
    }

    /// The world with the members' ports and links. Call this before any change, sleep or lock.
    pub async fn with_contacts(&self) -> World {
        Box::pin(observe::with_contacts_after(self.world.clone(), &self.roll_call)).await
    }

    pub async fn of(facts: Facts, tools: &Tools) -> Result<Seen> {
        Seen::within(Scope::Everything, facts, tools).await
    }

    async fn within(scope: Scope, facts: Facts, tools: &Tools) -> Result<Seen> {
        let Observation { world, roll_call } = observation(&facts, scope, tools).await?;
        Ok(Seen { facts, world, roll_call })
    }
}

impl Call<'_> {
    pub async fn facts(self) -> Result<Facts> {
        observe::facts(self.context, Event::Action(self.name.to_owned()), self.tools).await
    }

    /// The observation at the start of an action. It is an error only if Juju answers and the machine cannot be read.
    pub async fn observe(self, scope: Scope) -> Result<Observed> {
        let facts = match self.facts().await {
            Ok(facts) => facts,
            Err(why) => return Ok(Observed::without_juju(why, scope).await),
        };
        let mut seen = Seen::within(scope, facts, self.tools).await?;
        // The advice about data that is not this unit's depends on whether the other members still serve.
        if scope == Scope::OwnServer && ownership::foreign(&seen.world).is_some() {
            seen = Seen::within(Scope::Quorum, seen.facts, self.tools).await?;
        }
        Ok(Observed::WithJuju(Box::new(seen)))
    }

    /// Asks Juju again too: leadership and the units may have changed during slow work.
    pub async fn look_again(self) -> Result<Seen> {
        Seen::of(self.facts().await?, self.tools).await
    }

    /// The world, if this unit is the leader or the action only looks. `what`: what it does otherwise; `words`: what
    /// follows the action's name in the command that the operator is told.
    pub fn on_leader(self, observed: Observed, what: &str, words: &str, only_checks: bool) -> Result<World> {
        let world = observed.into_seen()?.world;
        let application = world.unit.application();
        ensure!(
            only_checks || world.leads(),
            "only the leader can {what}: juju run {application}/leader {}{words}",
            self.name
        );
        Ok(world)
    }

    /// Does what a hook would do now.
    pub async fn reconcile(self) -> Result<()> {
        // Without optimization, every caller would keep several copies of this large future on its stack.
        Box::pin(reconcile::run(self.context, Event::Action(self.name.to_owned()), self.tools)).await
    }

    /// Replaces a `maintenance` status that the action has set before it failed.
    pub async fn reset_interim_status(self) {
        if self.tools.status_get().await.is_ok_and(|stored| reconcile::last_status::is_interim(&stored)) {
            self.tell_what_stands_now().await;
        }
    }

    /// Does what a hook would do, if only the status depends on it: an operator who has just fixed something should not wait for
    /// the next hook.
    pub async fn tell_what_stands_now(self) {
        if let Err(error) = self.reconcile().await {
            tracing::warn!(
                error = format!("{error:#}"),
                "could not update the status; the next hook will update it"
            );
        }
    }
}
