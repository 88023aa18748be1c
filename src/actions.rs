//! One file per action. An action returns results, or a failure that says what to do. The process exits with
//! 0 either way, since Juju drops the message of an action that does not.

#[cfg(test)]
mod against_etcd;
mod alarms;
mod cluster;
mod compact;
mod debug;
mod defrag;
mod downgrade;
mod health;
mod install;
mod maintain;
mod package_credentials;
mod parameters;
mod recover_quorum;
mod redact;
mod remove_old_data;
mod report;
mod restore;
mod snap_upgrade;
mod snapshot;
mod upgrade;

use anyhow::{Context as _, Result, bail};

use self::parameters::Parameters;
use self::report::{Report, Results, tell_what_stands_now};
use crate::decide::data::ownership;
use crate::event::Event;
use crate::juju::{Context, Tools};
use crate::observe;
use crate::reconcile::remembered;
use crate::state;

/// Runs the action `name` and reports to Juju.
///
/// # Errors
/// Only if Juju itself cannot be reached; every other failure is reported to the operator.
pub async fn run(name: &str, context: &Context, tools: &Tools) -> Result<()> {
    let outcome = perform(name, context, tools).await;
    let report = outcome.unwrap_or_else(|error| Report::ended(Results::new(), Err(error)));
    tools.action_set(&report.results).await.context("cannot set the action's results")?;
    match report.failure {
        Some(failure) => tools.action_fail(&failure).await.context("cannot report that the action failed")?,
        None if changes_the_unit(name) => tell_what_stands_now(name, context, tools).await,
        None => {}
    }
    Ok(())
}

/// Whether the action can make the unit's status or relation data outdated.
fn changes_the_unit(name: &str) -> bool {
    matches!(
        name,
        "alarm-disarm" | "maintain" | "install" | "snap-upgrade" | "recover-quorum" | "remove-old-data"
    )
}

async fn perform(name: &str, context: &Context, tools: &Tools) -> Result<Report> {
    let unit = &context.unit;
    if changes_the_unit(name) || name == "restore" {
        remembered::forget()?;
    }
    let moved = state::move_in();
    // `debug` must work whatever is wrong.
    if name != "debug" {
        moved?;
        refuse_foreign(context, tools).await?;
    }
    match name {
        "health" => health::run().await,
        "package-client-credentials" | "package-client-certificates" | "generate-client-certificates" => {
            package_credentials::run(unit, &observe::local().await?)
        }
        "snapshot" => {
            snapshot::run(unit, &observe::local().await?, &Parameters::read(tools).await?, tools).await
        }
        "restore" => restore::run(context, &Parameters::read(tools).await?, tools).await,
        "alarm-list" => alarms::list(&observe::local().await?).await,
        "alarm-disarm" => alarms::disarm(&observe::local().await?).await,
        "compact" => compact::run(unit, &observe::local().await?, &Parameters::read(tools).await?).await,
        "defrag" => defrag::run(unit, &observe::local().await?, tools).await,
        "maintain" => maintain::run(unit, &observe::local().await?, tools).await,
        "install" => install::run(context, tools).await,
        "upgrade" => upgrade::run(context, &Parameters::read(tools).await?, tools).await,
        "downgrade" => downgrade::run(context, &Parameters::read(tools).await?, tools).await,
        "snap-upgrade" => snap_upgrade::run(context, &Parameters::read(tools).await?, tools).await,
        "recover-quorum" => recover_quorum::run(context, &Parameters::read(tools).await?, tools).await,
        "remove-old-data" => remove_old_data::run(context, &Parameters::read(tools).await?, tools).await,
        "debug" => debug::run(context, &observe::local().await).await,
        _ => bail!("there is no action {name}"),
    }
}

/// Another application's etcd on this machine is none of this unit's business. If Juju does not answer, the
/// action itself finds out what it needs.
async fn refuse_foreign(context: &Context, tools: &Tools) -> Result<()> {
    let Ok(facts) = observe::facts(context, Event::Look("action".to_owned()), tools).await else {
        return Ok(());
    };
    let world = cluster::current_world(&facts, tools).await?;
    let Some(whose) = ownership::foreign(&world) else { return Ok(()) };
    bail!("the etcd on this machine does not belong to this unit: {} holds data of {whose}", world.host.place)
}
