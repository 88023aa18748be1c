//! Documentation is executed: every command in a console block of README.md and docs/ runs, top to bottom,
//! on the page's own model or on one shared with other pages, and must print what the page shows.
//! With `WRITE_PAGES=1`, a page that differs gets the output of this run instead.

mod copies;
mod plain_etcd;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::pages::{self, Page, Role, Start, Step, output};
use crate::sim::{Kind, Model, given, given_in, wait_until};
use crate::{OLD, PRESENT};
use crate::{migrating, sources, taking_over};

/// Commands with these words change nothing, so a reader repeats them until the model has caught up.
const LOOKS: [&str; 5] = ["status", "health", "checkup", "list-backups", "list-clients"];
const LOOK_PATIENCE: Duration = Duration::from_secs(90);

/// Releases as pages name them, and the channels that have the same version here.
const RELEASES: [(&str, &str); 2] = [("=3.5.33", "3.5/candidate"), ("=3.6.16", "3.6/stable")];

/// What `make` would build first already exists.
const MAKE: &str =
    concat!("#!/bin/sh\n[ \"$*\" = demo ] && exec ", env!("CARGO_MANIFEST_DIR"), "/../scripts/demo\n");

/// Makes a test of each list of pages. They are read in turn on one model, so each leaves it as the next one needs it.
macro_rules! readings {
    ($($(#[$condition:meta])? $name:ident: [$($path:literal),+],)+) => {
        const RUN: &[&str] = &[$($($path),+),+];
        $(
            #[test]
            $(#[$condition])?
            fn $name() {
                read_in_turn(&[$($path),+], |_| ());
            }
        )+
    };
}

readings! {
    readme_and_tutorial: ["README.md", "docs/tutorial.md"],
    #[cfg(target_arch = "x86_64")]
    how_to_deploy_back_up_and_restore: [
        "docs/how-to/deploy.md",
        "docs/how-to/monitor.md",
        "docs/how-to/automate.md",
        "docs/how-to/back-up.md",
        "docs/how-to/undo-a-mistake.md",
        "docs/how-to/restore.md",
        "docs/how-to/restore-after-a-disaster.md",
        "docs/reference/etcd-backupctl.md"
    ],
    how_to_with_one_unit: [
        "docs/how-to/kubernetes.md",
        "docs/how-to/use-storage.md",
        "docs/how-to/certificates.md",
        "docs/reference/access.md",
        "docs/how-to/control-access.md",
        "docs/reference/etcd-versions.md"
    ],
    how_to_with_three_units: [
        "docs/how-to/change-options.md",
        "docs/how-to/full-database.md",
        "docs/how-to/defragment.md",
        "docs/how-to/slow-cluster.md",
        "docs/how-to/reboot.md",
        "docs/how-to/scale.md",
        "docs/how-to/replace-a-lost-machine.md"
    ],
    how_to_upgrade_etcd: ["docs/how-to/upgrade-etcd.md"],
    how_to_recover_lost_quorum: ["docs/how-to/recover-lost-quorum.md"],
    how_to_migrate_from_the_debian_package: ["docs/how-to/migrate-from-the-debian-package.md"],
    how_to_refresh: ["docs/how-to/refresh.md"],
}

/// Every command that is shown but not run, with its page.
const NOT_RUN: &[(&str, &str)] = &[
    ("README.md", "make test"),
    ("docs/how-to/back-up.md", "juju deploy azure-storage-integrator --channel 1/stable"),
    ("docs/how-to/back-up.md", "juju add-secret azure-key secret-key=YOUR-ACCOUNT-KEY"),
    ("docs/how-to/back-up.md", "juju grant-secret azure-key azure-storage-integrator"),
    (
        "docs/how-to/back-up.md",
        "juju config azure-storage-integrator storage-account=NAME container=NAME credentials=secret:ID",
    ),
    ("docs/how-to/back-up.md", "juju integrate etcd azure-storage-integrator"),
    ("docs/how-to/connection-problems.md", "juju exec --unit etcd/0 -- ip route get ADDRESS_OF_ETCD_1"),
    ("docs/how-to/connection-problems.md", "juju config etcd extra_sans=10.0.0.200,10.0.0.201,10.0.0.202"),
    ("docs/how-to/connection-problems.md", "juju bind etcd cluster=SPACE"),
    ("docs/how-to/connection-problems.md", "juju bind etcd db=SPACE"),
    (
        "docs/how-to/kubernetes.md",
        "juju exec --application k8s -- snap stop k8s.kube-controller-manager k8s.kube-scheduler",
    ),
    (
        "docs/how-to/kubernetes.md",
        "juju exec --application kubernetes-control-plane -- snap stop kube-controller-manager kube-scheduler",
    ),
    ("docs/how-to/reboot.md", "juju ssh etcd/1 sudo reboot"),
    ("docs/how-to/reboot.md", "juju upgrade-machine 1 prepare ubuntu@24.04"),
    ("docs/how-to/reboot.md", "juju ssh --pty=true 1 sudo do-release-upgrade"),
    ("docs/how-to/reboot.md", "juju upgrade-machine 1 complete"),
    ("docs/how-to/undo-a-mistake.md", "juju exec --application k8s -- snap stop k8s.kube-controller-manager"),
    (
        "docs/how-to/undo-a-mistake.md",
        "juju exec --application kubernetes-control-plane -- snap stop kube-controller-manager",
    ),
    (
        "docs/how-to/undo-a-mistake.md",
        "juju exec --application kubernetes-control-plane -- snap stop kube-controller-manager",
    ),
    ("docs/reference/access.md", "juju ssh --pty=true etcd/0 sudo etcdctl user add root"),
];

/// juju-sim deploys no bundles, so the bundle may say only what the page's commands have tried.
#[test]
fn the_bundle_has_the_options_and_relations_of_its_page() {
    let commands = include_str!("../../docs/how-to/deploy.md");
    let bundle: Value = yaml_serde::from_str(include_str!("../../docs/how-to/bundle.yaml")).unwrap();
    for application in bundle["applications"].as_object().unwrap().values() {
        for (name, value) in application["options"].as_object().into_iter().flatten() {
            let setting = format!("{name}={}", value.as_str().unwrap().replace("YOUR-PUBLIC-KEY", ""));
            assert!(commands.replace('"', "").contains(&setting), "no command sets {setting}");
        }
    }
    let relations: Vec<[String; 2]> = serde_json::from_value(bundle["relations"].clone()).unwrap();
    let related: Vec<&str> =
        commands.lines().filter_map(|line| line.strip_prefix("$ juju integrate ")).collect();
    assert_eq!(relations.iter().map(|ends| ends.join(" ")).collect::<Vec<_>>(), related);
}

#[test]
fn every_page_with_commands_is_run() {
    let mut run = [RUN, &[copies::PAGE, plain_etcd::PAGE]].concat();
    run.sort_unstable();
    let pages = pages::all();
    let with_commands: Vec<&str> =
        pages.iter().filter(|page| !page.steps.is_empty()).map(|page| page.path.as_str()).collect();
    assert_eq!(run, with_commands);
}

#[test]
fn what_is_not_run_is_known() {
    let pages = pages::all();
    let shown: Vec<(&str, &str)> = pages
        .iter()
        .flat_map(|page| page.not_run.iter().map(|line| (page.path.as_str(), line.as_str())))
        .collect();
    assert_eq!(shown, NOT_RUN);
}

/// What a link can name after `#` in this text: its headings, as GitHub spells them.
fn anchors(text: &str) -> Vec<String> {
    let headings = text.lines().filter(|line| line.starts_with('#')).filter_map(|line| line.split_once("# "));
    let kept = |sign: &char| sign.is_alphanumeric() || "-_".contains(*sign);
    headings.map(|(_, words)| words.to_lowercase().replace(' ', "-").chars().filter(kept).collect()).collect()
}

/// No link is broken, and every page is linked.
#[test]
fn pages_are_linked_and_links_lead_somewhere() {
    let project = Path::new(crate::PROJECT);
    let mut linked = BTreeSet::new();
    for page in pages::all() {
        let text = fs::read_to_string(project.join(&page.path)).unwrap();
        let folder = Path::new(&page.path).parent().unwrap();
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if target.starts_with("https://") {
                continue;
            }
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path =
                project.join(if file.is_empty() { page.path.clone().into() } else { folder.join(file) });
            let there = path.canonicalize().unwrap_or_else(|_| panic!("{}: {target}", page.path));
            let has_anchor = || anchors(&fs::read_to_string(&there).unwrap()).iter().any(|one| one == anchor);
            assert!(anchor.is_empty() || has_anchor(), "{}: {target}: there is no such heading", page.path);
            linked.insert(there);
        }
    }
    for page in pages::all() {
        let path = project.join(&page.path).canonicalize().unwrap();
        assert!(page.path == "README.md" || linked.contains(&path), "no page leads to {}", page.path);
    }
}

/// Runs pages in order on one model, after `prepare` has added to what the first one starts from.
fn read_in_turn(paths: &[&str], prepare: impl FnOnce(&Model)) -> Reader {
    let all = pages::all();
    let page = |path: &&str| {
        let found = all.iter().find(|page| page.path == **path);
        found.unwrap_or_else(|| panic!("there is no page {path}"))
    };
    let first = page(&paths[0]);
    let mut reader = Reader::new(first.start.unwrap());
    if paths.contains(&"docs/reference/etcd-versions.md") {
        sources::release("3.5", "upstream", reader.home.path());
    }
    let is_named = |release: &str| {
        paths.iter().any(|path| page(path).steps.iter().any(|step| step.command.contains(release)))
    };
    for (_, channel) in RELEASES.iter().filter(|(release, _)| is_named(release)) {
        sources::upstream(channel, reader.upstream.path());
    }
    prepare(&reader.model);
    for path in paths {
        reader.begin(page(path).start.unwrap());
        reader.read(page(path));
    }
    assert!(
        reader.mismatches.is_empty(),
        "{}\nIf the new output is right, run this test with WRITE_PAGES=1.",
        reader.mismatches.join("\n")
    );
    reader.model.assert_no_hook_failed();
    reader
}

/// Someone with a shell, `juju`, and whatever a page requires.
struct Reader {
    model: Model,
    home: tempfile::TempDir,
    /// Upstream's releases.
    upstream: tempfile::TempDir,
    /// What the shell has been told to `export` so far.
    exports: String,
    /// The output of each command so far.
    printed: Vec<String>,
    /// A report for each output that is not what its page shows.
    mismatches: Vec<String>,
}

impl Reader {
    fn new(start: Start) -> Reader {
        let is_old = matches!(start, Start::OneOldUnit | Start::OnePackagedUnit | Start::OneEarlierUnit);
        // Pages stage faults, and show the exact output of the command that repairs them.
        let kind = Kind { juju: PRESENT.juju, ..if is_old { OLD } else { PRESENT } }.without_waking();
        let model = match start {
            Start::Nothing | Start::Demo | Start::PlainEtcd => Model::with_quick_retries(kind),
            Start::OneUnit | Start::OneOldUnit => Model::with_cluster(kind, 1),
            Start::ThreeUnits => Model::with_cluster(kind, 3),
            Start::OnePackagedUnit => migrating::with_package(kind),
            Start::OneEarlierUnit => taking_over::with_earlier_charm(kind, 1),
        };
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("bin")).unwrap();
        let make = home.path().join("bin/make");
        fs::write(&make, MAKE).unwrap();
        fs::set_permissions(&make, fs::Permissions::from_mode(0o755)).unwrap();
        symlink(given("ETCD_CHARM"), home.path().join("etcd_amd64.charm")).unwrap();
        symlink(given_in("JUJU_SIM_SNAPS", "etcd/3.5/stable.snap"), home.path().join("etcd.snap")).unwrap();
        if start == Start::PlainEtcd {
            plain_etcd::start(&model, &home.path().join("bin"));
        }
        // Machines have their own `/var/tmp`.
        let upstream = tempfile::Builder::new().prefix("upstream-").tempdir_in("/srv").unwrap();
        Reader { model, home, upstream, exports: String::new(), printed: Vec::new(), mismatches: Vec::new() }
    }

    /// The previous page must have left what this one requires.
    fn begin(&self, start: Start) {
        match start {
            Start::Nothing | Start::PlainEtcd => {
                assert!(self.model.units("etcd").is_empty(), "there is something already")
            }
            Start::OneUnit | Start::OneOldUnit | Start::OneEarlierUnit => self.model.settle(1),
            Start::ThreeUnits => self.model.settle(3),
            Start::Demo => assert!(self.model.run(&["models"]).contains("demo"), "there is no demo"),
            Start::OnePackagedUnit => migrating::wait_for_the_operator(&self.model),
        }
    }

    fn read(&mut self, page: &Page) {
        let mut performed = Vec::new();
        for step in &page.steps {
            let place = format!("{}:{}: {}", page.path, step.lines.start, step.command);
            let begun = Instant::now();
            let real = self.perform(step, &place);
            if begun.elapsed() > Duration::from_secs(1) {
                eprintln!("{:.1?}: {place}", begun.elapsed());
            }
            if differs(step, &real) {
                let shown = output::comparable(&step.output).join("\n");
                let printed = output::comparable(&real.output).join("\n");
                self.mismatches
                    .push(format!("{place}\n-- the page shows:\n{shown}\n-- it printed:\n{printed}\n"));
            }
            performed.push(real);
        }
        // The whole page is written, so that its ids and times are those of one run.
        if is_writing() && !self.mismatches.is_empty() {
            let path = Path::new(crate::PROJECT).join(&page.path);
            fs::write(&path, pages::rewritten(&fs::read_to_string(&path).unwrap(), &performed)).unwrap();
            self.mismatches.clear();
        }
    }

    /// Runs a step, and returns it with the command and the output of this run.
    fn perform(&mut self, step: &Step, place: &str) -> Step {
        let mut real = step.clone();
        match step.role {
            Role::Shown => real.command = step.copied_from(&self.printed),
            Role::Fixture => {}
            Role::Wait => {
                wait_until(place, || self.shell(&step.command).status.success());
                return real;
            }
        }
        if step.command.starts_with("export ") {
            self.exports += &format!("{}\n", step.command);
        }
        let is_look = step.command.split(' ').any(|word| LOOKS.contains(&word));
        let begun = Instant::now();
        loop {
            let answer = self.shell(&real.command);
            let text = String::from_utf8_lossy(&answer.stdout).into_owned();
            if !step.output.is_empty() {
                real.output = output::for_page(&text, &step.output);
            }
            if is_look && !is_writing() && differs(step, &real) && begun.elapsed() < LOOK_PATIENCE {
                std::thread::sleep(Duration::from_secs(1));
                continue;
            }
            let is_as_promised = tells_of_failure(&text) == tells_of_failure(&step.output.join("\n"));
            let earlier = self.mismatches.join("\n");
            assert!(
                answer.status.success() && is_as_promised,
                "{earlier}\n{place}: {}\n{text}",
                answer.status
            );
            self.printed.push(text);
            break;
        }
        if step.command.starts_with("juju ") {
            self.model.wait_all_idle();
        }
        real
    }

    fn shell(&self, command: &str) -> Output {
        let mut shell = self.model.host_shell(&format!("{}{command}", self.exports));
        let path = std::env::var("PATH").unwrap_or_default();
        shell.env(
            "PATH",
            format!("{}/bin:{}/scripts/manual:{path}", self.home.path().display(), crate::PROJECT),
        );
        shell.env("UPSTREAM", self.upstream.path()).current_dir(self.home.path());
        shell.stdin(Stdio::null()).output().unwrap()
    }
}

pub fn is_writing() -> bool {
    std::env::var_os("WRITE_PAGES").is_some()
}

fn differs(shown: &Step, real: &Step) -> bool {
    output::comparable(&shown.output) != output::comparable(&real.output)
}

/// `juju run` exits with 0 even if its action has failed.
fn tells_of_failure(output: &str) -> bool {
    output.lines().any(|line| line.starts_with("Action id "))
}

impl Drop for Reader {
    /// A page that was not read to its end leaves behind the other model that it created.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.model.attempt(&["destroy-model", "demo", "--no-prompt"]);
        }
    }
}
