//! network-get and unit-get. Every endpoint is bound to the model's only space, `alpha`; addresses are IPv4.

use std::net::Ipv4Addr;

use serde_json::{Map, Value, json};

use crate::model::IMPLICIT;

use super::format::Printed;
use super::relation::relation_id;
use super::{Answer, Call, ToolError};

pub(super) fn unit_get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let setting = call.parsed.first("no setting specified")?;
    if setting != "private-address" && setting != "public-address" {
        return Err(ToolError::usage(format!("unknown setting {setting:?}")));
    }
    call.parsed.at_most(1)?;
    let missing = format!("{} not found", setting.replace('-', " "));
    let address = call.store.read(|model| model.address_of(&call.context.unit));
    let address = address.ok_or_else(|| ToolError::failed(missing))?;
    Ok(Answer::Value(Printed::Value(json!(address.to_string()))))
}

pub(super) fn network_get(call: &mut Call<'_>) -> Result<Answer, ToolError> {
    let binding = call.parsed.first("no arguments specified")?.to_owned();
    if binding.is_empty() {
        return Err(ToolError::usage("no binding name specified"));
    }
    let is_public = is_across_models(call, &binding)?;
    call.parsed.at_most(1)?;
    let found = call.store.read(|model| {
        let unit = model.units.get(&call.context.unit)?;
        let metadata = &model.applications.get(&unit.application)?.charm.declared.metadata;
        let is_declared = metadata.endpoints.contains_key(&binding)
            || metadata.extra_bindings.contains(&binding)
            || binding == IMPLICIT;
        let address = model.address_of(&unit.name)?;
        is_declared.then(|| (address, model.network.cidr()))
    });
    let Some((address, cidr)) = found else {
        return Err(ToolError::failed(format!("no network config found for binding {binding:?}")));
    };
    if call.parsed.is_on("primary-address") {
        return Ok(Answer::Value(Printed::Value(json!(address.to_string()))));
    }
    let ingress = if is_public { public(address) } else { address };
    let selected: Vec<(&str, Value)> = [
        ("bind-address", json!(address.to_string())),
        ("egress-subnets", json!([format!("{ingress}/32")])),
        ("ingress-address", json!(ingress.to_string())),
    ]
    .into_iter()
    .filter(|(name, _)| call.parsed.is_on(name))
    .collect();
    Ok(Answer::Value(match selected.as_slice() {
        [] => Printed::Different(
            structure(address, ingress, &cidr, false),
            structure(address, ingress, &cidr, true),
        ),
        [(_, Value::Array(_))] => Printed::Strings(vec![format!("{ingress}/32")]),
        [(_, one)] => Printed::Value(one.clone()),
        several => {
            let map: Map<String, Value> =
                several.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
            Printed::Value(Value::Object(map))
        }
    }))
}

/// Juju answers for the relation that `-r` names, or else for the hook's own, which must still exist. That
/// changes the answer only for the relation's own endpoint.
fn is_across_models(call: &Call<'_>, binding: &str) -> Result<bool, ToolError> {
    if call.parsed.value("r").is_none() && call.context.relation().is_none() {
        return Ok(false);
    }
    let id = relation_id(call)?;
    let is_its_endpoint = call.context.relations.get(&id).is_some_and(|known| known.endpoint == binding);
    call.store.read(|model| match model.relations.get(&id) {
        Some(relation) if relation.is_hidden => Err(ToolError::failed(format!("relation {id} not found"))),
        relation => Ok(is_its_endpoint && relation.is_some_and(|relation| relation.is_cross_model)),
    })
}

/// What a cloud translates to a machine's address. The range is reserved for examples, and no machine has a
/// route to it.
fn public(address: Ipv4Addr) -> Ipv4Addr {
    Ipv4Addr::new(203, 0, 113, address.octets()[3])
}

/// The complete answer; `for_yaml` adds the duplicate keys that old clients read.
fn structure(address: Ipv4Addr, ingress: Ipv4Addr, cidr: &str, for_yaml: bool) -> Value {
    let [a, b, c, d] = address.octets();
    let mac = format!("02:00:{a:02x}:{b:02x}:{c:02x}:{d:02x}");
    let mut entry = json!({"hostname": "", "value": address.to_string(), "cidr": cidr});
    let mut interface = json!({"mac-address": mac, "interface-name": "eth0"});
    if for_yaml {
        entry["address"] = json!(address.to_string());
        interface["macaddress"] = json!(mac);
        interface["interfacename"] = json!("eth0");
    }
    interface["addresses"] = json!([entry]);
    json!({
        "bind-addresses": [interface],
        "egress-subnets": [format!("{ingress}/32")],
        "ingress-addresses": [ingress.to_string()],
    })
}
