//! Documentation is executed: every command in a console block of README.md and docs/ runs, top to bottom,
//! on the page's own model or on one shared with other pages, and must print what the page shows.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::pages::{self, Page, Start, Step};
use crate::sim::{Kind, Model, given, wait_until};
use crate::{OLD, PRESENT};
use crate::{migrating, sources, taking_over};

/// The pages' `juju` is juju-sim here, the store is this checkout, and the cloud's disks are small files.
/// Upstream's releases are files on this host, which the machines can read; `sources` tests the download.
const JUJU: &str = "#!/bin/bash
set -- \"${@/#data=ebs,16G/data=loop,1G}\"
words=()
for word; do
    if [[ $word =~ ^bin-source=([0-9.]+)$ ]]; then
        read -r sum name < <(grep -F \"etcd-v${BASH_REMATCH[1]}-\" \"$UPSTREAM/SHA256SUMS\") || exit
        words+=(\"bin-source=$UPSTREAM/$name\")
        [ \"$1\" = deploy ] && words+=(--config)
        word=source-sum=$sum
    fi
    words+=(\"$word\")
done
set -- \"${words[@]}\"
case \"$1 $2\" in
'deploy easyrsa') shift 2; set -- deploy \"$TEST_CHARMS/easyrsa.charm\" --config signer=builtin \"$@\" ;;
'deploy nrpe') shift 2; set -- deploy \"$TEST_CHARMS/nrpe.charm\" nrpe \"$@\" ;;
'deploy prometheus') shift 2; set -- deploy \"$TEST_CHARMS/prometheus.charm\" prometheus \"$@\" ;;
'deploy grafana') shift 2; set -- deploy \"$TEST_CHARMS/grafana.charm\" grafana \"$@\" ;;
'deploy my-app') shift 2; set -- deploy \"$TEST_CHARMS/consumer.charm\" my-app \"$@\" ;;
esac
exec \"$JUJU_SIM\" \"$@\"
";

/// Releases as pages name them, and the channels that have the same version here.
const RELEASES: [(&str, &str); 2] = [("=3.5.33", "3.5/candidate"), ("=3.6.16", "3.6/stable")];

/// What `make` would build first already exists.
const MAKE: &str =
    concat!("#!/bin/sh\n[ \"$*\" = demo ] && exec ", env!("CARGO_MANIFEST_DIR"), "/../scripts/demo\n");

/// Pages read one after the other on the same model: each one except the last leaves it as the next one needs
/// it.
const SHARED: [&[&str]; 5] = [
    &[
        "docs/how-to/change-ports.md",
        "docs/how-to/use-storage.md",
        "docs/how-to/certificates.md",
        "docs/how-to/install-without-a-store.md",
        "docs/how-to/use-an-upstream-release.md",
        "docs/how-to/restore.md",
    ],
    &[
        "docs/how-to/deploy.md",
        "docs/how-to/take-a-snapshot.md",
        "docs/how-to/change-options.md",
        "docs/how-to/users-and-roles.md",
        "docs/how-to/client-credentials.md",
        "docs/how-to/control-access.md",
        "docs/how-to/debug-bundle.md",
        "docs/how-to/monitor.md",
        "docs/how-to/full-database.md",
        "docs/how-to/scale.md",
        "docs/how-to/replace-a-lost-machine.md",
    ],
    &["README.md", "docs/how-to/try-without-juju.md"],
    &["docs/how-to/upgrade-etcd.md", "docs/how-to/downgrade-etcd.md"],
    &["docs/how-to/back-up.md", "docs/how-to/undo-a-mistake.md", "docs/how-to/restore-from-the-store.md"],
];

/// Pages with their own model.
const ALONE: [&str; 4] = [
    "docs/tutorial.md",
    "docs/how-to/recover-lost-quorum.md",
    "docs/how-to/migrate-from-the-debian-package.md",
    "docs/how-to/refresh.md",
];

/// Every command that is shown but not run, with its page.
const NOT_RUN: &[(&str, &str)] = &[
    ("README.md", "make test"),
    ("docs/how-to/refresh.md", "juju refresh etcd --path ./earlier/etcd_amd64.charm"),
    (
        "docs/how-to/undo-a-mistake.md",
        "juju exec --application kubernetes-control-plane -- snap stop kube-controller-manager",
    ),
    ("docs/how-to/undo-a-mistake.md", "juju exec --application k8s -- snap stop k8s.kube-controller-manager"),
];

#[test]
fn readme() {
    read_in_turn(SHARED[2]);
}

#[test]
fn tutorial() {
    read_in_turn(&ALONE[..1]);
}

#[test]
fn how_to_upgrade_etcd() {
    read_in_turn(SHARED[3]);
}

#[test]
fn how_to_recover_lost_quorum() {
    read_in_turn(&ALONE[1..2]);
}

#[test]
fn how_to_migrate_from_the_debian_package() {
    read_in_turn(&ALONE[2..3]);
}

#[test]
#[cfg(target_arch = "x86_64")]
fn how_to_back_up() {
    read_in_turn(SHARED[4]);
}

#[test]
fn how_to_refresh() {
    read_in_turn(&ALONE[3..]);
}

#[test]
fn how_to_with_one_unit() {
    read_in_turn(SHARED[0]);
}

#[test]
fn how_to_with_three_units() {
    read_in_turn(SHARED[1]);
}

