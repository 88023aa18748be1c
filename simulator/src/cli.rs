//! The command line: Juju's commands and flags, each translated into a request to the model's controller, and
//! the answer into text. Invariant: commands know the state of a model only by asking for it.

mod charms;
mod configuration;
pub mod daemon;
mod enter;
mod exec;
mod help;
mod image;
mod lab;
mod logs;
pub mod model;
mod models;
mod output;
mod places;
mod run;
mod secrets;
mod status;
mod storage;
mod table;
mod tasks;
mod units;
mod wait;
mod words;

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::{Args, CommandFactory as _, Parser, Subcommand};

use crate::api::Request;
use crate::model::JujuVersion;
use model::Model;
use places::home;

/// A small local Juju: it deploys and runs machine charms on this computer, without a Juju controller or a cloud
#[derive(Debug, Parser)]
#[command(name = "juju-sim", version, disable_help_subcommand = true)]
pub struct Cli {
    /// Model to use; the first deploy creates it
    #[arg(
        short,
        long,
        global = true,
        env = "JUJU_SIM_MODEL",
        default_value = "default",
        value_name = "NAME"
    )]
    model: String,
    /// Juju version to imitate: 2.9, 3.6 (the default) or 4.0; fixed when the model is created
    #[arg(long, global = true, env = "JUJU_SIM_JUJU_VERSION", value_name = "VERSION", value_parser = parse_version)]
    juju_version: Option<JujuVersion>,
    #[command(subcommand)]
    command: Command,
}

fn parse_version(text: &str) -> Result<JujuVersion, String> {
    text.parse()
}

/// Every command. Aliases are the names in other versions of Juju.
#[derive(Debug, Subcommand)]
enum Command {
    /// Create an empty model
    AddModel(models::AddModel),
    /// List the models
    #[command(alias = "list-models")]
    Models(models::Models),
    /// Show a model
    ShowModel(models::ShowModel),
    /// Read or set options of the model
    ModelConfig(configuration::ModelConfig),
    /// Destroy a model and remove every trace of it
    DestroyModel(models::DestroyModel),
    /// Deploy a charm from a directory or a .charm file
    Deploy(charms::Deploy),
    /// Replace the charm of an application
    #[command(alias = "upgrade-charm")]
    Refresh(charms::Refresh),
    /// Upload a resource for an application
    #[command(alias = "attach")]
    AttachResource(charms::AttachResource),
    /// List the resources of an application
    #[command(alias = "list-resources")]
    Resources(charms::Resources),
    /// Mark an application as reachable from outside
    #[command(after_help = "Example:\n  juju-sim expose etcd")]
    Expose {
        /// Application
        application: String,
    },
    /// Undo expose
    #[command(after_help = "Example:\n  juju-sim unexpose etcd")]
    Unexpose {
        /// Application
        application: String,
    },
    /// Give an application access to the cloud's credentials
    #[command(after_help = "Examples:\n  juju-sim trust etcd\n  juju-sim trust etcd --remove")]
    Trust {
        /// Application
        application: String,
        /// Withdraw the access
        #[arg(long)]
        remove: bool,
    },
    /// Relate two applications
    #[command(
        visible_alias = "relate",
        alias = "add-relation",
        after_help = "\
Examples:
  juju-sim integrate etcd easyrsa
  juju-sim integrate etcd:db kubernetes-control-plane:etcd"
    )]
    Integrate(Ends),
    /// Remove a relation
    #[command(after_help = "Example:\n  juju-sim remove-relation etcd easyrsa")]
    RemoveRelation {
        #[command(flatten)]
        ends: Ends,
        /// Do not wait for units whose hook has failed or whose machine is down
        #[arg(long)]
        force: bool,
    },
    /// Add units to an application
    AddUnit(units::AddUnit),
    /// Remove units
    RemoveUnit(units::RemoveUnit),
    /// Remove an application with all its units
    RemoveApplication(units::RemoveApplication),
    /// Retry the failed hook of a unit, or mark it as done
    #[command(alias = "resolve")]
    Resolved(units::Resolved),
    /// Read or set options of an application
    Config(configuration::Config),
    /// Run an action on units and show its results
    #[command(alias = "run-action")]
    Run(run::Run),
    /// List the actions of an application
    #[command(alias = "list-actions")]
    Actions(tasks::Actions),
    /// List past operations
    #[command(alias = "list-operations")]
    Operations(tasks::Operations),
    /// Show an operation and its tasks
    ShowOperation(tasks::ShowOperation),
    /// Show the results of a task
    #[command(alias = "show-action-output")]
    ShowTask(tasks::ShowTask),
    /// Cancel tasks
    #[command(alias = "cancel-action", after_help = "Example:\n  juju-sim cancel-task 2")]
    CancelTask {
        /// Task IDs
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Show the model: applications, units, machines
    #[command(alias = "show-status")]
    Status(status::StatusCommand),
    /// Show a unit with the data that it reads from its relations
    ShowUnit(status::ShowUnit),
    /// Wait until an application or a unit is in a given state (not in Juju 4)
    WaitFor(wait::WaitFor),
    /// Show the log of the model
    DebugLog(logs::DebugLog),
    /// Run a command on units, with hook tools available
    Exec(exec::Exec),
    /// Open a shell on a unit, or run a command there
    Ssh(enter::Ssh),
    /// Copy files to or from a unit
    Scp(enter::Scp),
    /// List storage
    #[command(alias = "list-storage")]
    Storage(storage::List),
    /// Add storage to a unit
    AddStorage(storage::AddStorage),
    /// Attach existing storage to a unit
    AttachStorage(storage::AttachStorage),
    /// Detach storage from its unit, keeping its content
    DetachStorage(storage::DetachStorage),
    #[command(flatten)]
    Secrets(secrets::Command),
    /// Inject faults and control the simulation, for tests and demonstrations (not in real Juju)
    Lab(lab::Lab),
    /// Build the image for booted machines (--machines full)
    Image(image::MakeImage),
    /// Show the version of juju-sim, or the Juju version that it imitates
    Version(models::Version),
}

