//! The scripts that a newcomer meets first, on machines that differ from ours. Stand-ins on the `PATH` play those machines.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a helper that panics has failed its test"
)]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Like sudo-rs, it keeps no variable that is not named. It gives no rights.
const SUDO: &str = r#"[ "$1" != -n ] || shift; exec env -i PATH="$PATH" "$@""#;
const ORDINARY_USER: &str = "echo 1000";
/// It records its calls, and says that it would upgrade one package.
const APT_GET: &str = r#"echo "$*" >>"${0%/*}/apt.log"
case "$*" in *--simulate*) printf 'Inst systemd [1] (2)\nInst new (1)\n' ;; esac"#;

/// A machine on which some programs are replaced by lines of shell.
struct Machine(TempDir);

/// How a script has ended.
struct Ended {
    is_success: bool,
    /// Both streams.
    said: String,
}

impl Machine {
    fn with(programs: &[(&str, &str)]) -> Machine {
        let folder = tempfile::tempdir().unwrap();
        for (name, lines) in programs {
            // Another process writes the file: one that this process had open could be busy in a child of another test.
            let write = format!("printf '#!/bin/sh\\n%s\\n' \"$1\" >{name}");
            let mut shell = Command::new("sh");
            assert!(shell.args(["-c", &write, "sh", lines]).current_dir(&folder).status().unwrap().success());
            fs::set_permissions(folder.path().join(name), fs::Permissions::from_mode(0o755)).unwrap();
        }
        Machine(folder)
    }

    fn run(&self, line: &str) -> Ended {
        let path = format!("{}:{}", self.0.path().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("bash");
        shell.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(PROJECT).env("PATH", path);
        let output = shell.stdin(Stdio::null()).output().unwrap();
        Ended { is_success: output.status.success(), said: String::from_utf8(output.stdout).unwrap() }
    }

    /// Runs `scripts/setup lint` in a copy of the scripts that takes this text for the system's `os-release`.
    fn set_up(&self, os_release: &str) -> Ended {
        let copy = self.0.path().display();
        fs::write(self.0.path().join("os-release"), os_release).unwrap();
        self.run(&format!(
            "cp -r scripts Cargo.toml .python-version {copy} && \
             sed -i 's#/etc/os-release#{copy}/os-release#' {copy}/scripts/needs/* && \
             {copy}/scripts/setup lint"
        ))
    }

    fn calls_of_apt(&self) -> String {
        fs::read_to_string(self.0.path().join("apt.log")).unwrap_or_default()
    }
}

#[test]
fn every_variable_of_the_makefile_reaches_root_through_a_sudo_that_keeps_none() {
    let makefile = fs::read_to_string(Path::new(PROJECT).join("Makefile")).unwrap();
    let exported = makefile.lines().filter_map(|line| line.strip_prefix("export ")?.split(' ').next());
    let names: Vec<&str> = exported.filter(|name| *name != "LC_ALL").collect();
    assert!(names.contains(&"JUJU_SIM_SNAPS"), "{names:?}");
    let given: Vec<String> = names.iter().map(|name| format!("{name}='a b'")).collect();

    let machine = Machine::with(&[("id", ORDINARY_USER), ("sudo", SUDO)]);
    let ended = machine.run(&format!("{} MY_PASSWORD=x scripts/as-root env", given.join(" ")));
    for name in names {
        assert!(ended.said.lines().any(|line| line == format!("{name}=a b")), "{name} is lost");
    }
    assert!(!ended.said.contains("MY_PASSWORD"), "sudo would write it to the system's log");
}

#[test]
fn a_machine_without_namespaces_is_told_why_in_one_line() {
    let refusal = "echo 'unshare: unshare failed: Operation not permitted' >&2; exit 1";
    let machine = Machine::with(&[("sudo", SUDO), ("unshare", refusal)]);
    let ended = machine.run("scripts/can-run-machines");
    assert!(!ended.is_success);
    assert!(ended.said.contains("refused here (unshare: unshare failed"), "{}", ended.said);
    assert_eq!(ended.said.lines().count(), 1, "{}", ended.said);
}

#[test]
fn set_up_says_what_it_installs_and_installs_only_what_is_missing() {
    let machine = Machine::with(&[("sudo", SUDO), ("apt-get", APT_GET), ("protoc", "exit 1")]);
    let ended = machine.set_up("ID=linuxmint\nID_LIKE='ubuntu debian'\nUBUNTU_CODENAME=noble\n");
    assert!(ended.is_success, "{}", ended.said);
    assert!(ended.said.contains("with apt as root: libprotobuf-dev\n"), "{}", ended.said);
    assert!(ended.said.contains("apt also upgrades: systemd\n"), "{}", ended.said);
    assert!(machine.calls_of_apt().ends_with("=600 libprotobuf-dev\n"), "{}", machine.calls_of_apt());
}

#[test]
fn on_another_distribution_set_up_goes_on_or_lists_what_is_missing() {
    let complete = Machine::with(&[("apt-get", APT_GET), ("protoc", "exit 0")]);
    let ended = complete.set_up("ID=fedora\n");
    assert!(ended.is_success && ended.said.is_empty(), "{}", ended.said);

    let lacking = Machine::with(&[("apt-get", APT_GET), ("protoc", "exit 1")]);
    let ended = lacking.set_up("ID=fedora\n");
    assert!(!ended.is_success);
    assert!(ended.said.contains("  - protoc's own .proto files"), "{}", ended.said);
    assert_eq!(lacking.calls_of_apt(), "");
}

/// A copy of the scripts and of the pages with figures.
struct Pages(Machine);

impl Pages {
    fn new() -> Pages {
        let pages = Pages(Machine::with(&[("cargo", "echo etcd-charm@2.0.0")]));
        let copy = format!("cp -r --parents scripts README.md docs/figures.md {}", pages.folder().display());
        assert!(pages.0.run(&copy).is_success);
        pages
    }

