//! House rules as tests: reminders that must not be shipped, and the direction of dependencies.
//!
//! Rules about code apply only to what is shipped: comments and test modules may do as they like.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "a helper that panics has failed its test"
)]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Something that only some files may mention. `src/x` means `src/x.rs` and everything in `src/x/`.
struct Boundary {
    why: &'static str,
    inside: &'static [&'static str],
    forbidden: &'static [&'static str],
}

/// The crates keep the layers apart. These are the boundaries inside one of them.
const BOUNDARIES: &[Boundary] = &[
    Boundary {
        why: "observing and acting ask no rule: what they need is in the step, or follows from the world",
        inside: &["src/act", "src/observe", "src/servers", "crates/rules/src/world"],
        forbidden: &["rules::decide", "crate::decide", "decide::"],
    },
    Boundary {
        why: "the YAML library is behind one small module",
        inside: &["crates/ports/src", "simulator/src"],
        forbidden: &["yaml_serde"],
    },
    Boundary {
        why: "only the rules advise giving up a member, since the checker sees what they say",
        inside: &["src", "crates/backups/src", "crates/ports/src", "crates/rules/src/world"],
        forbidden: &[
            "remove-unit",
            "etcdctl member remove",
            "action recover-quorum",
            "recover-quorum action",
            "blkdiscard",
        ],
    },
    Boundary {
        why: "crates/backups/src/shutdown.rs stops etcd, so that no stop waits for watches",
        inside: &["src", "crates/backups/src"],
        forbidden: &["etcd_service().stop(", "etcd_service().restart(", "etcd_service().disable_now("],
    },
    port(&["crates/ports/src/juju"], &["crate::host", "crate::etcd", "crate::tls"]),
    port(&["crates/ports/src/host"], &["crate::juju", "crate::etcd", "crate::tls"]),
    port(&["crates/ports/src/etcd"], &["crate::juju", "crate::host", "crate::tls"]),
    port(&["crates/ports/src/tls"], &["crate::juju", "crate::host", "crate::etcd"]),
    Boundary {
        why: "the simulator runs any charm: it knows nothing of etcd's",
        inside: &["simulator/src"],
        forbidden: &["etcd_charm", "etcd-charm"],
    },
];

const fn port(inside: &'static [&'static str], forbidden: &'static [&'static str]) -> Boundary {
    Boundary { why: "the ports know nothing of each other", inside, forbidden }
}

struct Source {
    /// Relative to the project, with forward slashes.
    path: String,
    text: String,
}

impl Source {
    fn is_inside(&self, places: &[&str]) -> bool {
        let mut rests = places.iter().filter_map(|place| self.path.strip_prefix(place));
        rests.any(|rest| rest == ".rs" || rest.starts_with('/'))
    }

    /// The numbered lines that are shipped: without comments and in-file test modules.
    fn shipped_lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let end = self.text.find("#[cfg(test)]\nmod tests {").unwrap_or(self.text.len());
        let lines = self.text[..end].lines().enumerate().map(|(index, line)| (index + 1, line.trim()));
        lines.filter(|(_, line)| !line.starts_with("//"))
    }

    /// The files of modules that are declared here only for tests.
    fn test_modules(&self) -> Vec<String> {
        let path = Path::new(&self.path);
        let parent = path.parent().unwrap_or(Path::new(""));
        let folder = match path.file_stem().and_then(|stem| stem.to_str()) {
            Some("mod" | "main" | "lib") | None => parent.to_owned(),
            Some(stem) => parent.join(stem),
        };
        let text = self.text.replace("any(test, feature = \"testing\")", "test");
        let declared = text.split("#[cfg(test)]\n").skip(1).filter_map(|after| {
            let line = after.lines().next()?.trim().strip_suffix(';')?;
            line.rsplit_once("mod ").map(|(_, name)| name.to_owned())
        });
        declared.map(|name| format!("{}/{name}.rs", folder.display())).collect()
    }
}

