//! What the compiled test charms share: hook tools and private files. They use none of the etcd charm's code,
//! so that both sides of a relation cannot have the same mistake.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde::de::DeserializeOwned;

/// What a unit or an application publishes on a relation.
pub type Databag = BTreeMap<String, String>;

/// Runs a program with this input; returns its output, or its complaint as the error.
pub fn run(command: &mut Command, input: &str) -> Result<Vec<u8>> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
    child.stdin.take().context("cannot open the input")?.write_all(input.as_bytes())?;
    let output = child.wait_with_output()?;
    ensure!(
        output.status.success(),
        "cannot run {command:?}: {}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    Ok(output.stdout)
}

/// Runs a hook tool that changes or reports something.
pub fn tell(tool: &str, arguments: &[&str]) -> Result<()> {
    run(Command::new(tool).args(arguments), "").map(drop)
}

/// A hook tool's answer; the default if it has none.
pub fn ask<T: DeserializeOwned + Default>(tool: &str, arguments: &[&str]) -> Result<T> {
    let answer = run(Command::new(tool).arg("--format=json").args(arguments), "")?;
    let parsed: Option<T> = if answer.is_empty() { None } else { serde_json::from_slice(&answer)? };
    Ok(parsed.unwrap_or_default())
}

/// The remote units of a relation with their databags, in Juju's order.
pub fn remote_units(relation: &str) -> Result<Vec<(String, Databag)>> {
    let units: Vec<String> = ask("relation-list", &["-r", relation])?;
    let read = |unit: String| ask("relation-get", &["-r", relation, "-", &unit]).map(|bag| (unit, bag));
    units.into_iter().map(read).collect()
}

/// A file's text; `None` if it does not exist.
pub fn read(path: &Path) -> Result<Option<String>> {
    match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.map(Some).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Replaces a file in one step, unless it has this text already. Only its owner can read it.
pub fn write_private(path: &Path, text: &str) -> Result<()> {
    if read(path)?.as_deref() != Some(text) {
        let directory = path.parent().context("cannot replace the root directory")?;
        std::fs::create_dir_all(directory)?;
        let mut new = tempfile::NamedTempFile::new_in(directory)?;
        new.write_all(text.as_bytes())?;
        new.persist(path)?;
    }
    Ok(())
}
