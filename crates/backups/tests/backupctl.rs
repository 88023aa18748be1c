//! `etcd-backupctl` on `store-2.tar.gz`: an encrypted store that version 0.4.0 has written with etcd 3.4, and its key.
//!
//! It has full backups of revisions 1 and 4, and a segment for each revision. Revision 2 puts `/shop/mode`, 3 and 4 put
//! two orders, 5 and 7 change the mode, and 6 deletes the orders.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a helper that panics has failed its test"
)]

use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use age::secrecy::ExposeSecret as _;
use etcd_charm_ports::etcd;
use etcd_charm_ports::host::files;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

const SOURCE: &str = "etcd-9ea8501c-0";
const FIRST_BACKUP: &str = "20261230T003612.558Z-1";
const RESTORE: &str = "etcd-backupctl restore store -i key -o out/s.db";
const GET: &str = "etcd-backupctl get store -i key --key";
const VERIFY: &str = "etcd-backupctl verify store -i key";

/// A directory with `store`, `key`, and `out` for results and temporary files.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Home {
        let home = tempfile::tempdir().unwrap();
        tar::Archive::new(flate2::read::GzDecoder::new(&include_bytes!("store-2.tar.gz")[..]))
            .unpack(&home)
            .unwrap();
        fs::create_dir(home.path().join("out")).unwrap();
        Home(home)
    }

    fn shell(&self, line: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_etcd-backupctl")).parent().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(&self.0).env_clear().env("TMPDIR", self.0.path().join("out"));
        shell.env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
        shell
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let output = self.shell(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn fails(&self, line: &str, code: i32, words: &str) {
        let before = self.results();
        let output = self.shell(line).output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && said.contains(words),
            "{line}: {}: {said}",
            output.status
        );
        for of_the_charm in ["Juju", "list-backups", "revision=", "identity=", "source=", "integrator"] {
            assert!(!said.contains(of_the_charm), "{said}");
        }
        assert_eq!(self.results(), before, "{line}");
    }

    fn results(&self) -> Vec<String> {
        files::list(self.0.path().join("out")).unwrap()
    }

    /// Checks a snapshot's hash and mode, deletes it, and returns its revision and its number of keys.
    fn take(&self, name: &str) -> (i64, u64) {
        let path = self.0.path().join(name);
        etcd::check_snapshot(fs::File::open(&path).unwrap()).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        let found = (etcd::describe(&path).unwrap().revision, etcd::count_keys(&path).unwrap());
        fs::remove_file(path).unwrap();
        assert_eq!(self.results(), [""; 0]);
        found
    }

    /// Swaps two letters of the key in the header of an object, which then looks as if it were for another key.
    fn damage(&self, pattern: &str) {
        let path = self.0.path().join(self.run(&format!("ls store/*/*/{pattern}")).trim());
        let mut bytes = fs::read(&path).unwrap();
        bytes.swap(40, 41);
        fs::write(path, bytes).unwrap();
    }
}

fn next(output: &str) -> &str {
    output.split_once("\nnext: ").unwrap().1
}

#[test]
fn each_kind_of_target_gives_its_state_and_so_does_the_command_of_its_dry_run() {
    let home = Home::new();
    let store = home.run("ls -lR --full-time store");
    for (target, wanted) in [
        ("", (7, 1)),
        ("--time 2026-12-30T00:36:23Z", (3, 2)),
        ("--time 2026-12-30T00:36:50.912Z", (7, 1)),
        ("--revision 6", (6, 1)),
        ("--backup latest", (4, 3)),
        (&format!("--backup {FIRST_BACKUP} --revision 5"), (5, 3)),
    ] {
        let done = home.run(&format!("umask 0; {RESTORE} {target}"));
        assert_eq!(next(&done), "etcdctl snapshot restore out/s.db --data-dir restored.etcd\n");
        assert_eq!(home.take("out/s.db"), wanted, "{target}");
        let tried = home.run(&format!("{RESTORE} {target} --dry-run"));
        assert!(!next(&tried).contains("latest") && home.results().is_empty(), "{tried}");
        home.run(next(&tried));
        assert_eq!(home.take("out/s.db"), wanted, "{tried}");
    }
    assert_eq!(home.run("ls -lR --full-time store"), store);
}

