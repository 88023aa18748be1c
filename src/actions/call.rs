//! One run of an action: how it observes the world, and how it does a hook's work.

use anyhow::{Error, Result, anyhow, ensure};
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::event::Event;
use etcd_charm_rules::world::{Host, World};

use super::cluster::current_world;
use crate::observe::{self, Facts, Local};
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
    pub async fn without_juju(why: Error) -> Observed {
        Observed::WithoutJuju { why, local: Box::new(observe::local().await) }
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
            return Ok(Local::from(world));
        }
        observe::local().await
    }

    pub async fn of(facts: Facts, tools: &Tools) -> Result<Seen> {
        Ok(Seen { world: current_world(&facts, tools).await?, facts })
    }
}

impl Call<'_> {
    pub async fn facts(self) -> Result<Facts> {
        observe::facts(self.context, Event::Action(self.name.to_owned()), self.tools).await
    }

    /// The observation at the start of an action. It is an error only if Juju answers and the machine cannot be read.
    pub async fn observe(self) -> Result<Observed> {
        Ok(match self.facts().await {
            Ok(facts) => Observed::WithJuju(Box::new(Seen::of(facts, self.tools).await?)),
            Err(why) => Observed::without_juju(why).await,
        })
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
