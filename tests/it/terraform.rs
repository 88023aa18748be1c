//! The Terraform module, as far as OpenTofu can judge it without the Juju provider.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Map, Value, json};

/// What the outputs read from the provider's resources.
const RESOURCES: &str = r#"locals {
  juju_application = { etcd = { name = var.app_name } }
  juju_offer       = { etcd = { for endpoint in var.offered_endpoints : endpoint => { url = "admin/m.${endpoint}" } } }
}"#;

fn project(name: &str) -> PathBuf {
    Path::new(crate::PROJECT).join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(project(name)).unwrap()
}

fn tofu(folder: &Path, arguments: &[&str]) -> String {
    let program = crate::sim::given("TOFU");
    let output = Command::new(program).args(arguments).current_dir(folder).env_clear().output().unwrap();
    let answer = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success(),
        "tofu {arguments:?}\n{answer}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    answer
}

#[test]
fn it_is_formatted() {
    tofu(&project("terraform"), &["fmt", "-check", "-recursive", "-no-color"]);
}

#[test]
fn its_outputs_are_the_endpoints_in_the_metadata() {
    let folder = tempfile::tempdir().unwrap();
    let outputs = read("terraform/outputs.tf").replace(" juju_", " local.juju_");
    fs::write(folder.path().join("main.tf"), read("terraform/variables.tf") + &outputs + RESOURCES).unwrap();
    let inputs = ["-var=model_uuid=1", "-var=app_name=store", r#"-var=offered_endpoints=["db"]"#];
    tofu(folder.path(), &[&["apply", "-auto-approve", "-input=false", "-no-color"], &inputs[..]].concat());
    let outputs: Value = serde_json::from_str(&tofu(folder.path(), &["output", "-json"])).unwrap();

    let metadata: Value = yaml_serde::from_str(&read("metadata.yaml")).unwrap();
    for role in ["provides", "requires"] {
        let names = metadata[role].as_object().unwrap().keys();
        let entry = |name: &str| json!({"kind": "endpoint", "name": "store", "endpoint": name});
        let wanted: Map<_, _> = names.map(|name| (name.replace('-', "_"), entry(name))).collect();
        assert_eq!(outputs[role]["value"], Value::Object(wanted), "{role} in terraform/outputs.tf");
    }
    assert_eq!(outputs["offers"]["value"], json!({"db": {"kind": "offer", "url": "admin/m.db"}}));
}

/// The names of the blocks of one kind in a file of the module, in order.
fn blocks(file: &str, kind: &str) -> Vec<String> {
    let text = read(&format!("terraform/{file}"));
    let names = text.lines().filter_map(|line| line.strip_prefix(kind)?.split('"').nth(1));
    names.map(ToOwned::to_owned).collect()
}

#[test]
fn every_input_is_used_and_documented_in_alphabetical_order() {
    let (inputs, outputs) = (blocks("variables.tf", "variable"), blocks("outputs.tf", "output"));
    assert!(inputs.is_sorted() && outputs.is_sorted(), "{inputs:?} {outputs:?}");

    let main = read("terraform/main.tf");
    let names = main.split("var.").skip(1);
    let mut used: Vec<_> =
        names.filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric() && c != '_').next()).collect();
    used.sort_unstable();
    used.dedup();
    assert_eq!(used, inputs, "the inputs that terraform/main.tf uses");

    let page = read("terraform/README.md");
    let rows: Vec<_> = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(rows, [inputs, outputs].concat(), "the tables in terraform/README.md");
}
