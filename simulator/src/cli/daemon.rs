//! The process of a controller, which [`super::model::Model`] starts when a model's socket does not answer.

use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;

use super::model::Model;
use super::places;
use crate::controller::{self, Options};
use crate::machine::Machines;
use crate::model::{JujuVersion, Network};

#[derive(Debug, Parser)]
struct Arguments {
    #[arg(long)]
    model: String,
    #[arg(long, value_parser = super::parse_version)]
    juju_version: JujuVersion,
}

/// `controller --model NAME --juju-version VERSION`: serves until the model is destroyed.
///
/// # Errors
/// Machines cannot be created here, or the model's state cannot be read.
pub fn main(words: &[String]) -> Result<ExitCode> {
    let name = std::iter::once("controller");
    let arguments = Arguments::try_parse_from(name.chain(words.iter().map(String::as_str)))?;
    // This process must outlive the command that started it, and that command's terminal. Started by hand, it
    // may already lead a process group; then it stays in its session.
    let _ = nix::unistd::setsid();
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let home = std::path::absolute(places::home())?;
    let model = Model::new(home.clone(), &arguments.model, Some(arguments.juju_version))?;
    let light = places::machine_options()?;
    let options = Options {
        juju_version: arguments.juju_version,
        network: Network::default(),
        refuses_local_exec: std::env::var_os("JUJU_SIM_LOCAL_EXEC").is_some_and(|value| value == "off"),
        tool_program: light.program.clone(),
        machines: Machines::new(&model.directory(), light)?,
    };
    controller::run(&home, &arguments.model, options)?;
    Ok(ExitCode::SUCCESS)
}
