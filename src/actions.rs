//! One file per action. An action returns results, or a failure that says what to do. The process exits with
//! 0 either way, since Juju drops the message of an action that does not.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;
mod alarms;
mod backups;
mod call;
mod checkup;
mod cis_benchmark;
mod clients;
mod cluster;
mod compact;
mod comparing;
mod debug;
mod defrag;
mod downgrade;
mod health;
mod install;
mod list_changes;
mod logging;
mod maintain;
mod package_credentials;
mod pause;
mod recover_quorum;
mod redact;
mod remove_old_data;
mod replace_data;
mod report;
mod restart;
mod restore;
mod restore_keys;
mod retry_change;
mod rotate_ca;
mod snap_upgrade;
mod snapshot;
mod upgrade;
mod usage;

use anyhow::{Context as _, Result, anyhow, bail};
use etcd_charm_backups::built_in::lock;
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::decide::data::ownership;
use etcd_charm_rules::decide::disasters::manual_restore;
use etcd_charm_rules::world::World;
pub use pause::{after_series_upgrade, before_series_upgrade};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use self::call::{Call, Observed};
use self::report::{Report, Results};
use crate::observe::Scope;
use crate::reconcile::remembered;

/// Every action, by its name in `actions.yaml`, with its parameters.
#[derive(Debug, Serialize, Deserialize, strum::EnumString)]
#[cfg_attr(test, derive(strum::EnumIter, strum::EnumMessage))]
#[serde(tag = "action")]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Action {
    AlarmDisarm,
    AlarmList,
    Checkup,
    CisBenchmark(cis_benchmark::Parameters),
    Compact(compact::Parameters),
    CreateBackup(backups::Create),
    Debug,
    Defrag(defrag::Parameters),
    Downgrade(downgrade::Parameters),
    Health,
    Install,
    ListBackups(backups::list::Parameters),
    ListChanges(list_changes::Parameters),
    ListClients,
    Maintain,
    #[strum(serialize = "package-client-credentials", serialize = "package-client-certificates")]
    #[strum(serialize = "generate-client-certificates")]
    PackageClientCredentials(package_credentials::Parameters),
    Pause(pause::Parameters),
    RecoverQuorum(recover_quorum::Parameters),
    RemoveOldData(remove_old_data::Parameters),
    ReplaceData(replace_data::Parameters),
    Restart,
    Restore(restore::Parameters),
    RestoreKeys(restore_keys::Parameters),
    Resume,
    RetryChange,
    RevokeClient(clients::Revoke),
    RotateCa(rotate_ca::Parameters),
    SnapUpgrade(snap_upgrade::Parameters),
    Snapshot(snapshot::Parameters),
    Upgrade(upgrade::Parameters),
    VerifyBackup(backups::Verify),
}

/// What follows from an action for the unit's status and relation data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Follows {
    /// They stay true, or the action updates them where it changes them.
    Nothing,
    /// They may be outdated: after a success they are updated as by a hook.
    Hook,
    /// They may be outdated, and the action does a hook's work itself, since its outcome or its parameters decide when.
    OwnHook,
}

impl Action {
    fn follows(&self) -> Follows {
        use Action::*;
        match self {
            AlarmDisarm | Install | Maintain | RecoverQuorum(_) | RemoveOldData(_) | SnapUpgrade(_)
            | RevokeClient(_) | Pause(_) | Resume => Follows::Hook,
            PackageClientCredentials(_)
            | Restore(_)
            | RetryChange
            | Restart
            | ReplaceData(_)
            | RotateCa(_)
            | Downgrade(_)
            | Defrag(_) => Follows::OwnHook,
            AlarmList | Compact(_) | CreateBackup(_) | Debug | ListBackups(_) | VerifyBackup(_) | Health
            | ListClients | Snapshot(_) | Upgrade(_) | Checkup | ListChanges(_) | RestoreKeys(_)
            | CisBenchmark(_) => Follows::Nothing,
        }
    }