#[test]
fn every_page_with_commands_is_run() {
    let mut run: Vec<&str> = SHARED.iter().copied().flatten().chain(&ALONE).copied().collect();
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

/// Runs pages in order on one model.
fn read_in_turn(paths: &[&str]) {
    let all = pages::all();
    let page = |path: &&str| {
        let found = all.iter().find(|page| page.path == **path);
        found.unwrap_or_else(|| panic!("there is no page {path}"))
    };
    let first = page(&paths[0]);
    let mut reader = Reader::new(first.start.unwrap());
    if paths.contains(&"docs/how-to/use-an-upstream-release.md") {
        sources::release("3.5", "upstream", reader.home.path());
    }
    let is_named = |release: &str| {
        paths.iter().any(|path| page(path).steps.iter().any(|step| step.command.contains(release)))
    };
    for (_, channel) in RELEASES.iter().filter(|(release, _)| is_named(release)) {
        sources::upstream(channel, reader.upstream.path());
    }
    for path in paths {
        reader.begin(page(path).start.unwrap());
        reader.read(page(path));
    }
    reader.model.assert_no_hook_failed();
}

/// Someone with a shell, `juju`, and whatever a page requires.
struct Reader {
    model: Model,
    home: tempfile::TempDir,
    /// Upstream's releases.
    upstream: tempfile::TempDir,
    /// What the shell has been told to `export` so far.
    exports: String,
}

impl Reader {
    fn new(start: Start) -> Reader {
        let is_old = matches!(start, Start::OneOldUnit | Start::OnePackagedUnit | Start::OneEarlierUnit);
        let kind = Kind { juju: PRESENT.juju, ..if is_old { OLD } else { PRESENT } };
        let model = match start {
            Start::Nothing | Start::Demo => Model::with_quick_retries(kind),
            Start::OneUnit | Start::OneOldUnit => Model::with_cluster(kind, 1),
            Start::ThreeUnits => Model::with_cluster(kind, 3),
            Start::OnePackagedUnit => migrating::with_package(kind),
            Start::OneEarlierUnit => taking_over::with_earlier_charm(kind, 1),
        };
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("bin")).unwrap();
        for (name, text) in [("juju", JUJU), ("juju-sim", JUJU), ("make", MAKE)] {
            let script = home.path().join("bin").join(name);
            fs::write(&script, text).unwrap();
            fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
        }
        symlink(given("ETCD_CHARM"), home.path().join("etcd_amd64.charm")).unwrap();
        symlink(given("JUJU_SIM_SNAPS").join("etcd/3.5/stable.snap"), home.path().join("etcd.snap")).unwrap();
        // Machines have their own `/var/tmp`.
        let upstream = tempfile::Builder::new().prefix("upstream-").tempdir_in("/srv").unwrap();
        Reader { model, home, upstream, exports: String::new() }
    }

    /// The previous page must have left what this one requires.
    fn begin(&self, start: Start) {
        match start {
            Start::Nothing => assert!(self.model.units("etcd").is_empty(), "there is something already"),
            Start::OneUnit | Start::OneOldUnit | Start::OneEarlierUnit => self.model.settle(1),
            Start::ThreeUnits => self.model.settle(3),
            Start::Demo => assert!(self.model.run(&["models"]).contains("demo"), "there is no demo"),
            Start::OnePackagedUnit => migrating::wait_for_the_operator(&self.model),
        }
    }

    fn read(&mut self, page: &Page) {
        let mut printed = String::new();
        for step in &page.steps {
            let begun = Instant::now();
            printed += &self.perform(page, step, &printed);
            if begun.elapsed() > Duration::from_secs(1) {
                eprintln!("{}:{}: {:.1?}: {}", page.path, step.line, begun.elapsed(), step.command);
            }
        }
    }

    fn perform(&mut self, page: &Page, step: &Step, printed: &str) -> String {
        let place = format!("{}:{}: {}", page.path, step.line, step.command);
        let command = step.copied_from(printed);
        if command.starts_with("export ") {
            self.exports += &format!("{command}\n");
        }
        let mut shell = self.model.host_shell(&format!("{}{command}", self.exports));
        let path = std::env::var("PATH").unwrap_or_default();
        shell.env("PATH", format!("{}/bin:{path}", self.home.path().display())).current_dir(self.home.path());
        shell.env("UPSTREAM", self.upstream.path());
        if step.interrupted {
            return self.interrupt(shell.stdin(Stdio::null()), step, &place);
        }
        let output = shell.stdin(Stdio::null()).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() != step.must_fail(), "{place}: {}\n{text}", output.status);
        assert!(step.promises(&text), "{place}\nprinted this, which is not what the page shows:\n{text}");
        if ["juju ", "juju-sim "].iter().any(|word| step.command.starts_with(word)) {
            self.model.wait_all_idle();
        }
        text.into_owned()
    }

    /// Ends a command that runs forever, with all its children, once it has printed what the page shows.
    fn interrupt(&self, shell: &mut Command, step: &Step, place: &str) -> String {
        let shown = self.home.path().join("shown");
        let mut child = shell.process_group(0).stdout(fs::File::create(&shown).unwrap()).spawn().unwrap();
        let text = || String::from_utf8_lossy(&fs::read(&shown).unwrap()).into_owned();
        wait_until(place, || !text().is_empty() && step.promises(&text()));
        assert_eq!(child.try_wait().unwrap(), None, "{place}: it ended too early:\n{}", text());
        let group = format!("-{}", child.id());
        assert!(Command::new("kill").args(["-TERM", "--", &group]).status().unwrap().success(), "{place}");
        child.wait().unwrap();
        text()
    }
}

impl Drop for Reader {
    /// A page that was not read to its end leaves behind the other model that it created.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.model.attempt(&["destroy-model", "demo", "--no-prompt"]);
        }
    }
}
