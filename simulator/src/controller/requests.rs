//! Dispatches requests.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::agent::Engine;
use crate::api::Request;

use super::replies::{Answers, change, to_value};
use super::{
    applications, configuration, lab, report, resources, secrets, show, storage, tasks, units, wait,
};

/// Carries out a request. Error texts are Juju's where it has one.
pub async fn carry_out(
    engine: &Arc<Engine>,
    request: Request,
    answers: &mut Answers,
) -> Result<Value, String> {
    match request {
        Request::Deploy(deploy) => applications::deploy(engine, deploy),
        Request::Refresh(refresh) => applications::refresh(engine, &refresh),
        Request::RemoveApplication { application, force, destroy_storage } => {
            applications::remove(engine, &application, force, destroy_storage).await
        }
        Request::Expose { application, exposed } => change(engine, &application, |it| it.exposed = exposed),
        Request::Trust { application, trusted } => change(engine, &application, |it| {
            it.trust = trusted;
            it.announce_config();
        }),
        Request::Integrate { left, right } => {
            engine.store.try_update(|model| model.integrate(&left, &right)).map(|id| json!({ "id": id }))
        }
        Request::RemoveRelation { left, right, force } => {
            engine.store.try_update(|model| model.remove_relation(&left, &right, force)).map(|()| Value::Null)
        }
        Request::AddUnit { application, units, storage, attach, to } => {
            units::add(engine, &application, units, &storage, &attach, &to)
        }
        Request::RemoveUnit { units, force, destroy_storage } => {
            units::remove(engine, &units, force, destroy_storage).await
        }
        Request::Resolved { unit, no_retry } => units::resolve(engine, &unit, no_retry),
        Request::Exec { unit, command, timeout_ms } => units::exec(engine, &unit, command, timeout_ms).await,
        Request::RecordExec { target, results } => tasks::record_exec(engine, target, results),
        Request::Machine { unit } => units::locate(engine, &unit).await,
        Request::ConfigGet { application, option } => {
            configuration::get(engine, &application, option.as_deref())
        }
        Request::ConfigSet { application, set, reset } => {
            configuration::set(engine, &application, &set, &reset)
        }
        Request::ModelConfig { set, reset } => configuration::model(engine, set, &reset),
        Request::Run { units, action, parameters } => tasks::run(engine, &units, &action, parameters),
        Request::WaitTask { id, timeout_ms } => tasks::follow(engine, &id, timeout_ms, answers).await,
        Request::ShowTask { id } => tasks::show(engine, &id),
        Request::Operations { id } => tasks::operations(engine, id.as_deref()),
        Request::CancelTask { id } => tasks::cancel(engine, &id).await,
        Request::Actions { application } => tasks::actions(engine, &application),
        Request::Status => to_value(&engine.store.read(report::status)),
        Request::ShowUnit { unit } => engine.store.read(|model| show::unit(model, &unit)),
        Request::ShowModel => Ok(engine.store.read(show::model)),
        Request::Secret(request) => secrets::carry_out(engine, request),
        Request::AttachResource { application, resource, file } => {
            resources::attach(engine, &application, &resource, &file)
        }
        Request::Resources { application } => resources::list(engine, &application),
        Request::AddStorage { unit, name, spec } => storage::add(engine, &unit, &name, &spec),
        Request::AttachStorage { unit, storage } => {
            engine.store.try_update(|model| model.attach_storage(&unit, &storage)).map(|()| Value::Null)
        }
        Request::DetachStorage { storage } => storage::detach(engine, &storage),
        Request::DebugLog { follow, include, lines, level } => {
            wait::debug_log(engine, follow, &include, lines, level.as_deref(), answers).await
        }
        Request::Wait(wanted) => wait::until(engine, &wanted).await,
        Request::Lab(fault) => lab::carry_out(engine, fault).await,
        Request::Destroy => Ok(Value::Null),
    }
}
