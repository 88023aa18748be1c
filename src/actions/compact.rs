//! `compact`: drops the history of all keys before a revision. Repeating it changes nothing.

use anyhow::{Context as _, Result, ensure};
use etcd_charm_ports::juju::{Tools, UnitName};
use etcd_charm_rules::options::typed;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::cluster::Cluster;
use super::report::{Report, Results};
use crate::act::locks::Wanted;
use crate::act::maintenance::{Compacted, await_recording, compact, not_reached};
use crate::observe::Local;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Parameters {
    revision: Value,
    physical: bool,
}

impl Default for Parameters {
    fn default() -> Parameters {
        Parameters { revision: "".into(), physical: false }
    }
}

pub(super) async fn run(
    unit: &UnitName,
    look: &Local,
    parameters: &Parameters,
    tools: &Tools,
) -> Result<Report> {
    let (requested, physical) = (revision(&parameters.revision)?, parameters.physical);
    let cluster = Cluster::reach(look).await?;
    let revision = choose_revision(&cluster, requested).await?;
    let work = async |_| once_recorded(&cluster, revision, physical, tools).await;
    let (compacted, warning) = cluster.locks(unit).hold(Wanted::Maintenance, work).await?;
    let mut results = Results::from([
        ("revision".to_owned(), compacted.revision.to_string()),
        ("physical".to_owned(), physical.to_string()),
        ("already-compacted".to_owned(), compacted.already.to_string()),
        ("output".to_owned(), format!("compacted revision {}", compacted.revision)),
    ]);
    results.extend(warning.map(|warning| ("warning".to_owned(), warning)));
    Ok(Report::of(results))
}

/// A whole number above 0, as a number or as text; `None` for the current one.
pub(super) fn revision(given: &Value) -> Result<Option<i64>> {
    let number = match given {
        Value::String(text) if text.is_empty() => return Ok(None),
        Value::String(text) => typed::whole_number(text),
        // Juju may pass whole numbers as floating point: `5.0`, or `1e+06` as text.
        _ => given.as_i64().or_else(|| {
            let whole = given.as_f64().filter(|number| number.fract() == 0.0)?;
            format!("{whole:.0}").parse().ok()
        }),
    };
    let number = number.filter(|number| *number > 0);
    number.map(Some).with_context(|| format!("revision: {given} is not a whole number above 0"))
}

/// The revision to compact: the requested one, or else the current one. Call this before taking a lock, because a lock
/// is a write, which the change log needs seconds to record.
pub(super) async fn choose_revision(cluster: &Cluster, requested: Option<i64>) -> Result<i64> {
    let present = cluster.client.confirm_quorum().await.context("cannot read the current revision")?;
    let revision = requested.unwrap_or(present);
    ensure!(revision <= present, not_reached(revision, present));
    Ok(revision)
}

/// Compacts up to this revision once the change log has it. If that takes too long, it also returns a warning.
pub(super) async fn once_recorded(
    cluster: &Cluster,
    revision: i64,
    physical: bool,
    tools: &Tools,
) -> Result<(Compacted, Option<String>)> {
    let show_wait =
        async || tools.progress(&format!("waiting for the change log to reach revision {revision}")).await;
    let is_recorded = await_recording(revision, show_wait).await;
    let warning = (!is_recorded).then(|| {
        format!(
            "the change log in the backup store has not reached revision {revision} and may now have a gap: run \
             the health action"
        )
    });
    Ok((compact(&cluster.client, revision, physical).await?, warning))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_revision_is_accepted_in_every_form_that_juju_uses() {
        assert_eq!(revision(&json!("")).unwrap(), None);
        for value in [json!(1_000_000), json!("1000000"), json!("1,000,000"), json!(1e6)] {
            assert_eq!(revision(&value).unwrap(), Some(1_000_000));
        }
        for value in
            [json!(0), json!(-5), json!(1.5), json!("five"), json!(true), json!("99999999999999999999")]
        {
            let error = revision(&value).unwrap_err().to_string();
            assert_eq!(error, format!("revision: {value} is not a whole number above 0"));
        }
    }
}
