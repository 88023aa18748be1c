//! `dispatch`: the program that Juju runs for every hook and action of the etcd charm. Under the name
//! `etcd-backupctl` it is that command line.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use etcd_charm::{actions, monitor, publish, reconcile, waking};
use etcd_charm_backups::{cli, service};
use etcd_charm_ports::juju::{self, Context, LogBuffer, StandardOutput, Status, Tools};
use etcd_charm_rules::event::Event;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

fn main() -> ExitCode {
    if std::env::args_os().next().is_some_and(|program| Path::new(&program).ends_with(cli::NAME)) {
        return cli::main();
    }
    // Each process does one short task, so no worker threads are needed.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = runtime.context("cannot start the runtime").and_then(|runtime| {
        let outcome = runtime.block_on(run());
        // A thread that waits for a share that has gone away would keep the process from ending.
        runtime.shutdown_background();
        outcome
    });
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            juju::complain(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<()> {
    let mut arguments = std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
    match arguments.next().as_deref() {
        Some(service::ARGUMENT) => return as_service(service::run()).await,
        Some(monitor::ARGUMENT) => return as_service(monitor::run(arguments)).await,
        Some(waking::ARGUMENT) => return as_service(waking::run()).await,
        _ => {}
    }
    let context = Context::from_environment()?;
    let event = Event::of(&context);
    let tools = Tools::default();
    let has_caller = context.is_exec || context.action_name.is_some();
    let log = LogBuffer::install(if has_caller { StandardOutput::Result } else { StandardOutput::Log });
    tracing::debug!(version = env!("CARGO_PKG_VERSION"), unit = %context.unit, event = %event, juju = %context.juju, "start");
    let Some(run) = waking::Run::begin(&context, &event, &tools).await? else {
        log.flush(&tools).await;
        return Ok(());
    };
    let outcome = handle(&context, &event, &tools).await;
    tracing::debug!(event = event.to_string(), peak_memory = peak_memory(), "end");
    log.flush(&tools).await;
    run.end(outcome.is_ok());
    outcome
}

async fn handle(context: &Context, event: &Event, tools: &Tools) -> Result<()> {
    let name = event.to_string();
    match event {
        Event::Nothing(_) => {}
        Event::Removed => reconcile::removal::run(context).await,
        Event::UnusedSecretRevision => publish::secrets::remove_unused_revision(context, tools).await,
        Event::Action(name) => actions::run(name, context, tools).await?,
        Event::BeforeSeriesUpgrade => actions::before_series_upgrade(&name, context, tools).await?,
        Event::AfterSeriesUpgrade => actions::after_series_upgrade(&name, context, tools).await?,
        _ => reconcile::run(context, event.clone(), tools).await?,
    }
    if *event == Event::UpdateStatus && context.is_exec {
        let status = tools.status_get().await.context("cannot read the resulting status")?;
        juju::to_stdout(&format!("{}: {}", status.state, Status::full_message(&status.message)));
    }
    Ok(())
}

/// A service logs to the journal.
async fn as_service(work: impl Future<Output = Result<()>>) -> Result<()> {
    let wanted = Targets::new().with_default(Level::WARN).with_target("etcd_charm", Level::INFO);
    let lines =
        tracing_subscriber::fmt::layer().with_writer(std::io::stderr).without_time().with_target(false);
    tracing_subscriber::registry().with(lines).with(wanted).try_init()?;
    work.await
}

/// The highest memory use of this process so far, in the kernel's format: `9120 kB`.
fn peak_memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or_default().trim().to_owned()
}
