//! Reference pages generated from what Juju reads, so that the two cannot differ. `scripts/reference` writes
//! them.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use serde_json::{Map, Value};

/// The most characters in an action's description. `juju actions` prints every description in full.
const DESCRIPTION_MAX: usize = 200;

/// Compares a page of docs/reference with the expected text, or writes it for `scripts/reference`.
fn check(name: &str, wanted: &str) {
    let path = Path::new(crate::PROJECT).join("docs/reference").join(name);
    if std::env::var_os("WRITE_REFERENCE").is_some() {
        fs::write(&path, wanted).unwrap();
    }
    let found = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(found, wanted, "docs/reference/{name} is not up to date: run scripts/reference");
}

#[test]
fn options_are_those_of_config_yaml() {
    let config: Value = yaml_serde::from_str(include_str!("../../config.yaml")).unwrap();
    let mut page = "# Options\n\nGenerated from `config.yaml` by `scripts/reference`. See [how to change \
                    them](../how-to/change-options.md).\n\n\
                    | option | type | default | meaning |\n| --- | --- | --- | --- |\n"
        .to_owned();
    for (name, option) in config["options"].as_object().unwrap() {
        let _ = writeln!(
            page,
            "| `{name}` | {} | {} | {} |",
            option["type"].as_str().unwrap(),
            default(option),
            cell(option)
        );
    }
    check("options.md", &page);
}

#[test]
fn actions_are_those_of_actions_yaml() {
    let actions = declared_actions();
    let details = action_details();
    let mut page = "# Actions\n\nGenerated from `actions.yaml` and `actions.md.in` by `scripts/reference`. \
                    Run an action with `juju run UNIT ACTION \
                    [PARAMETER=VALUE…]`. If it fails, it says why and what to do, but `juju run` still exits with \
                    0: see [actions in scripts](../how-to/automate.md#run-an-action).\n"
        .to_owned();
    let shared = shared_parameters(&actions);
    page += "\nSeveral actions share these parameters:\n";
    page += &parameter_table(&shared);
    for (name, action) in &actions {
        let _ = writeln!(page, "\n## {name}\n\n{}", cell(action));
        if let Some(text) = details.get(name.as_str()) {
            let _ = writeln!(page, "\n{text}");
        }
        if is_alias(action) {
            continue;
        }
        let (common, own): (Parameters, Parameters) =
            parameters(action).into_iter().partition(|parameter| shared.contains(parameter));
        if !own.is_empty() {
            page += &parameter_table(&own);
        }
        if !common.is_empty() {
            let names = Vec::from_iter(common.iter().map(|(name, _)| format!("`{name}`")));
            let _ = writeln!(page, "\n[Shared parameters](#actions): {}.", names.join(", "));
        }
    }
    check("actions.md", &page);
}

#[test]
fn descriptions_are_those_of_a_short_list_of_actions() {
    for (name, action) in declared_actions() {
        let length = action["description"].as_str().unwrap().trim().chars().count();
        assert!(
            length <= DESCRIPTION_MAX,
            "actions.yaml: the description of {name} has {length} characters, and the limit is \
             {DESCRIPTION_MAX}: move the details to its parameters or to docs/reference/actions.md.in"
        );
    }
}

#[test]
fn actions_with_details_are_those_of_actions_yaml() {
    let actions = declared_actions();
    for name in action_details().into_keys() {
        assert!(
            actions.contains_key(name),
            "docs/reference/actions.md.in: {name} is not in actions.yaml: rename or remove its section"
        );
    }
}

fn declared_actions() -> Map<String, Value> {
    yaml_serde::from_str(include_str!("../../actions.yaml")).unwrap()
}

/// The text of each section of `actions.md.in`, by its heading.
fn action_details() -> BTreeMap<&'static str, &'static str> {
    let mut details = BTreeMap::new();
    for section in include_str!("../../docs/reference/actions.md.in").split("\n## ").skip(1) {
        let (name, text) = section.split_once('\n').unwrap_or((section, ""));
        let earlier = details.insert(name, text.trim());
        assert!(earlier.is_none(), "docs/reference/actions.md.in: {name} has two sections: merge them");
    }
    details
}

type Parameters = Vec<(String, Value)>;

fn parameters(action: &Value) -> Parameters {
    action["params"].as_object().cloned().unwrap_or_default().into_iter().collect()
}

fn is_alias(action: &Value) -> bool {
    cell(action).starts_with("An alias of ")
}

/// The parameters that at least three actions declare with the same words. Aliases do not count.
fn shared_parameters(actions: &Map<String, Value>) -> Parameters {
    let originals = actions.values().filter(|action| !is_alias(action));
    let all = Parameters::from_iter(originals.flat_map(parameters));
    let mut shared = Parameters::new();
    for parameter in &all {
        let uses = all.iter().filter(|other| *other == parameter).count();
        if uses >= 3 && !shared.contains(parameter) {
            shared.push(parameter.clone());
        }
    }
    shared
}

fn parameter_table(parameters: &Parameters) -> String {
    let mut table = "\n| parameter | type | default | meaning |\n| --- | --- | --- | --- |\n".to_owned();
    for (name, parameter) in parameters {
        let _ = writeln!(
            table,
            "| `{name}` | {} | {} | {} |",
            kind(parameter),
            default(parameter),
            cell(parameter)
        );
    }
    table
}

fn kind(parameter: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    match (&parameter["type"], &parameter["enum"]) {
        (_, Value::Array(values)) => values.iter().map(text).collect::<Vec<_>>().join(" or "),
        (Value::Array(types), _) => types.iter().map(text).collect::<Vec<_>>().join(" or "),
        (one, _) => text(one),
    }
}

fn default(of: &Value) -> String {
    match &of["default"] {
        Value::Null => "none".to_owned(),
        Value::String(text) if text.is_empty() => "empty".to_owned(),
        Value::String(text) => format!("`{text}`"),
        other => format!("`{other}`"),
    }
}

/// A description on one line, safe for a table cell.
fn cell(of: &Value) -> String {
    let words: Vec<&str> = of["description"].as_str().unwrap().split_whitespace().collect();
    words.join(" ").replace('|', "\\|").replace('<', "&lt;")
}
