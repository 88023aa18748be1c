//! Generates constants and lists of tests from the tables of tested versions, for `it/versions.rs`. Rust needs the name
//! of each test at compile time.
#![allow(
    clippy::expect_used,
    clippy::disallowed_methods,
    reason = "a build script reads and writes plain files, and fails the build by panicking"
)]

use std::path::Path;
use std::{env, fs};

/// The Juju version of every kind of model that does not name another.
const USUAL_JUJU: &str = "3.6";
/// The oldest release of the charm from which a refresh converts no backups. Older ones have tests of their own.
const OLDEST_UNCONVERTED: &str = "0.3.0";

/// A version of Juju with a minor version of etcd.
#[derive(Clone, Copy, PartialEq)]
struct Kind<'a> {
    juju: &'a str,
    etcd: &'a str,
}

impl Kind<'_> {
    fn expression(self) -> String {
        let Kind { juju, etcd } = self;
        format!(
            r#"crate::sim::Kind {{ juju: "{juju}", channel: "{etcd}/stable", machines: None, wakes: true }}"#
        )
    }

    fn test(self) -> String {
        test(&format!("juju_{}_etcd_{}", self.juju, self.etcd), &self.expression())
    }
}

fn main() {
    let channels = first_column("../scripts/etcd/versions");
    let releases = first_column("../scripts/releases");
    let code = [kinds(&channels), upgrade_path(&channels), refreshes(&releases)].concat();
    let directory = env::var("OUT_DIR").expect("cargo sets OUT_DIR");
    fs::write(Path::new(&directory).join("versions.rs"), code).expect("cannot write the generated code");
}

fn first_column(table: &str) -> Vec<String> {
    println!("cargo::rerun-if-changed={table}");
    let text = fs::read_to_string(table).expect(table);
    let rows = text.lines().filter(|row| !row.starts_with('#'));
    rows.filter_map(|row| row.split_whitespace().next()).map(str::to_owned).collect()
}

/// A test that calls the function `scenario` of its module.
fn test(name: &str, argument: &str) -> String {
    format!("#[test] fn {}() {{ scenario({argument}); }}\n", name.replace('.', "_"))
}

/// The constants for the kinds of model, and the macro `tests_on`.
fn kinds(channels: &[String]) -> String {
    let minors = channels.iter().filter_map(|channel| channel.strip_suffix("/stable"));
    let usual = Vec::from_iter(minors.map(|etcd| Kind { juju: USUAL_JUJU, etcd }));
    let last = usual.len() - 1;
    let old = Kind { juju: "2.9", ..usual[0] };
    let newest = Kind { juju: "4.0", ..usual[last] };
    let all = [&[old], &usual[1..last], &[newest]].concat();
    let named = [
        ("OLD", old),
        ("OLD_ETCD", usual[0]),
        ("PRESENT", Kind { juju: USUAL_JUJU, etcd: "3.5" }),
        ("NEXT", Kind { juju: USUAL_JUJU, etcd: "3.6" }),
        ("SECOND_NEWEST", usual[last - 1]),
        ("NEWEST_ETCD", usual[last]),
        ("NEWEST", newest),
    ];

    let expressions = Vec::from_iter(all.iter().map(|kind| kind.expression())).join(", ");
    let mut code = format!("pub const ALL: [crate::sim::Kind; {}] = [{expressions}];\n", all.len());
    let mut sets = vec![("ALL", all), ("ALL_WITHOUT_JUJU_4", [&[old], &usual[1..]].concat())];
    for (name, kind) in named {
        code += &format!("pub const {name}: crate::sim::Kind = {};\n", kind.expression());
        sets.push((name, vec![kind]));
    }

    code += "macro_rules! tests_on {\n";
    for (name, kind) in named {
        code += &format!("({name}) => {{ {} }};\n", kind.test());
        for (set, members) in &sets {
            let tests: String = members.iter().filter(|it| **it != kind).map(|it| it.test()).collect();
            code += &format!("({set} except {name}) => {{ {tests} }};\n");
        }
    }
    code + "}\n"
}

/// The constant `UPGRADE_PATH`, and the macro `tests_on_upgrade_path`.
fn upgrade_path(channels: &[String]) -> String {
    let by_minor = channels.chunk_by(|one, next| minor(one) == minor(next));
    let path = Vec::from_iter(by_minor.filter_map(<[String]>::last));
    let mut tests = String::new();
    for (index, channel) in path.iter().enumerate() {
        tests += &test(&format!("starting_on_etcd_{}", minor(channel)), &index.to_string());
    }
    format!(
        "pub const UPGRADE_PATH: &[&str] = &{path:?};\n\
         macro_rules! tests_on_upgrade_path {{ () => {{ {tests} }}; }}\n"
    )
}

fn minor(channel: &str) -> &str {
    channel.split_once('/').expect("a channel has the form 3.6/stable").0
}

/// The macro `tests_from_releases`, and the release to which a cluster can be refreshed back.
fn refreshes(releases: &[String]) -> String {
    let oldest = releases.iter().position(|release| release == OLDEST_UNCONVERTED);
    let mut tests = String::new();
    for release in &releases[oldest.expect("scripts/releases lacks OLDEST_UNCONVERTED")..] {
        tests += &test(&format!("from_{release}"), &format!("{release:?}"));
    }
    let previous = releases.last().expect("scripts/releases has no release");
    format!(
        "macro_rules! tests_from_releases {{ () => {{ {tests} }}; }}\npub const PREVIOUS_RELEASE: &str = {previous:?};\n"
    )
}