    /// How much of etcd the action's first observation covers.
    fn scope(&self) -> Scope {
        use Action::*;
        match self {
            CisBenchmark(_) | ListBackups(_) | ListChanges(_) | VerifyBackup(_) => Scope::OwnServer,
            AlarmList | Compact(_) | CreateBackup(_) | Snapshot(_) => Scope::Quorum,
            AlarmDisarm | Debug | Defrag(_) | Downgrade(_) | Install | ListClients | Maintain | Pause(_)
            | RecoverQuorum(_) | RemoveOldData(_) | ReplaceData(_) | Restart | RestoreKeys(_) | Resume
            | Upgrade(_) => Scope::Members,
            Checkup
            | Health
            | PackageClientCredentials(_)
            | Restore(_)
            | RetryChange
            | RevokeClient(_)
            | RotateCa(_)
            | SnapUpgrade(_) => Scope::Everything,
        }
    }

    /// Whether the action needs the backup store's history to stay while it runs.
    fn reads_store(&self) -> bool {
        use Action::*;
        matches!(
            self,
            Checkup | ListBackups(_) | ListChanges(_) | Restore(_) | RestoreKeys(_) | VerifyBackup(_)
        )
    }

    async fn perform(self, call: Call<'_>) -> Result<Report> {
        if matches!(self, Action::PackageClientCredentials(_)) {
            package_credentials::remove_previous_archive()?;
        }
        if self.follows() != Follows::Nothing {
            remembered::forget()?;
        }
        let moved = crate::moving_in::move_in();
        let observed = match self {
            // It must work whatever is wrong.
            Action::Debug => Observed::without_juju(anyhow!("Juju was not asked"), self.scope()).await,
            _ => moved.map(|()| Box::pin(call.observe(self.scope())))?.await?,
        };
        if let Ok(world) = observed.world() {
            self.refuse_foreign_etcd(world)?;
        }
        let action = self.with_parameters(call.tools).await?;
        let _reading = match observed.host().ok().and_then(backups::settings) {
            Some(settings) if action.reads_store() => lock::for_reading(settings).await,
            _ => None,
        };
        let description = logging::describe(call.name, &action);
        let work = Box::pin(action.dispatch(call, observed));
        let Some(description) = description else { return work.await };
        logging::start(call, &description).await;
        let outcome = work.await;
        logging::end(&description, &outcome);
        outcome
    }

    /// Another application's etcd on this machine, or one that was restored by hand, is none of this unit's business.
    fn refuse_foreign_etcd(&self, world: &World) -> Result<()> {
        if let Some(reason) = manual_restore::status(world) {
            return match self {
                Action::Health | Action::ListBackups(_) | Action::Restore(_) | Action::Snapshot(_) => Ok(()),
                _ => bail!("{reason}"),
            };
        }
        let Some(whose) = ownership::foreign(world) else { return Ok(()) };
        bail!(
            "the etcd on this machine does not belong to this unit: {} contains the data of {whose}",
            world.host.disk.place
        )
    }

