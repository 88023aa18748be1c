//! `exec`: a command line in the hook context of units, or on machines.

use std::io::Write;
use std::os::unix::process::ExitStatusExt as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::Args;
use serde_json::{Map, Value, json};

use super::enter::Inside;
use super::model::Model;
use super::output::{self, Format, remark, say};
use super::tasks::{document, failures};
use super::words;
use crate::api::{Request, Task};
use crate::duration::in_ms;

#[derive(Debug, Args)]
#[command(after_help = "\
A single argument is run as a bash script; several arguments are run as a command. The hook tools work.

Examples:
  juju-sim exec --unit etcd/0 -- relation-ids cluster
  juju-sim exec --application etcd 'is-leader; hostname'")]
pub(super) struct Exec {
    /// Units (can be repeated, or comma-separated)
    #[arg(short, long, value_name = "UNIT", value_delimiter = ',')]
    unit: Vec<String>,
    /// Applications, meaning all of their units (can be repeated, or comma-separated)
    #[arg(short, long, value_name = "APPLICATION", value_delimiter = ',')]
    application: Vec<String>,
    /// Machines; the hook tools are not available on these targets (can be repeated, or comma-separated)
    #[arg(long, value_name = "NUMBER", value_delimiter = ',')]
    machine: Vec<String>,
    /// Timeout for each target
    #[arg(long, visible_alias = "timeout", value_name = "DURATION", value_parser = in_ms,
        default_value = "5m")]
    wait: u64,
    /// Output format; with json and yaml each run is kept as a task
    #[arg(long, value_enum, default_value = "tabular")]
    format: Format,
    /// The command
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

impl Exec {
    /// Returns the largest exit status of the commands.
    pub async fn run(self, model: &Model) -> Result<u8> {
        let units = self.units(model).await?;
        if units.is_empty() && self.machine.is_empty() {
            bail!("you must specify a target, either through --unit, --application or --machine");
        }
        let script = match self.command.as_slice() {
            [script] => script.clone(),
            words => words::shell_quoted(words)?,
        };
        let command = vec!["/bin/bash".to_owned(), "-c".to_owned(), script];
        let mut results = Map::new();
        for unit in units {
            let request =
                Request::Exec { unit: unit.clone(), command: command.clone(), timeout_ms: self.wait };
            match model.ask(request).await {
                // Juju only remarks on an unknown unit, and its clients go by the missing entry in the document.
                Err(error) if self.format != Format::Tabular && error.to_string().ends_with(" not found") => {
                    remark(&format!("Some actions could not be scheduled:\n{error}"))?;
                }
                result => drop(results.insert(unit, result?)),
            }
        }
        for machine in self.machine {
            let result = on_machine(&Inside::of(model, &machine).await?, &command, self.wait)?;
            results.insert(machine, result);
        }
        match self.format {
            Format::Tabular => print(&results)?,
            format => print_as_tasks(model, &results, format).await?,
        }
        Ok(worst(&results))
    }

    async fn units(&self, model: &Model) -> Result<Vec<String>> {
        let mut units = Vec::new();
        for unit in &self.unit {
            units.push(model.resolve(unit).await?);
        }
        if !self.application.is_empty() {
            let status = model.status().await?;
            for application in &self.application {
                let Some(found) = status.applications.get(application) else {
                    bail!("application {application:?} not found");
                };
                units.extend(found.units.keys().cloned());
            }
        }
        Ok(units)
    }
}

/// The result has the same form as that of a unit.
fn on_machine(machine: &Inside, command: &[String], limit_ms: u64) -> Result<Value> {
    // For `timeout`, zero means no limit.
    let (began, limit) = (Instant::now(), Duration::from_millis(limit_ms.max(1)));
    let mut limited = machine.command("timeout");
    limited.args(["--signal=KILL", &limit.as_secs_f64().to_string()]).args(command);
    let output = limited.output().context("cannot enter the machine")?;
    let code = output.status.code().or_else(|| output.status.signal().map(|signal| 128 + signal));
    if code == Some(128 + nix::libc::SIGKILL) && began.elapsed() >= limit {
        bail!("timed out after {limit:?}");
    }
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    Ok(json!({"stdout": stdout, "stderr": stderr, "return-code": code}))
}

/// The output of a single target is passed through; that of several is a document.
fn print(results: &Map<String, Value>) -> Result<()> {
    let Some(result) = results.values().next().filter(|_| results.len() == 1) else {
        return output::show(results, Format::Yaml);
    };
    let text = |key: &str| result.get(key).and_then(Value::as_str).unwrap_or_default();
    say(text("stdout"))?;
    Ok(std::io::stderr().lock().write_all(text("stderr").as_bytes())?)
}

/// Juju's document. Each entry also has its results at its top, as in the output for several targets.
async fn print_as_tasks(model: &Model, results: &Map<String, Value>, format: Format) -> Result<()> {
    let (mut tasks, mut all) = (Vec::new(), Map::new());
    for (target, result) in results {
        let task = model.ask(Request::RecordExec { target: target.clone(), results: result.clone() }).await?;
        let task: Task = serde_json::from_value(task).context("cannot parse the task")?;
        let mut entry = document(&task);
        for (key, value) in result.as_object().into_iter().flatten() {
            entry[key] = value.clone();
        }
        all.insert(target.clone(), entry);
        tasks.push(task);
    }
    output::show(&all, format)?;
    failures(&tasks).or_else(|error| remark(&format!("ERROR {error}")))
}

/// The largest exit status; a signal, reported as a negative number, counts as 128 or more, as in a shell.
fn worst(results: &Map<String, Value>) -> u8 {
    let code = |result: &Value| match result.get("return-code").and_then(Value::as_i64).unwrap_or(0) {
        signal if signal < 0 => 128 - signal,
        code => code,
    };
    let worst = results.values().map(code).max().unwrap_or(0);
    u8::try_from(worst.clamp(0, 255)).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_status_of_exec_is_the_largest() {
        let results =
            json!({"a/0": {"return-code": 0}, "a/1": {"return-code": 3}, "a/2": {"return-code": 1}});
        assert_eq!(worst(results.as_object().unwrap()), 3);
        let killed = json!({"a/0": {"return-code": -9}});
        assert_eq!(worst(killed.as_object().unwrap()), 137);
    }
}
