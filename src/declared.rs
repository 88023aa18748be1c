//! Holds the code and the files that Juju reads together: whatever only one of them declares fails a test.

mod links;

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::yaml;
use etcd_charm_rules::options::Options;
use etcd_charm_rules::relations::{Endpoint, Role};
use serde_json::{Map, Value, json};
use strum::{EnumMessage as _, IntoEnumIterator as _};

use crate::actions::Action;

/// The defaults in a list of options or parameters.
fn defaults(list: &Value) -> Map<String, Value> {
    list.as_object().into_iter().flatten().map(|(name, one)| (name.clone(), one["default"].clone())).collect()
}

#[test]
fn endpoints_are_those_of_metadata_yaml() {
    let metadata: Value = yaml::from_str(include_str!("../metadata.yaml")).unwrap();
    for (section, role) in [("provides", Role::Provides), ("requires", Role::Requires)] {
        let listed: BTreeSet<&str> =
            metadata[section].as_object().unwrap().keys().map(String::as_str).collect();
        let described = Endpoint::ALL.iter().filter(|one| one.description().role == role);
        assert_eq!(described.map(|one| one.name()).collect::<BTreeSet<_>>(), listed, "{section}");
        for name in listed {
            // Charmhub's review asks for it.
            assert!(metadata[section][name]["optional"].is_boolean(), "{name} has no key optional");
        }
    }
}

#[test]
fn the_reference_and_the_terraform_module_name_every_endpoint() {
    let page = include_str!("../docs/reference/endpoints.md");
    for name in Endpoint::ALL.iter().map(|one| one.name()) {
        assert!(page.contains(&format!("`{name}`")), "docs/reference/endpoints.md lacks `{name}`");
        let output = format!("endpoint = \"{name}\"");
        assert!(
            include_str!("../terraform/outputs.tf").contains(&output),
            "terraform/outputs.tf lacks {name}"
        );
    }
}

#[test]
fn actions_and_their_defaults_are_those_of_actions_yaml() {
    let listed: Map<String, Value> = yaml::from_str(include_str!("../actions.yaml")).unwrap();
    let listed = listed.iter().map(|(name, action)| (name.as_str(), defaults(&action["params"])));
    let mut declared = BTreeMap::new();
    for action in Action::iter() {
        let mut parameters = serde_json::to_value(&action).unwrap().as_object().unwrap().clone();
        parameters.remove("action");
        declared.extend(action.get_serializations().iter().map(|name| (*name, parameters.clone())));
    }
    assert_eq!(declared, listed.collect());
}

#[test]
fn options_and_their_defaults_are_those_of_config_yaml() {
    let config: Value = yaml::from_str(include_str!("../config.yaml")).unwrap();
    let listed = defaults(&config["options"]);
    assert_eq!(Options::parse(&listed).unwrap(), Options::parse(&Map::new()).unwrap(), "a default differs");
    for name in listed.keys() {
        let odd = Map::from_iter([(name.clone(), json!({"odd": 1}))]);
        assert_ne!(Options::parse(&odd), Options::parse(&Map::new()), "nothing reads {name}");
    }
}
