//! The packed charm as a controller and an operator get it: its content, its modes, and that it runs
//! anywhere.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use zip::ZipArchive;

use crate::sim::given;

/// What a controller needs, what the store shows and what licenses ask for; nothing else except for the links.
const FILES: [&str; 10] = [
    "LICENSE",
    "README.md",
    "THIRD-PARTY-NOTICES",
    "actions.yaml",
    "config.yaml",
    "dispatch",
    "icon.svg",
    "manifest.yaml",
    "metadata.yaml",
    "version",
];

/// Directories of links to `dispatch`.
const LINKS: [&str; 2] = ["actions", "hooks"];

/// The file type of a link, and its mode.
const LINK_MODE: u32 = 0o120_777;

/// Exit codes of `charmcraft analyse`: no findings, or only warnings.
const CHARMCRAFT_FINE: [i32; 2] = [0, 3];

fn charm() -> ZipArchive<File> {
    ZipArchive::new(File::open(given("ETCD_CHARM")).unwrap()).unwrap()
}

fn read(name: &str) -> Vec<u8> {
    let mut charm = charm();
    let mut content = Vec::new();
    charm.by_name(name).unwrap().read_to_end(&mut content).unwrap();
    content
}

/// Name, mode and year of every entry, in order.
fn entries() -> Vec<(String, Option<u32>, Option<u16>)> {
    let mut charm = charm();
    let mut found = Vec::new();
    for index in 0..charm.len() {
        let entry = charm.by_index(index).unwrap();
        let year = entry.last_modified().map(|time| time.year());
        found.push((entry.name().unwrap().into_owned(), entry.unix_mode(), year));
    }
    found
}

/// The links in the sources, as names in the charm.
fn links() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for folder in LINKS {
        for entry in fs::read_dir(Path::new(crate::PROJECT).join(folder)).unwrap() {
            found.insert(format!("{folder}/{}", entry.unwrap().file_name().into_string().unwrap()));
        }
    }
    found
}

#[test]
fn it_holds_what_juju_needs_and_nothing_else() {
    let names: BTreeSet<_> = entries().into_iter().map(|(name, ..)| name).collect();
    let wanted: BTreeSet<_> = FILES.into_iter().map(ToOwned::to_owned).chain(links()).collect();
    assert_eq!(names, wanted, "run `make charm`");
}

#[test]
fn only_dispatch_may_be_executed_and_the_links_are_links() {
    let links = links();
    for (name, mode, _) in entries() {
        let expected = match name.as_str() {
            "dispatch" => 0o100_755,
            name if links.contains(name) => LINK_MODE,
            _ => 0o100_644,
        };
        assert_eq!(mode, Some(expected), "{name}");
        if expected == LINK_MODE {
            assert_eq!(read(&name), b"../dispatch", "{name}");
        }
    }
}

#[test]
fn it_carries_no_times_of_its_build() {
    for (name, _, year) in entries() {
        assert_eq!(year, Some(1980), "{name}");
    }
}

#[test]
fn its_surface_is_the_one_in_the_sources() {
    for name in ["metadata.yaml", "config.yaml", "actions.yaml"] {
        let source = fs::read(Path::new(crate::PROJECT).join(name)).unwrap();
        assert!(read(name) == source, "{name} in the charm differs from the sources: run `make charm`");
    }
}

#[test]
fn its_notices_cover_what_is_linked_into_dispatch() {
    let notices = String::from_utf8(read("THIRD-PARTY-NOTICES")).unwrap();
    assert_eq!(notices.lines().find(|line| line.starts_with("INCOMPLETE")), None);
    for (work, words) in [
        ("glibc's license", "GNU LESSER GENERAL PUBLIC LICENSE"),
        ("glibc's source", "\nSource package: glibc=2."),
        ("the standard library", "Copyright notices for The Rust Standard Library"),
        ("a crate", "\netcd-client 0."),
        ("the C code in zstd-sys", "For Zstandard software"),
        ("the C code in ring", "the fiat-crypto authors"),
    ] {
        assert!(notices.contains(words), "the notices lack {work}");
    }
    assert!(!notices.contains("\nproptest "), "the notices name a crate that only tests use");
}

#[test]
fn it_names_every_ubuntu_it_runs_on() {
    let manifest = parse(&read("manifest.yaml"));
    let bases = manifest["bases"].as_array().unwrap().iter();
    let bases: Vec<_> = bases.map(|base| base["channel"].as_str().unwrap()).collect();
    assert_eq!(bases, ["22.04", "20.04", "24.04", "26.04"], "some clients deploy the first one");

    let on_each = |base| ["amd64", "arm64", "ppc64el", "s390x"].map(|name| format!("ubuntu@{base}:{name}"));
    let wanted: BTreeSet<_> = bases.into_iter().flat_map(on_each).collect();
    let platforms: BTreeSet<_> =
        charmcraft_yaml()["platforms"].as_object().unwrap().keys().cloned().collect();
    assert_eq!(platforms, wanted, "the platforms in charmcraft.yaml");
}

/// Python: runs `scripts/pack` with the remaining arguments, but packs a given charm's binary into this directory.
const PACK_AGAIN: &str = "import pathlib, runpy, sys, zipfile
script, charm, *arguments = sys.argv[1:]
names = runpy.run_path(script)['main'].__globals__
binary, write = pathlib.Path(zipfile.ZipFile(charm).extract('dispatch')), names['write_charm']
def write_here(path, entries, compression):
    write(pathlib.Path('again.charm'), entries, zipfile.ZIP_STORED)
    sys.exit()
