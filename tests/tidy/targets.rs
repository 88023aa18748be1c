//! The filters of `.config/nextest.toml`. One that matches nothing is no error for nextest, so a scenario or an
//! assertion could vanish from all targets without a word.

use std::fs;

use super::{expect_none, project};

const CONFIG: &str = include_str!("../../.config/nextest.toml");

fn module(name: &str) -> String {
    fs::read_to_string(project().join(format!("tests/it/{name}.rs"))).unwrap_or_default()
}

#[test]
fn scenarios_for_booted_machines_exist() {
    let named = CONFIG.lines().filter_map(|line| line.strip_prefix("    or test(")?.split(')').next());
    let named: Vec<&str> = named.collect();
    assert!(named.len() > 10, "found only {named:?}");
    let kinds = module("main");
    let exists = |path: &&str| {
        let mut parts = path.split("::").filter(|part| !part.is_empty());
        let tests = module(parts.next().unwrap());
        let Some(name) = parts.find(|part| *part != "long") else { return !tests.is_empty() };
        let is_long = tests.split("\nmod long").skip(1).any(|long| long.contains(name));
        let is_there = tests.contains(&format!("fn {name}(")) && is_long == path.contains("::long::");
        let Some(version) = parts.last() else { return is_there };
        let kind = kinds.split(&format!("({version} = ")).nth(1).and_then(|rest| rest.split(')').next());
        let listed =
            tests.split(&format!("on_kinds!({name}: ")).nth(1).and_then(|rest| rest.split(')').next());
        let listed = listed.and_then(|all| all.split("; ").nth(usize::from(path.contains("other_versions"))));
        is_there && listed.is_some_and(|listed| listed.split(", ").any(|one| Some(one) == kind))
    };
    expect_none(
        named.into_iter().filter(|path| !exists(path)).map(|path| format!("there is no test {path}")),
    );
}

/// `make test-all` asserts durations only loosely, so a long target must run every scenario that states one.
#[test]
fn modules_that_make_faults_leaves_out_have_no_limit_on_time() {
    let left_out =
        CONFIG.split("test(/::long::/) or not test(/^(").nth(1).unwrap().split(')').next().unwrap();
    let has_limit = |name: &&str| {
        let short = module(name).split("\nmod long").next().unwrap().to_owned();
        assert!(!short.is_empty(), "there is no module {name}");
        let is_on_booted_machines = CONFIG.contains(&format!("or test({name}::)"));
        !is_on_booted_machines && [".stop(", "assert_at_most("].iter().any(|call| short.contains(call))
    };
    expect_none(left_out.split('|').filter(has_limit).map(|name| format!("make faults must run {name}")));
}
