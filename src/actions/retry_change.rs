//! `retry-change`: tries again the configuration or the release that this unit has rolled back. The other units follow
//! once it serves.

use anyhow::{Result, bail};

use super::call::Call;
use super::report::Report;
use crate::act;
use crate::decide::versions::release;
use crate::relations::refusal::{Refusal, Subject};
use crate::world::World;

pub(super) async fn run(call: Call<'_>, world: &World) -> Result<Report> {
    let Some((subject, refusal)) = own_refusal(world) else { bail!(why_nothing_to_try(world)) };
    if let Some(why) = world.why_paused() {
        bail!(why);
    }
    act::reopen(subject, world).await?;
    call.tools.progress(&format!("trying the {subject} again: {}", refusal.what)).await;
    call.reconcile().await?;
    let now = call.look_again().await?.world;
    if let Some((subject, Refusal { what, why })) = own_refusal(&now) {
        bail!("the {subject} was rolled back again: {what}: {why}");
    }
    let output = "the change is no longer held back; juju status shows each unit as it follows";
    Ok(Report::of([("output".to_owned(), output.to_owned())].into()))
}

fn own_refusal(world: &World) -> Option<(Subject, Refusal)> {
    match world.host.server.change.as_ref().and_then(|change| change.refusal()) {
        Some(refusal) => Some((Subject::Configuration, refusal.clone())),
        None => Some((Subject::Release, release::own_refusal(world)?)),
    }
}

fn why_nothing_to_try(world: &World) -> String {
    let mut others = world.peers.existing();
    match others
        .find(|(_, peer)| peer.record.refused_config.is_some() || peer.record.refused_release.is_some())
    {
        Some((unit, _)) => format!("{unit} has rolled the change back: juju run {unit} retry-change"),
        None => {
            "no unit has rolled back a configuration or a release; see juju status for what holds a change up"
                .to_owned()
        }
    }
}