    fn folder(&self) -> &Path {
        self.0.0.path()
    }

    fn text(&self) -> String {
        let read = |page| fs::read_to_string(self.folder().join(page)).unwrap();
        read("README.md") + &read("docs/figures.md")
    }

    /// Returns the pages' new text. A partial run has an empty description.
    fn record(&self, target: &str, rows: &str, description: &str) -> String {
        fs::write(self.folder().join("rows"), rows).unwrap();
        let description = if description.is_empty() { String::new() } else { format!("'{description}'") };
        let command = format!("scripts/record-figures {target} rows {description}");
        let ended = self.0.run(&format!("cd {} && CARGO_TARGET_DIR= {command}", self.folder().display()));
        assert!(ended.is_success, "{}", ended.said);
        self.text()
    }
}

#[test]
fn figures_are_published_once_the_latest_run_of_every_scenario_has_passed() {
    let pages = Pages::new();
    let record = |rows, description| pages.record("faults", rows, description);
    let original = pages.text();
    assert_eq!(record("a::one\t5\t0\n", ""), original, "there is no complete run yet");

    let complete = "a::one\t100\t0\na::two\t7\t0\na::two\tFAILED\na::three\tFAILED\n";
    assert_eq!(record(complete, "2.0.0, some run"), original);
    assert_eq!(record("a::two\t20\t0\n", ""), original, "another scenario has still to pass");
    let published = record("a::three\t3\t0\n", "");
    assert!(published.contains(">0 of 123 in 3 scenarios<") && published.contains(">2.0.0, some run<"));

    assert_eq!(record("a::one\tFAILED\na::without_writes\tFAILED\n", ""), published);
    assert!(record("a::one\t1\t0\na::without_writes\tPASSED\n", "").contains(">0 of 24 in 3 scenarios<"));
    assert!(record("a::one\t2\t0\n", "2.0.0, next run").contains(">0 of 2 in 1 scenarios<"));
}

#[test]
fn a_repeated_scenario_is_not_merged_into_the_run_of_an_earlier_version() {
    let pages = Pages::new();
    let original = pages.text();
    pages.record("faults", "a::one\t100\t0\na::two\tFAILED\n", "1.0.0, some run");
    assert_eq!(pages.record("faults", "a::two\t20\t0\n", ""), original);
}

#[test]
fn a_repeated_benchmark_keeps_its_place_in_a_shared_table() {
    let pages = Pages::new();
    let table = |test: &str, row: &str| {
        let lines = ["<!-- measured: backups -->", "| what |", "| ---: |", row, "", "<!-- end -->"];
        String::from_iter(lines.map(|line| format!("{test}\t{line}\n")))
    };
    let complete = table("a", "| a 1 |") + "b\tFAILED\n" + &table("c", "| c 1 |");
    pages.record("bench", &complete, "2.0.0, some run");
    let text = pages.record("bench", &table("b", "| b 2 |"), "");
    assert!(text.contains("| a 1 |\n| b 2 |\n| c 1 |\n"), "{text}");
}

#[test]
fn a_scenario_that_is_killed_counts_as_failed() {
    let machine = Machine::with(&[]);
    let copy = machine.0.path().display();
    assert!(machine.run(&format!("cp -r scripts {copy}")).is_success);
    let report = r#"<testsuites>
        <testcase name="a::ends" classname="charm-tests::it"/>
        <testcase name="a::hangs" classname="charm-tests::it"><failure type="test timeout"/></testcase>
        <testcase name="a_unit_test" classname="etcd-charm-rules"><failure type="test failure"/></testcase>
        </testsuites>"#;
    let runner = format!(
        "#!/bin/sh
        printf 'a::hangs\t7\t0\na::ends\t100\t0\n' >>\"$TEST_RESULTS\"
        mkdir -p target/nextest/faults
        echo '{report}' >target/nextest/faults/junit.xml
        exit 100"
    );
    fs::write(machine.0.path().join("scripts/test"), runner).unwrap();

    let ended = machine.run(&format!("{copy}/scripts/scenarios scenario faults"));
    assert!(!ended.is_success);
    assert!(ended.said.contains("0 of 107 in 2 scenarios; 1 more FAILED"), "{}", ended.said);
}
