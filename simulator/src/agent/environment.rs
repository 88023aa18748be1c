//! The environment of hooks and actions, built from scratch: they inherit nothing from the agent.

use std::collections::BTreeMap;

use crate::model::agent::{Hook, HookKind};
use crate::model::{JujuVersion, Model, unit_tag, zone};
use crate::yaml;

use super::context::Context;

/// The search path for programs, after the unit's hook tools.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin";

/// A unit's charm directory inside its machine.
pub fn charm_directory(unit: &str) -> String {
    format!("/var/lib/juju/agents/{}/charm", unit_tag(unit))
}

/// All variables of a run. `dispatch_path` is, for example, `hooks/install`; `None` for `exec`.
pub fn build(model: &Model, context: &Context, dispatch_path: Option<&str>) -> BTreeMap<String, String> {
    let unit = context.unit.as_str();
    let tag = unit_tag(unit);
    let record = model.units.get(unit);
    let charm_directory = charm_directory(unit);
    let mut variables = BTreeMap::new();
    let mut set = |name: &str, value: &str| {
        variables.insert(name.to_owned(), value.to_owned());
    };
    if let Some(path) = dispatch_path {
        set("JUJU_DISPATCH_PATH", path);
    }
    set("JUJU_HOOK_NAME", &context.hook.as_ref().map(Hook::name).unwrap_or_default());
    set("JUJU_CHARM_DIR", &charm_directory);
    set("CHARM_DIR", &charm_directory);
    set("JUJU_CONTEXT_ID", &context.id);
    set("JUJU_AGENT_SOCKET_ADDRESS", &format!("/var/lib/juju/agents/{tag}/agent.socket"));
    set("JUJU_AGENT_SOCKET_NETWORK", "unix");
    set("JUJU_UNIT_NAME", unit);
    set("JUJU_MODEL_NAME", &model.name);
    set("JUJU_MODEL_UUID", &model.uuid);
    set("JUJU_API_ADDRESSES", &format!("{}:17070", model.network.gateway()));
    set("JUJU_MACHINE_ID", record.map_or("", |unit| unit.machine.as_str()));
    set("JUJU_PRINCIPAL_UNIT", record.and_then(|unit| unit.principal.as_deref()).unwrap_or_default());
    set("JUJU_AVAILABILITY_ZONE", zone(record.map_or("", |unit| unit.machine.as_str())));
    set("JUJU_VERSION", model.version.agent());
    set("CLOUD_API_VERSION", "");
    if model.version < JujuVersion::V4_0 {
        set("JUJU_SLA", "unsupported");
    }
    if model.version == JujuVersion::V2_9 {
        set("JUJU_METER_STATUS", "AMBER");
        set("JUJU_METER_INFO", "not set");
    }
    for proxy in ["http", "https", "ftp"] {
        let name = format!("JUJU_CHARM_{}_PROXY", proxy.to_ascii_uppercase());
        set(&name, model.setting(&format!("juju-{proxy}-proxy")));
    }
    set("JUJU_CHARM_NO_PROXY", model.setting("juju-no-proxy"));
    for name in ["http-proxy", "https-proxy", "ftp-proxy", "no-proxy"] {
        let value = model.setting(name);
        if !value.is_empty() {
            let variable = name.replace('-', "_");
            set(&variable, value);
            set(&variable.to_ascii_uppercase(), value);
        }
    }
    set("PATH", &format!("/var/lib/juju/tools/{tag}:{PATH}"));
    set("LANG", "C.UTF-8");
    set("TERM", "tmux-256color");
    set("DEBIAN_FRONTEND", "noninteractive");
    set("APT_LISTCHANGES_FRONTEND", "none");
    add_subject(model, context, &mut variables);
    variables
}

/// What the run is about: a relation, an action, storage or a secret.
fn add_subject(model: &Model, context: &Context, variables: &mut BTreeMap<String, String>) {
    let mut set = |name: &str, value: &str| {
        variables.insert(name.to_owned(), value.to_owned());
    };
    let Some(hook) = &context.hook else {
        let (name, task) = match &context.action {
            Some(action) => (action.name.as_str(), action.task),
            None if context.is_local_exec => return,
            // Juju runs `exec` as an action. Here, its task does not exist yet, and would follow the next operation.
            None => (model.version.exec_action(), model.sequence.tasks + 2),
        };
        set("JUJU_ACTION_NAME", name);
        set("JUJU_ACTION_UUID", &task.to_string());
        set("JUJU_ACTION_TAG", &format!("action-{task}"));
        return;
    };
    if let Some(relation) = &hook.relation {
        set("JUJU_RELATION", &relation.endpoint);
        set("JUJU_RELATION_ID", &format!("{}:{}", relation.endpoint, relation.id));
        set("JUJU_REMOTE_UNIT", relation.remote_unit.as_deref().unwrap_or_default());
        set("JUJU_REMOTE_APP", &relation.remote_application);
        if hook.kind == HookKind::RelationDeparted {
            set("JUJU_DEPARTING_UNIT", relation.departing_unit.as_deref().unwrap_or_default());
        }
    }
    if let Some(instance) = hook.storage.as_ref().and_then(|id| model.storage.get(id))
        && let Some(location) = instance.reported_location()
    {
        set("JUJU_STORAGE_ID", &instance.id);
        set("JUJU_STORAGE_LOCATION", location);
        set("JUJU_STORAGE_KIND", &yaml::word(&instance.kind));
    }
    if let Some(secret) = &hook.secret {
        set("JUJU_SECRET_ID", &format!("secret:{}", secret.id));
        set("JUJU_SECRET_LABEL", &secret.label);
        if matches!(hook.kind, HookKind::SecretRemove | HookKind::SecretExpired) {
            set("JUJU_SECRET_REVISION", &secret.revision.to_string());
        }
    }
}