#[test]
fn a_store_is_listed_without_a_key_and_verified_with_one_from_a_pipe() {
    let home = Home::new();
    assert!(home.run("etcd-backupctl list store").contains("restorable revisions 1 to 7,"));
    let listed: Value = home.run("etcd-backupctl list store --json").parse().unwrap();
    let timeline = &listed["sources"][0]["timelines"][0];
    assert_eq!(timeline["backups"][0]["id"], FIRST_BACKUP);
    assert_eq!(timeline["ranges"][0]["to"], json!({"revision": 7, "time": "2026-12-30T00:36:50.912Z"}));
    let verified: Value =
        home.run("cat key | etcd-backupctl verify store -i /dev/stdin --json").parse().unwrap();
    assert_eq!([&verified["outcome"], &verified["log-objects"]], [&json!("passed"), &json!(6)]);
}

#[test]
fn the_changes_lead_to_the_state_before_a_deletion() {
    let home = Home::new();
    let changes = "etcd-backupctl list-changes store -i key --since 2026-12-30T00:00:00Z";
    let listed = home.run(&format!("{changes} --prefix /shop/orders/"));
    assert!(!listed.contains("juju"), "{listed}");
    home.run(next(&listed));
    assert_eq!(home.take("snapshot.db"), (5, 3));
    let too_late = home.run("etcd-backupctl list-changes store -i key --since 1s 2>&1");
    assert!(too_late.contains("nothing after 2026-12-30T00:36:50.912Z"), "{too_late}");
    home.fails(&format!("{changes} --until soon"), 2, "--until: \"soon\"; accepted");
}

#[test]
fn get_reads_each_kind_of_target_and_says_why_it_cannot() {
    let home = Home::new();
    let mode = |target: &str| home.run(&format!("{GET} /shop/mode {target}"));
    assert_ne!(mode("--revision 4"), mode("--revision 5"));
    assert_eq!(mode("--backup latest"), mode("--revision 2"));
    assert_eq!(mode("--time 2026-12-30T00:36:23Z"), mode("--revision 2"));
    assert_eq!(mode("2>&1 >/dev/null"), "as of revision 7, 2026-12-30T00:36:50.912Z\n");
    assert_eq!(mode(""), mode("--revision 7"));
    assert_eq!(mode("--time '1s ago'"), mode("--revision 7"));
    assert!(mode("--time '1s ago' 2>&1").contains("warning: this is the latest state in the backup store"));
    assert_eq!(home.results(), [""; 0]);

    home.fails(
        &format!("{GET} /shop/mode --revision 1"),
        3,
        "the key /shop/mode did not exist at revision 1",
    );
    home.fails(&format!("{GET} /shop/"), 3, "did not exist at revision 7");
    home.fails(&format!("{GET} /registry/nodes/a"), 3, "stores this as /registry/minions/a");
    home.fails(&format!("{GET} /shop/mode --revision 8"), 3, "ends at revision 7");
    home.fails(&format!("{GET} ''"), 2, "--key: ");
    home.fails("etcd-backupctl get store --key /shop/mode", 2, "set --identity");
    home.fails(&format!("{GET} /shop/mode >/dev/full"), 1, "cannot print the result");
    home.run("rm store/*/*/log/0000000000000000006-*");
    home.fails(
        &format!("{GET} /shop/mode --revision 6"),
        3,
        "--revision 5 is the last revision before the gap",
    );
}