names.update(build=lambda _: binary, check_is_static=lambda _: None, notices=lambda _: None, write_charm=write_here)
sys.argv[1:] = arguments
names['main']()";

#[test]
fn for_an_old_juju_it_names_only_one_ubuntu() {
    let folder = tempfile::tempdir().unwrap();
    let pack = |base: &str| {
        let mut python = Command::new("python3");
        python.args(["-c", PACK_AGAIN]).arg(Path::new(crate::PROJECT).join("scripts/pack"));
        python.arg(given("ETCD_CHARM")).args(["amd64", base]).current_dir(folder.path());
        String::from_utf8(python.output().unwrap().stderr).unwrap()
    };
    assert_eq!(pack("jammy"), "pack: cannot pack for Ubuntu jammy; accepted: 20.04, 22.04, 24.04, 26.04\n");
    assert_eq!(pack("22.04"), "");
    let mut again = ZipArchive::new(File::open(folder.path().join("again.charm")).unwrap()).unwrap();
    let manifest = std::io::read_to_string(again.by_name("manifest.yaml").unwrap()).unwrap();
    let only = serde_json::json!([{"architectures": ["amd64"], "channel": "22.04", "name": "ubuntu"}]);
    assert_eq!(parse(manifest.as_bytes())["bases"], only);
}

fn parse(yaml: &[u8]) -> serde_json::Value {
    yaml_serde::from_str(str::from_utf8(yaml).unwrap()).unwrap()
}

fn charmcraft_yaml() -> serde_json::Value {
    parse(include_bytes!("../../charmcraft.yaml"))
}

/// charmcraft packs `metadata.yaml` as it is, and does not compare the two.
#[test]
fn its_title_is_the_one_in_charmcraft_yaml() {
    let title = charmcraft_yaml()["title"].as_str().unwrap().to_owned();
    assert_eq!(parse(&read("metadata.yaml"))["display-name"], title);
}

/// A directory with only the charm's `dispatch` in it, ready to run.
fn folder_with_dispatch() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let dispatch = folder.path().join("dispatch");
    fs::write(&dispatch, read("dispatch")).unwrap();
    fs::set_permissions(&dispatch, fs::Permissions::from_mode(0o755)).unwrap();
    folder
}

/// Without interpreter and libraries, the age of a machine's glibc does not matter.
#[test]
fn dispatch_needs_no_library_of_the_machine() {
    let folder = folder_with_dispatch();
    let dispatch = folder.path().join("dispatch");
    let output = Command::new("readelf")
        .args(["--wide", "--file-header", "--program-headers", "--dynamic"])
        .arg(&dispatch)
        .output()
        .expect("cannot run readelf: run `make setup`");
    let headers = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && headers.contains("Entry point"), "not a program:\n{headers}");
    for sign in ["INTERP", "(NEEDED)"] {
        assert!(!headers.contains(sign), "linked dynamically ({sign}):\n{headers}");
    }
}

/// The exit code and message of a program in the directory, run without anything else, not even hook tools.
fn run_alone(folder: &Path, program: &str, environment: &[(&str, &str)]) -> (Option<i32>, String) {
    let output = Command::new("chroot")
        .arg(folder)
        .arg(program)
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin")
        .envs(environment.iter().copied())
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Outside a hook it can only say so, but it must get that far.
#[test]
fn dispatch_starts_without_any_other_file() {
    let (code, message) = run_alone(folder_with_dispatch().path(), "/dispatch", &[]);
    assert_eq!(code, Some(1), "{message}");
    assert!(message.contains("JUJU_"), "it does not say what is missing: {message}");
}

/// As `juju exec` would run them: Juju names its own action, and no hook.
#[test]
fn a_link_does_what_its_name_says() {
    let folder = folder_with_dispatch();
    for link in links() {
        let path = folder.path().join(link);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        symlink("../dispatch", path).unwrap();
    }
    let session = [
        ("JUJU_VERSION", "3.6.0"),
        ("JUJU_UNIT_NAME", "etcd/0"),
        ("JUJU_CHARM_DIR", "/"),
        ("JUJU_ACTION_NAME", "juju-exec"),
    ];
    let run = |program: &str| run_alone(folder.path(), program, &session);
    assert_eq!(run("/dispatch").0, Some(0), "no hook, nothing to do");
    assert_eq!(run("/hooks/remove").0, Some(0), "there are no keys to delete");
    let (code, message) = run("/hooks/config-changed");
    assert!(code == Some(1) && message.contains("is-leader"), "it did not start: {code:?} {message}");
    let (code, message) = run("/actions/alarm-list");
    assert!(code == Some(1) && message.contains("action-fail"), "it did not start: {code:?} {message}");
}

#[test]
fn charmcraft_finds_no_error_in_it() {
    let home = tempfile::tempdir().unwrap();
    let output = Command::new(given("CHARMCRAFT"))
        .args(["analyse", "--format", "json"])
        .arg(given("ETCD_CHARM"))
        .env("HOME", home.path())
        .output()
        .unwrap();
    let answer = String::from_utf8_lossy(&output.stdout);
    let messages = String::from_utf8_lossy(&output.stderr);
    let code = output.status.code();
    assert!(code.is_some_and(|code| CHARMCRAFT_FINE.contains(&code)), "exit {code:?}\n{answer}{messages}");
    let results: Vec<serde_json::Value> = serde_json::from_str(&answer).unwrap();
    let wrong: Vec<_> = results
        .iter()
        .filter(|result| matches!(result["result"].as_str(), Some("error" | "fatal")))
        .collect();
    assert!(!results.is_empty() && wrong.is_empty(), "{wrong:?}\n{answer}");
}