    /// Each arm shows what its action needs. The `host` and the `local` view work while Juju does not answer, and so
    /// does an action that gets all of `observed`. The others need the `world`, some of them on the leader.
    async fn dispatch(self, call: Call<'_>, observed: Observed) -> Result<Report> {
        let Call { context, tools, .. } = call;
        match self {
            Action::AlarmDisarm => alarms::disarm(&observed, tools).await,
            Action::AlarmList => alarms::list(&observed.local().await?).await,
            Action::Checkup => Ok(checkup::run(call, observed.seen()?).await),
            Action::CisBenchmark(given) => cis_benchmark::run(observed.world()?, &given),
            Action::Compact(given) => {
                compact::run(&context.unit, &observed.local().await?, &given, tools).await
            }
            Action::CreateBackup(given) => backups::create(call, &observed, &given).await,
            Action::Debug => debug::run(context, &observed.local().await, tools).await,
            Action::Defrag(given) => Box::pin(defrag::run(call, observed.seen()?, &given)).await,
            Action::Downgrade(given) => {
                let world = call.on_leader(observed, "downgrade the cluster", "", given.check)?;
                downgrade::run(call, &world, &given).await
            }
            Action::Health => Box::pin(health::run(call, observed)).await,
            Action::Install => install::run(observed.seen()?, tools).await,
            Action::ListBackups(given) => backups::list::run(call, &observed, &given).await,
            Action::ListChanges(given) => list_changes::run(observed.world()?, &given, tools).await,
            Action::ListClients => Ok(clients::list(observed.world()?).await),
            Action::Maintain => Box::pin(maintain::run(observed.seen()?, tools)).await,
            Action::PackageClientCredentials(given) => package_credentials::run(call, observed, &given).await,
            Action::Pause(given) => pause::pause(call, observed.seen()?, &given).await,
            Action::RecoverQuorum(given) => recover_quorum::run(call, observed.into_seen()?, &given).await,
            Action::RemoveOldData(given) => remove_old_data::run(&observed, &given).await,
            Action::ReplaceData(given) => replace_data::run(call, observed.seen()?, &given).await,
            Action::Restart => Box::pin(restart::run(call, observed.seen()?)).await,
            Action::Restore(given) => restore::run(call, observed.into_seen()?.world, &given).await,
            Action::RestoreKeys(given) => restore_keys::run(observed.world()?, &given, tools).await,
            Action::Resume => pause::resume(call, observed.world()?).await,
            Action::RetryChange => retry_change::run(call, observed.world()?).await,
            Action::RevokeClient(given) => {
                clients::revoke(
                    &call.on_leader(observed, "revoke a client", " name=…", false)?,
                    &given,
                    tools,
                )
                .await
            }
            Action::RotateCa(given) => {
                rotate_ca::run(call, &call.on_leader(observed, "rotate the CAs", "", false)?, &given).await
            }
            Action::SnapUpgrade(given) => snap_upgrade::run(call, observed.into_seen()?, &given).await,
            Action::Snapshot(given) => snapshot::run(call, &observed, &given).await,
            Action::Upgrade(given) => {
                upgrade::run(call, &call.on_leader(observed, "upgrade all units", "", given.check)?, &given)
                    .await
            }
            Action::VerifyBackup(given) => backups::verify(&observed, &context.unit, &given, tools).await,
        }
    }

    /// Juju is asked only if there are any.
    async fn with_parameters(self, tools: &Tools) -> Result<Action> {
        if serde_json::to_value(&self)?.as_object().is_some_and(|all| all.len() == 1) {
            return Ok(self);
        }
        let read = async { self.with(tools.action_parameters().await?) };
        read.await.context("cannot read the action's parameters")
    }

    /// Blanks around a text do not count, unless it names keys. An empty text means the default. A boolean or a number
    /// may arrive as text.
    fn with(&self, given: Map<String, Value>) -> Result<Action> {
        let mut all = serde_json::to_value(self)?;
        for (name, value) in given {
            let text = value.as_str().filter(|_| !["prefix", "key", "except"].contains(&name.as_str()));
            let value =
                text.map(|text| Value::from(etcd_charm_rules::options::typed::bare(text))).unwrap_or(value);
            if !value.is_null() && value != "" && name != "action" {
                all[&name] = parse_as_type_of(&all[&name], &value).unwrap_or(value);
                Action::deserialize(&all).context(name)?;
            }
        }
        Ok(serde_json::from_value(all)?)
    }
}

/// The boolean or number that a text spells, if the parameter's default has that type. Juju 4 may store every parameter
/// as text, in Go's format: `true`, `30` or `1e+06`.
fn parse_as_type_of(default: &Value, given: &Value) -> Option<Value> {
    let text = given.as_str()?;
    match default {
        Value::Bool(_) => text.parse().ok().map(Value::Bool),
        Value::Number(_) => text.parse().ok().map(Value::Number),
        _ => None,
    }
}

/// Whether the action `name` may change the unit as a hook does, for example by starting or stopping etcd.
pub(crate) fn may_change_unit(name: &str) -> bool {
    name.parse::<Action>().is_ok_and(|action| action.follows() != Follows::Nothing)
}