#[test]
fn wrong_arguments_are_named_and_leave_nothing() {
    let home = Home::new();
    home.fails(
        "etcd-backupctl restore store -o out/s.db",
        2,
        "set --identity to the file that contains the key for age1",
    );
    home.fails(&format!("{RESTORE} --time noon"), 2, "--time: \"noon\"; accepted");
    home.fails(&format!("{RESTORE} --time '1s ago'"), 3, "--revision 7 at 2026");
    home.fails(&format!("{RESTORE} --revision 8"), 3, "ends at revision 7");
    home.fails(&format!("{RESTORE} --backup {FIRST_BACKUP}1"), 2, "--backup: the backup store has no backup");
    home.fails(&format!("{RESTORE} --source other"), 2, "--source: the backup store has no source \"other\"");
    home.fails("etcd-backupctl verify store/*/*/", 2, "no backups here (folders: \"full\", \"log\")");
    home.fails("etcd-backupctl list out", 2, "no backups here (no folders)");
    home.fails("etcd-backupctl list nowhere", 1, "cannot open the directory nowhere");

    home.run("echo mine >out/s.db");
    home.fails(RESTORE, 2, "out/s.db already exists");
    assert_eq!(home.run("cat out/s.db && rm out/s.db"), "mine\n");

    fs::write(home.0.path().join("key"), age::pq::Identity::generate().to_string().expose_secret()).unwrap();
    home.fails(RESTORE, 2, "no private key for it was given");
    home.fails(VERIFY, 2, "no private key for it was given");
    home.fails(&format!("{RESTORE} --revision 3"), 2, "--identity");
}

#[test]
fn none_of_several_sources_is_guessed_and_other_folders_do_not_count() {
    let home = Home::new();
    home.run(&format!("mkdir store/photos && {VERIFY} && cp -r store/{SOURCE} store/etcd-2"));
    home.fails(RESTORE, 2, &format!("several sources (etcd-2, {SOURCE}): choose one with --source"));
    assert!(home.run(&format!("{RESTORE} --source etcd-2")).starts_with("source: etcd-2\n"));
}

#[test]
fn a_renamed_copy_is_found_by_its_own_path_and_from_its_parent() {
    let home = Home::new();
    home.run(&format!("mv store/{SOURCE} 'store/Café_copy #2' && mkdir -p store/Photos/2026-12"));
    for store in ["store", "store/Caf*"] {
        assert!(home.run(&format!("etcd-backupctl list {store}")).contains("restorable revisions 1 to 7,"));
        home.run(next(&home.run(&format!("etcd-backupctl restore {store} -i key -o out/s.db --dry-run"))));
        assert_eq!(home.take("out/s.db"), (7, 1));
    }
}

#[test]
fn verify_fails_if_a_copy_has_lost_the_link_to_the_newest_log() {
    let home = Home::new();
    let first = "43e436dd33bd7f14-1-0-a8ea656f";
    let second = "43e436dd33bd7f14-2-0-00000001";
    let origin = format!("origin_{second}_20261230T003645.000Z-6_aaf8b994ccae22b9_continues_{first}");
    home.run(&format!(
        "cd store/* && mkdir -p {second}/log && mv {first}/log/*0007-* {second}/log && touch {origin}"
    ));
    assert!(home.run(VERIFY).contains("last: revision 7"));
    home.run("find store -type f -empty -delete");
    let words = format!("{second}/log, which ends at revision 7");
    home.fails(VERIFY, 3, &words);
    home.fails(&format!("{VERIFY} --backup latest"), 3, &words);
    assert!(home.run("etcd-backupctl list store 2>&1").contains(&words));
}

#[test]
fn the_last_revision_before_a_truncated_log_object_is_named() {
    let home = Home::new();
    home.run("truncate -s -9 store/*/*/log/0000000000000000006-*");
    home.fails(RESTORE, 3, "--revision 5 is the last revision that can be restored without that object");
    home.run(&format!("{RESTORE} --revision 5"));
    assert_eq!(home.take("out/s.db"), (5, 3));
}