fn project() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn collect(folder: &Path, found: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for path in entries.map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            collect(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// Every text file in the project that people write, sorted by path.
fn sources() -> Vec<Source> {
    let mut files = Vec::new();
    for folder in
        [".ci", ".config", ".github", "crates", "docs", "scripts", "simulator", "src", "templates", "tests"]
    {
        collect(&project().join(folder), &mut files);
    }
    files.extend(
        fs::read_dir(project()).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_file()),
    );
    files.sort();
    let generated = |path: &PathBuf| path.ends_with("Cargo.lock") || path.ends_with("LICENSE");
    let readable = files.into_iter().filter(|path| !generated(path)).filter_map(|path| {
        let text = fs::read_to_string(&path).ok()?;
        Some(Source { path: path.strip_prefix(project()).unwrap().to_str()?.to_owned(), text })
    });
    readable.collect()
}

fn rust_files() -> Vec<Source> {
    sources().into_iter().filter(|source| source.path.ends_with(".rs")).collect()
}

/// Fails with all complaints at once, one per line.
fn expect_none(complaints: impl IntoIterator<Item = String>) {
    let complaints = Vec::from_iter(complaints);
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

#[test]
fn every_rust_file_starts_with_its_purpose() {
    let silent = rust_files().into_iter().filter(|source| !source.text.starts_with("//! "));
    expect_none(silent.map(|source| format!("{}: does not start with `//! `", source.path)));
}

#[test]
fn nothing_is_left_for_later() {
    // Assembled here, so that this file does not report itself.
    let words =
        [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("unimplemented", "!"), concat!("to", "do!(")];
    let mut complaints = Vec::new();
    for source in sources() {
        for (index, line) in source.text.lines().enumerate() {
            let found = words.iter().filter(|word| line.contains(**word));
            complaints.extend(found.map(|word| format!("{}:{}: {word}", source.path, index + 1)));
        }
    }
    expect_none(complaints);
}

#[test]
fn dependencies_point_one_way() {
    let files = rust_files();
    let test_modules: BTreeSet<_> = files.iter().flat_map(Source::test_modules).collect();
    let mut complaints = Vec::new();
    for boundary in BOUNDARIES {
        let concerned = files.iter().filter(|source| {
            source.is_inside(boundary.inside)
                // The module that wraps the YAML library.
                && !source.path.ends_with("/yaml.rs")
                && !test_modules.contains(&source.path)
        });
        for source in concerned {
            for (number, line) in source.shipped_lines() {
                let found = boundary.forbidden.iter().find(|needle| line.contains(**needle));
                complaints.extend(
                    found.map(|needle| format!("{}:{number}: {needle} ({})", source.path, boundary.why)),
                );
            }
        }
    }
    expect_none(complaints);
}

/// The backups' decisions share a crate with the code that carries them out, so its `clippy.toml` cannot guard them.
#[test]
fn files_that_call_themselves_pure_do_no_io() {
    let forbidden =
        ["::clock;", "clock::", "::process", "files::", "std::env", "std::fs", "tokio::", "::now("];
    let is_pure = |source: &Source| {
        source.text.lines().take_while(|line| line.starts_with("//!")).any(|line| line.contains(" Pure."))
    };
    let mut complaints = Vec::new();
    for source in rust_files().into_iter().filter(is_pure) {
        let impure = source.shipped_lines().filter(|(_, line)| forbidden.iter().any(|it| line.contains(it)));
        complaints.extend(impure.map(|(number, line)| format!("{}:{number}: {line}", source.path)));
    }
    expect_none(complaints);
}

/// Clippy makes each function that calls a banned one declare an exemption, so banning every exempt function leaves the
/// rules no indirect way to I/O.
#[test]
fn every_function_that_does_io_in_the_rules_crate_is_banned_for_the_rules() {
    let banned = fs::read_to_string(project().join("crates/rules/clippy.toml")).unwrap();
    let mut complaints = Vec::new();
    for source in rust_files().into_iter().filter(|source| source.is_inside(&["crates/rules/src/state"])) {
        let module = source.path["crates/rules/src/".len()..].trim_end_matches(".rs").replace('/', "::");
        let mut owner = String::new();
        let mut lines = source.text.lines();
        while let Some(line) = lines.next() {
            if let Some(name) = line.strip_prefix("impl ") {
                owner = format!("{}::", name.trim_end_matches(" {"));
            } else if line == "}" {
                owner.clear();
            } else if line.contains("clippy::disallowed_") {
                let signature = lines.next().and_then(|next| next.split_once("fn "));
                let Some(name) = signature.and_then(|(_, rest)| rest.split(['(', '<']).next()) else {
                    complaints.push(format!("{}: only a single function may be exempt: {line}", source.path));
                    continue;
                };
                let entry = format!("\"etcd_charm_rules::{module}::{owner}{name}\"");
                if !banned.contains(&entry) {
                    complaints.push(format!("crates/rules/clippy.toml: add {entry} to disallowed-methods"));
                }
            }
        }
    }
    expect_none(complaints);
}

#[test]
fn charm_and_simulator_share_no_code() {
    let read = |path: &str| fs::read_to_string(project().join(path)).unwrap();
    assert!(!read("simulator/Cargo.toml").contains("etcd-charm"), "the simulator depends on the charm");
    let charm = read("Cargo.toml");
    assert!(!charm.contains("path = \"simulator\""), "the charm depends on the simulator");
}

/// The text in backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

#[test]
fn pages_for_contributors_name_only_what_exists() {
    let mut complaints = Vec::new();
    let pages = [
        "ARCHITECTURE.md",
        "tests/it/incidents.md",
        "tests/known-failures.md",
        "CONTRIBUTING.md",
        "GLOSSARY.md",
        "SECURITY.md",
        "CHANGELOG.md",
        "docs/internals/testing.md",
    ];
    for page in pages {
        let text = fs::read_to_string(project().join(page)).unwrap();
        let is_file = |name: &str| {
            let folder = name.split_once('/').map(|(folder, _)| folder);
            folder.is_some_and(|folder| !folder.is_empty() && project().join(folder).is_dir())
                && !name.contains("NAME")
                // Build output may not exist yet.
                && folder != Some("target")
        };
        for path in quoted(&text).filter(|name| is_file(name)) {
            let program = path.split(' ').next().unwrap();
            if !project().join(program).exists() {
                complaints.push(format!("{page}: {path} does not exist"));
            }
        }
        let base = project().join(Path::new(page).parent().unwrap());
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if !target.starts_with("https://") && !base.join(target.split('#').next().unwrap()).exists() {
                complaints.push(format!("{page}: {target} does not exist"));
            }
        }
        // A name that follows its file: `src/x.rs`: `name`.
        for (before, after) in text.match_indices("`: `").map(|(at, sign)| text.split_at(at + sign.len())) {
            let path = before.rsplit('`').nth(2).unwrap();
            let name = after.split('`').next().unwrap();
            let there = fs::read_to_string(project().join(path)).unwrap_or_default();
            if !there.contains(name) {
                complaints.push(format!("{page}: {path} has no {name}"));
            }
        }
    }
    expect_none(complaints);
}

/// The code map describes areas, not modules. Each directory must appear as its path with a trailing slash.
#[test]
fn the_code_map_names_every_crate_and_source_directory() {
    let text = fs::read_to_string(project().join("ARCHITECTURE.md")).unwrap();
    let map = text.split_once("## Code map").unwrap().1.split_once("\n## ").unwrap().0;
    let named: BTreeSet<&str> = quoted(map).collect();
    let manifest = fs::read_to_string(project().join("Cargo.toml")).unwrap();
    let members = manifest.lines().find_map(|line| line.strip_prefix("members = ")).unwrap();
    // Crates that a pattern such as `crates/*` selects are found by their manifests below.
    let mut folders: BTreeSet<&str> =
        members.split('"').skip(1).step_by(2).filter(|member| !member.contains('*')).collect();
    let files = sources();
    for source in files.iter().filter(|source| !source.path.starts_with('.')) {
        folders.extend(source.path.strip_suffix("/Cargo.toml"));
        folders.extend(source.path.split_once('/').map(|(top, _)| top));
    }
    assert!(folders.contains("src") && folders.contains("crates/rules"), "found only {folders:?}");
    let paths = folders.into_iter().map(|folder| format!("{folder}/"));
    let unnamed = paths.filter(|path| !named.contains(path.as_str()));
    expect_none(unnamed.map(|path| format!("ARCHITECTURE.md: the code map does not name `{path}`")));
}

#[test]
fn the_changelog_knows_this_version() {
    let read = |path: &str| fs::read_to_string(project().join(path)).unwrap();
    let manifest = read("Cargo.toml");
    let version =
        manifest.lines().find_map(|line| line.strip_prefix("version = ")).unwrap().trim_matches('"');
    let changelog = read("CHANGELOG.md");
    assert!(changelog.contains(&format!("\n## {version}\n")), "CHANGELOG.md has no section for {version}");
}

#[test]
fn shipped_lines_leave_out_comments_and_tests() {
    let text = "//! Head.\nuse a;\n    // why\nfn b() {}\n\n#[cfg(test)]\nmod tests {\n    use c;\n}\n";
    let source = Source { path: "src/x.rs".into(), text: text.into() };
    let shipped: Vec<_> = source.shipped_lines().filter(|(_, line)| !line.is_empty()).collect();
    assert_eq!(shipped, [(2, "use a;"), (4, "fn b() {}")]);
}

#[test]
fn test_modules_are_found_beside_their_parent() {
    let text = "mod a;\n#[cfg(test)]\nmod fake;\n#[cfg(test)]\npub(crate) mod tests;\n";
    let of = |path: &str| Source { path: path.into(), text: text.into() }.test_modules();
    assert_eq!(of("src/juju/tools.rs"), ["src/juju/tools/fake.rs", "src/juju/tools/tests.rs"]);
    assert_eq!(of("src/juju/mod.rs"), ["src/juju/fake.rs", "src/juju/tests.rs"]);
}
