//! `wait-for`: the part of Juju's query language that scripts use, translated to a [`Wait`] of the
//! controller.

use anyhow::{Result, bail};
use clap::{Args, ValueEnum};

use super::model::Model;
use crate::api::{Request, Wait};
use crate::duration::in_ms;

#[derive(Debug, Args)]
#[command(after_help = "\
Supports a subset of Juju's query language. Join any of these terms with &&: status==\"active\",
workload-status==\"active\", workload-message==\"text\" (matches a substring), len(units)==3,
life==\"alive\" and idle. For an application, status is the application's own status, as in Juju,
and workload-status must hold for every unit.

Examples:
  juju-sim wait-for application etcd --query='status==\"active\" && len(units)==3'
  juju-sim wait-for unit etcd/0 --timeout=2m")]
pub(super) struct WaitFor {
    /// What the name refers to
    #[arg(value_enum)]
    kind: Kind,
    /// Application, unit or model
    name: String,
    /// What to wait for (default: active)
    #[arg(long)]
    query: Option<String>,
    /// How long to wait
    #[arg(long, value_name = "DURATION", value_parser = in_ms, default_value = "10m")]
    timeout: u64,
    /// Accepted but ignored: nothing is printed while waiting
    #[arg(long, hide = true)]
    summary: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    Application,
    Unit,
    Model,
}

impl WaitFor {
    pub async fn run(self, model: &Model) -> Result<()> {
        let mut wait = parse(self.query.as_deref().unwrap_or("status==\"active\""), self.kind)?;
        wait.timeout_ms = self.timeout;
        wait.subjects = match self.kind {
            Kind::Model => Vec::new(),
            Kind::Application => vec![self.name],
            Kind::Unit => vec![model.resolve(&self.name).await?],
        };
        model.tell(Request::Wait(wait)).await
    }
}

/// Parses a query; subjects and time limit are left empty.
fn parse(query: &str, kind: Kind) -> Result<Wait> {
    let mut wait = Wait::default();
    for term in query.split("&&").map(str::trim) {
        if term == "idle" {
            wait.idle = true;
            continue;
        }
        let Some((name, value)) = term.split_once("==") else {
            bail!("cannot parse the query {term:?}: expected terms like status==\"active\"");
        };
        let value = value.trim().trim_matches(['"', '\'']);
        match name.trim() {
            "status" if kind == Kind::Application => wait.application_status = Some(value.to_owned()),
            "status" | "workload-status" => wait.status = Some(value.to_owned()),
            "message" | "workload-message" => wait.message = Some(value.to_owned()),
            "agent-status" if value == "idle" => wait.idle = true,
            "life" if value == "alive" => {}
            "len(units)" => match value.parse() {
                Ok(count) => wait.units = Some(count),
                Err(_) => bail!("cannot parse the query {term:?}: expected a number of units"),
            },
            other => bail!("cannot parse the query: {other:?} is not supported"),
        }
    }
    Ok(wait)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_become_conditions() {
        let wait =
            parse("life==\"alive\" && status==\"active\" && len(units) == 3 && idle", Kind::Unit).unwrap();
        assert_eq!((wait.status.as_deref(), wait.units, wait.idle), (Some("active"), Some(3), true));
        for bad in ["status", "foo==1", "len(units)==x", "life==\"dead\""] {
            assert!(parse(bad, Kind::Unit).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_status_of_an_application_is_not_that_of_its_units() {
        let wait = parse("status==\"active\" && workload-status==\"blocked\"", Kind::Application).unwrap();
        assert_eq!(wait.application_status.as_deref(), Some("active"));
        assert_eq!(wait.status.as_deref(), Some("blocked"));
    }
}