#[test]
fn a_hole_is_never_crossed() {
    let home = Home::new();
    home.run("rm store/*/*/log/0000000000000000006-*");
    home.fails(RESTORE, 3, "--revision 5 is the last revision before the gap");
    home.fails(VERIFY, 3, "the log lacks revisions 6 to 6");
    let changes = home
        .run("etcd-backupctl list-changes store -i key --since 2026-12-30T00:00:00Z --key /shop/mode 2>&1");
    assert!(changes.contains("lacks revisions 6 to 6") && !changes.contains("--revision 6"), "{changes}");
    home.run(&format!("{VERIFY} --backup {FIRST_BACKUP} && rm store/*/*/log/0000000000000000003-*"));
    home.fails(&format!("{VERIFY} --backup {FIRST_BACKUP}"), 3, "the log lacks revisions 3 to 4");
}

#[test]
fn damaged_objects_are_named_and_an_earlier_backup_gets_around_one() {
    let home = Home::new();
    home.damage("log/0000000000000000007-*");
    home.fails(RESTORE, 3, "/log/0000000000000000007-");
    home.damage("full/*-4.db.*");
    home.fails(RESTORE, 3, "-4.db.zst.age is damaged");
    home.fails(VERIFY, 3, "found 2 problems");
    home.run(&format!("{RESTORE} --backup {FIRST_BACKUP} --revision 6"));
    assert_eq!(home.take("out/s.db"), (6, 1));
}

#[test]
fn verify_warns_of_what_may_be_a_loss() {
    for (gone, words) in [
        ("log", "2 to 4: those revisions have either expired or been lost"),
        ("full/*-4.json", "manifest is lost"),
    ] {
        let said = Home::new().run(&format!("rm -r store/*/*/{gone} && {VERIFY} 2>&1"));
        assert!(said.contains(words) && said.contains("last: revision "), "{said}");
    }
}

#[test]
fn a_write_that_fails_is_not_blamed_on_the_backup() {
    Home::new().fails(&format!("ulimit -f 8; {RESTORE}"), 1, "File too large");
}

#[test]
fn an_interruption_or_a_hang_up_leaves_nothing_and_nohup_still_works() {
    assert_eq!(exit_code_after(Signal::INT, ""), Some(130));
    assert_eq!(exit_code_after(Signal::HUP, "env --default-signal=HUP"), Some(129));
    assert_eq!(exit_code_after(Signal::HUP, "nohup"), Some(1));
}

