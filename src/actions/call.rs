//! One run of an action: how it observes the world, and how it does a hook's work.

use anyhow::{Result, ensure};
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::event::Event;
use etcd_charm_rules::world::World;

use super::cluster::current_world;
use crate::observe::{self, Facts};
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

impl Seen {
    pub async fn of(facts: Facts, tools: &Tools) -> Result<Seen> {
        Ok(Seen { world: current_world(&facts, tools).await?, facts })
    }
}

impl Call<'_> {
    pub async fn facts(self) -> Result<Facts> {
        observe::facts(self.context, Event::Look(self.name.to_owned()), self.tools).await
    }

    /// Asks Juju again too: leadership and the units may have changed during slow work.
    pub async fn look_again(self) -> Result<Seen> {
        Seen::of(self.facts().await?, self.tools).await
    }

    /// The world, if this unit is the leader or the action only looks. `what`: what it does otherwise; `words`: what
    /// follows the action's name in the command that the operator is told.
    pub fn on_leader(
        self,
        Seen { world, .. }: Seen,
        what: &str,
        words: &str,
        only_checks: bool,
    ) -> Result<World> {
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
        Box::pin(reconcile::run(self.context, Event::Look(self.name.to_owned()), self.tools)).await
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