/// Runs the action `name` and reports to Juju.
///
/// # Errors
/// Only if Juju itself cannot be reached; every other failure is reported to the operator.
pub async fn run(name: &str, context: &Context, tools: &Tools) -> Result<()> {
    let call = Call { name, context, tools };
    let action = name.parse::<Action>().ok().with_context(|| format!("there is no action {name}"));
    let follows = action.as_ref().map_or(Follows::Nothing, Action::follows);
    let is_health = matches!(action, Ok(Action::Health));
    let outcome = async { action?.perform(call).await }.await;
    let report = match outcome {
        Ok(report) => report,
        Err(error) if is_health => Report::ended(health::status_only(tools).await, Err(error)),
        Err(error) => Report::ended(Results::new(), Err(error)),
    };
    tools.action_set(&report.results).await.context("cannot set the action's results")?;
    match report.failure {
        Some(failure) => {
            tools.action_fail(&failure).await.context("cannot report that the action failed")?;
            if follows != Follows::Nothing {
                crate::waking::record_failed_action(&context.unit).await;
                call.reset_interim_status().await;
            }
        }
        None if follows == Follows::Hook => call.tell_what_stands_now().await,
        None => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn snapshot(given: Value) -> Result<Value> {
        let action = "snapshot".parse::<Action>()?.with(given.as_object().unwrap().clone())?;
        Ok(serde_json::to_value(action)?)
    }

    #[test]
    fn missing_and_empty_parameters_have_their_defaults() {
        for given in [json!({}), json!({"target": null}), json!({"target": " "})] {
            assert_eq!(snapshot(given).unwrap()["target"], "/home/ubuntu/etcd-snapshots");
        }
        assert_eq!(snapshot(json!({"target": " /srv "})).unwrap()["target"], "/srv");
    }

    #[test]
    fn keys_are_taken_as_given() {
        let given = json!({"prefix": "job ", "key": "'a'"});
        let action = "restore-keys".parse::<Action>().unwrap().with(given.as_object().unwrap().clone());
        let read = serde_json::to_value(action.unwrap()).unwrap();
        assert_eq!([&read["prefix"], &read["key"]], ["job ", "'a'"]);
    }

    /// The value that an action reads for one parameter, or its refusal.
    fn read(action: &str, parameter: &str, given: Value) -> Result<Value, String> {
        let read = action.parse::<Action>().unwrap().with(Map::from_iter([(parameter.to_owned(), given)]));
        let read = read.map_err(|error| format!("{error:#}"))?;
        Ok(serde_json::to_value(read).unwrap()[parameter].clone())
    }

    #[test]
    fn every_parameter_in_actions_yaml_means_the_same_as_text() {
        let actions: Map<String, Value> =
            etcd_charm_ports::yaml::from_str(include_str!("../actions.yaml")).unwrap();
        for (action, declared) in &actions {
            for (parameter, schema) in declared["params"].as_object().into_iter().flatten() {
                let place = format!("{action} {parameter}");
                let from_text = |text: &str| read(action, parameter, json!(text));
                let assert_refused = |text: &str| {
                    let refusal = from_text(text).expect_err(&place);
                    let expected = format!("{parameter}: invalid type: string \"{text}\"");
                    assert!(refusal.starts_with(&expected), "{place}: {refusal}");
                };
                match schema["type"].as_str() {
                    Some("boolean") => {
                        assert_eq!(from_text("true"), Ok(json!(true)), "{place}");
                        assert_eq!(from_text("false"), Ok(json!(false)), "{place}");
                        ["yes", "1", "flase"].into_iter().for_each(assert_refused);
                    }
                    Some("integer" | "number") => {
                        assert_eq!(from_text("30"), Ok(json!(30)), "{place}");
                        assert_eq!(from_text("1e+06"), Ok(json!(1e6)), "{place}");
                        ["true", "30d", "NaN"].into_iter().for_each(assert_refused);
                    }
                    Some("string") if schema["enum"].is_array() => {}
                    Some("string") => {
                        assert_eq!(from_text("true"), Ok(json!("true")), "{place}");
                        assert_eq!(from_text("30"), Ok(json!("30")), "{place}");
                    }
                    _ => {
                        assert_eq!(schema["type"], json!(["string", "integer"]), "{place} has a new type");
                        let revision = |text| compact::revision(&from_text(text).unwrap()).unwrap();
                        assert_eq!(revision("30"), Some(30), "{place}");
                        assert_eq!(revision("1e+06"), Some(1_000_000), "{place}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_value_of_the_wrong_type_is_refused() {
        let error = format!("{:#}", snapshot(json!({"target": 1})).unwrap_err());
        assert_eq!(error, "target: invalid type: integer `1`, expected a string");
    }
}