/// Signals a restore that waits for its store. Under nohup the store then refuses the request.
fn exit_code_after(signal: Signal, launcher: &str) -> Option<i32> {
    let home = Home::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let endpoint = format!("AWS_ENDPOINT_URL=http://{}", listener.local_addr().unwrap());
    let line = format!(
        "export {endpoint} AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=s; exec {launcher} etcd-backupctl restore s3://b -o out/s.db"
    );
    let child = home.shell(&line).stderr(Stdio::piped()).spawn().unwrap();
    let begun = Instant::now();
    let (mut connection, _) = loop {
        match listener.accept() {
            Ok(connection) => break connection,
            Err(error) => assert!(error.kind() == ErrorKind::WouldBlock && begun.elapsed().as_secs() < 120),
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    assert_eq!(home.results().len(), 1, "its scratch directory");
    connection.read_exact(&mut [0]).unwrap();
    kill_process(Pid::from_child(&child), signal).unwrap();
    if launcher == "nohup" {
        connection.write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").unwrap();
    }
    let code = child.wait_with_output().unwrap().status.code();
    assert_eq!(home.results(), [""; 0]);
    code
}

/// The network namespace is empty, so not even a defect could reach anything.
#[test]
#[ignore = "needs root and strace"]
fn without_keys_no_socket_is_opened() {
    let home = Home::new();
    let traced = "AWS_ACCESS_KEY_ID=a AZURE_STORAGE_ACCOUNT=shop AWS_ENDPOINT_URL=http://127.0.0.1:9 \
                  unshare --net strace -fqq -e trace=socket,connect -o calls etcd-backupctl list";
    for store in ["s3://b", "az://c"] {
        home.fails(&format!("{traced} {store}"), 2, "no credentials were given for the backup store: set A");
        assert_eq!(home.run("cat calls"), "");
    }
    // With keys the tool would retry for minutes.
    let stopped = traced.replace("etcd-backupctl", "timeout 10 etcd-backupctl");
    home.fails(&format!("AWS_SECRET_ACCESS_KEY=s {stopped} s3://b"), 124, "check AWS_ENDPOINT_URL");
    assert!(home.run("cat calls").contains("connect("));
}

#[test]
#[ignore = "needs root"]
fn a_full_disk_is_named_and_left_empty() {
    let line = format!(
        "mount -t tmpfs -o size=64k none out; {RESTORE}; code=$?; test -z \"$(ls -A out)\" || code=9; exit $code"
    );
    Home::new().fails(&format!("unshare --mount sh -c '{line}'"), 1, "MiB are free; free some space");
}

#[test]
fn a_listing_names_several_keys_and_does_not_vouch_for_an_unreadable_manifest() {
    let home = Home::new();
    let list = "etcd-backupctl list store";
    assert!(!home.run(list).contains("key"));
    let listed = home.run(&format!("sed -i 's/age1[a-z0-9]*/age1new/' store/*/*/full/*-4.json && {list}"));
    for words in ["encrypted  key 1\n", "encrypted  key 2\n", "key 2 is age1new\n"] {
        assert!(listed.contains(words), "{listed}");
    }
    let listed: Value = home.run(&format!("{list} --json")).parse().unwrap();
    assert_eq!(listed["sources"][0]["timelines"][0]["backups"][1]["recipients"], json!(["age1new"]));
    let listed = home.run(&format!("truncate -s 9 store/*/*/full/*-4.json && {list}"));
    assert!(
        listed.contains("MANIFEST UNREADABLE") && listed.contains("doubtful   revisions 4 to 7"),
        "{listed}"
    );
}

#[test]
fn the_history_of_a_key_leads_to_its_earlier_value_with_several_identities() {
    let home = Home::new();
    fs::write(home.0.path().join("other"), age::pq::Identity::generate().to_string().expose_secret())
        .unwrap();
    let changes = "etcd-backupctl list-changes store --since 2026-12-30T00:00:00Z --key /shop/mode";
    for identities in ["-i key -i other", "-i other -i key"] {
        let listed = home.run(&format!("{changes} {identities}"));
        let get = listed.lines().find_map(|line| line.strip_prefix("To print only the earlier value: "));
        assert_eq!(home.run(get.unwrap()), home.run(&format!("{GET} /shop/mode --revision 6")));
    }
    home.fails(&format!("{VERIFY} -i absent"), 2, "--identity: cannot read absent");
}

#[test]
fn a_copy_is_checked_without_a_key_for_damage_age_and_a_recorded_loss() {
    let home = Home::new();
    let keyless = "TMPDIR=/absent etcd-backupctl verify store --checksums-only";
    let said = home.run(&format!("{keyless} --max-age 100y"));
    for words in
        ["2 full backups and 6 objects", "can be decrypted", "not checked: 2 objects that an earlier"]
    {
        assert!(said.contains(words), "{said}");
    }
    home.fails("etcd-backupctl verify store", 2, "--checksums-only");
    home.fails(&format!("{keyless} --max-age 8"), 2, "accepted: a duration");
    home.fails(&format!("{keyless} --max-age 1s"), 3, "data is from 2026-12-30T00:36:50.912Z");

    home.run(&format!("touch store/{SOURCE}/lost && {VERIFY} --backup {FIRST_BACKUP}"));
    home.fails(VERIFY, 3, "lost all earlier backups");
    home.fails(keyless, 3, "lost all earlier backups");
    home.damage("log/0000000000000000003-*");
    home.damage("full/*-4.db.*");
    home.fails(keyless, 3, "found 3 problems");
}