#[derive(Debug, Args)]
struct Ends {
    /// Application, or application:endpoint
    left: String,
    /// Application, or application:endpoint
    right: String,
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let arguments = words::join_wait(std::env::args_os().collect());
    let cli = match help::command(Cli::command())
        .try_get_matches_from(&arguments)
        .and_then(|m| clap::FromArgMatches::from_arg_matches(&m))
    {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    match run(cli, words::command_name(&arguments).unwrap_or_default()) {
        Ok(code) => ExitCode::from(code),
        Err(error) if is_closed_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr().lock(), "ERROR {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Help goes to standard output, with status 0. Usage errors go to standard error, in the style of Juju's,
/// with status 2.
fn usage(error: &clap::Error) -> ExitCode {
    let text = error.render().to_string();
    if error.use_stderr() {
        let text = text.strip_prefix("error: ").unwrap_or(&text);
        let _ = write!(io::stderr().lock(), "ERROR {text}");
        return ExitCode::from(2);
    }
    let _ = write!(io::stdout().lock(), "{text}");
    ExitCode::SUCCESS
}

fn is_closed_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

fn run(cli: Cli, command_name: &str) -> Result<u8> {
    let model = Model::new(home(), &cli.model, cli.juju_version)?;
    // Without a model, the command itself reports that none exists.
    if model.version().is_ok_and(|version| version.has_dropped_command(command_name)) {
        bail!("juju: {command_name:?} is not a juju command. See \"juju --help\".");
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("cannot start the event loop")?;
    runtime.block_on(dispatch(cli.command, &model, cli.juju_version))
}

/// Returns the exit status, which only `exec` chooses.
async fn dispatch(command: Command, model: &Model, version: Option<JujuVersion>) -> Result<u8> {
    let done = match command {
        Command::AddModel(command) => command.run(version).await,
        Command::Models(command) => command.run().await,
        Command::ShowModel(command) => command.run(model).await,
        Command::ModelConfig(command) => command.run(model).await,
        Command::DestroyModel(command) => command.run(model).await,
        Command::Deploy(command) => command.run(model).await,
        Command::Refresh(command) => command.run(model).await,
        Command::AttachResource(command) => command.run(model).await,
        Command::Resources(command) => command.run(model).await,
        Command::Expose { application } => model.tell(Request::Expose { application, exposed: true }).await,
        Command::Unexpose { application } => {
            model.tell(Request::Expose { application, exposed: false }).await
        }
        Command::Trust { application, remove } => {
            model.tell(Request::Trust { application, trusted: !remove }).await
        }
        Command::Integrate(Ends { left, right }) => model.tell(Request::Integrate { left, right }).await,
        Command::RemoveRelation { ends: Ends { left, right }, force } => {
            model.tell(Request::RemoveRelation { left, right, force }).await
        }
        Command::AddUnit(command) => command.run(model).await,
        Command::RemoveUnit(command) => command.run(model).await,
        Command::RemoveApplication(command) => command.run(model).await,
        Command::Resolved(command) => command.run(model).await,
        Command::Config(command) => command.run(model).await,
        Command::Run(command) => command.run(model).await,
        Command::Actions(command) => command.run(model).await,
        Command::Operations(command) => command.run(model).await,
        Command::ShowOperation(command) => command.run(model).await,
        Command::ShowTask(command) => command.run(model).await,
        Command::CancelTask { ids } => {
            for id in ids {
                model.tell(Request::CancelTask { id }).await?;
            }
            Ok(())
        }
        Command::Status(command) => command.run(model).await,
        Command::ShowUnit(command) => command.run(model).await,
        Command::WaitFor(command) => command.run(model).await,
        Command::DebugLog(command) => command.run(model).await,
        Command::Exec(command) => return command.run(model).await,
        Command::Ssh(command) => command.run(model).await,
        Command::Scp(command) => command.run(model).await,
        Command::Storage(command) => command.run(model).await,
        Command::AddStorage(command) => command.run(model).await,
        Command::AttachStorage(command) => command.run(model).await,
        Command::DetachStorage(command) => command.run(model).await,
        Command::Secrets(command) => command.run(model).await,
        Command::Lab(command) => command.run(model).await,
        Command::Image(command) => command.run().await,
        Command::Version(command) => command.run(model, version),
    };
    done.map(|()| 0)
}
