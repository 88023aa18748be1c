//! Restored data on every available minor version, with a real member that joins.

use std::os::unix::fs::symlink;
use std::path::PathBuf;

use etcd_charm_ports::etcd::test_server::{
    Binaries, PATIENCE, Pki, Server, eventually, join, on_every_version, settings,
};
use etcd_charm_ports::etcd::{Alarm, AlarmKind, MemberId, Minor, Settings, Survey};
use etcd_charm_ports::host::record;
use etcd_charm_ports::retry::insist;
use etcd_charm_ports::tls::Certificate;
use tokio::net::TcpSocket;

use super::*;
use crate::snapshot::restoring::v2;

const RAISED: i64 = 1_800_000_000_000_000;

fn restored(pki: &Pki) -> Settings {
    Settings { election_timeout_ms: 1000, enable_v2: true, ..settings("restored", pki) }
}

fn member<'a>(programs: &'a Path, settings: &'a Settings, user: Option<&'a str>) -> Member<'a> {
    let name = &settings.name;
    let peer_url = &settings.initial_advertise_peer_urls[0];
    let patience = Duration::from_secs(60);
    Member { programs, name, peer_url, token: "restored", user, users: None, revision: RAISED, patience }
}

/// A directory with etcd's tools, but no server.
fn only_tools(binaries: &Binaries, home: &Path) -> PathBuf {
    let tools = home.join("tools");
    std::fs::create_dir(&tools).unwrap();
    for name in ["etcdctl", "etcdutl"] {
        symlink(binaries.etcd.with_file_name(name), tools.join(name)).unwrap();
    }
    tools
}

fn user_of(pki: &Pki) -> String {
    let certificate = Certificate::leaf(std::str::from_utf8(&pki.credentials.cert_pem).unwrap());
    certificate.unwrap().common_name.unwrap()
}

/// Leaves a stopped server with a key, alarms of former members, and users that lock the charm out.
async fn unfit(server: &mut Server) -> PathBuf {
    server.client.put(b"kept", b"here").await.unwrap();
    for (member, kind) in [(Some(MemberId(7)), AlarmKind::NoSpace), (None, AlarmKind::Corrupt)] {
        server.client.raise(&Alarm { member, kind }).await.unwrap();
    }
    // This also writes everything to the database.
    server.lock_out().await;
    server.kill().await;
    PathBuf::from(&server.settings.data_dir)
}

async fn assert_fit(data: &Path, server: &Server, user: &str) {
    let contents = etcd::describe(&private::database(data)).unwrap();
    assert!(contents.has_users && contents.alarms.is_empty(), "{contents:?}");
    assert_eq!(server.client.get(b"kept").await.unwrap().as_deref(), Some(&b"here"[..]));
    let mut raw = server.client.raw().await;
    assert_eq!(raw.user_list().await.unwrap().users(), [user, "root"]);
    assert_eq!(raw.user_get(user).await.unwrap().roles(), ["root"]);
}

#[test]
fn an_ordinary_snapshot_gets_its_revision_without_a_server() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let mut old = Server::alone(&binaries, &pki).await;
        let tools = only_tools(&binaries, home.path());
        for key in [&b"kept"[..], b"gone", b"gone"] {
            old.client.put(key, b"here").await.unwrap();
        }
        old.client.compact(4, true).await.unwrap();
        old.kill().await;
        // As after an earlier restore, the last key is far behind the revision.
        let database = private::database(Path::new(&old.settings.data_dir));
        assert!(etcd::raise_revision(&database, 5000).unwrap());
        let wanted = restored(&pki);
        let data = home.path().join("data");
        let low = home.path().join("low");
        let member = member(&tools, &wanted, None);
        assert_eq!(build(&member, &database, &data).await.unwrap(), Built { admitted: None });
        build(&Member { revision: 10, ..member }, &database, &low).await.unwrap();
        assert_eq!(etcd::describe(&private::database(&low)).unwrap().revision, 5001, "never backwards");
        let server = Server::start_on(&data, &binaries, wanted, &pki).serving().await;
        let [_first, joined] = server.assert_raised(RAISED, &binaries, &pki).await;
        assert!(joined.client.get(b"kept").await.unwrap().is_some());
    });
}

#[test]
fn a_snapshot_with_alarms_and_users_takes_the_charms_writes() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let mut old = Server::alone(&binaries, &pki).await;
        let user = user_of(&pki);
        let database = private::database(&unfit(&mut old).await);
        assert_eq!(etcd::describe(&database).unwrap().alarms.len(), 2);
        let programs = binaries.etcd.parent().unwrap();
        let wanted = restored(&pki);
        let data = home.path().join("data");
        let again = home.path().join("again");
        let refused = build(&member(programs, &wanted, None), &database, &data).await.unwrap_err();
        assert!(refused.to_string().contains("has no common name"), "{refused}");
        let built = build(&member(programs, &wanted, Some(&user)), &database, &data).await.unwrap();
        assert_eq!(built.admitted.as_ref(), Some(&user));
        assert!(!data.with_extension("private").exists(), "its key is gone");

        let tools = only_tools(&binaries, home.path());
        let built = build(&member(&tools, &wanted, Some(&user)), &private::database(&data), &again).await;
        assert_eq!(built.unwrap().admitted, None, "users that let the charm in need no server");

        let server = Server::start_on(&data, &binaries, wanted, &pki).serving().await;
        let [_first, joined] = server.assert_raised(RAISED, &binaries, &pki).await;
        assert_fit(&data, &joined, &user).await;
    });
}

/// Data that was restored from a server with one key.
async fn restored_data(home: &Path, wanted: &Settings, binaries: &Binaries, pki: &Pki) -> PathBuf {
    let mut old = Server::alone(binaries, pki).await;
    old.client.put(b"kept", b"here").await.unwrap();
    old.client.compact(2, true).await.unwrap();
    old.kill().await;
    let data = home.join("data");
    let tools = only_tools(binaries, home);
    let database = private::database(Path::new(&old.settings.data_dir));
    build(&member(&tools, wanted, None), &database, &data).await.unwrap();
    data
}

fn hold() -> Hold {
    Hold { quorum: 2, awaited: [1, 2].into() }
}

async fn is_rejected(server: &Server) -> bool {
    eventually(|| server.client.confirm_quorum()).await.unwrap();
    matches!(server.client.put(b"rejected", b"").await, Err(etcd::Error::Corrupt))
}

/// Ends the hold, and crashes the server at the worst moment: its database has lost the alarms, and no write has
/// followed yet. Returns whether it has applied a rejected write after its restart.
async fn applies_rejected_write_after_crash(server: &mut Server, binaries: &Binaries) -> bool {
    for alarm in hold().alarms() {
        server.client.disarm(&alarm).await.unwrap();
    }
    server.commit().await;
    server.restart(binaries).await;
    eventually(|| server.client.put(b"accepted", b"")).await.unwrap();
    server.client.get(b"rejected").await.unwrap().is_some()
}

/// Asserts that the restored `data` rejects writes until its hold is lifted, and that those writes stay rejected when
/// the member replays its log.
async fn assert_held(data: &Path, wanted: Settings, binaries: &Binaries, pki: &Pki) {
    let version = &binaries.version;
    hold_writes(data, &hold()).unwrap();
    let mut first = Server::start_on(data, binaries, wanted, pki).serving().await;
    assert!(is_rejected(&first).await, "{version}");
    first.restart(binaries).await;
    assert!(is_rejected(&first).await, "{version}: after a crash");
    assert_eq!(Hold::of(&first.client.alarms().await.unwrap()), Some(hold()), "{version}");
    assert!(!first.client.status().await.unwrap().reports_corruption(), "{version}");

    let (held, rebuilt) = (data.with_extension("held"), data.with_extension("rebuilt"));
    first.commit().await;
    first.kill().await;
    std::fs::copy(private::database(Path::new(&first.settings.data_dir)), &held).unwrap();
    assert_eq!(etcd::describe(&held).unwrap().alarms.len(), 2, "{version}");
    Survey::of(&held, 0, |_| true).unwrap().write(&rebuilt).unwrap().finish().unwrap();
    assert_eq!(etcd::describe(&rebuilt).unwrap().alarms, [], "{version}");
    first.restart(binaries).await;

    assert!(is_rejected(&first).await, "{version}: after a crash with the alarms in the database");
    assert!(!applies_rejected_write_after_crash(&mut first, binaries).await, "{version}");
    let joined = join(binaries, pki, std::slice::from_ref(&first), settings("joined", pki), true).await;
    assert_eq!(joined.client.hashed().await, first.client.hashed().await, "{version}");
}

#[test]
fn a_restored_member_holds_its_writes_from_its_first_start() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let wanted = restored(&pki);
        let data = restored_data(home.path(), &wanted, &binaries, &pki).await;
        assert_held(&data, wanted, &binaries, &pki).await;
    });
}

/// This is the reason why no unit joins during a hold.
#[test]
fn after_a_join_during_a_hold_etcd_3_4_can_apply_the_rejected_writes() {
    on_every_version(async |binaries| {
        let version = &binaries.version;
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let wanted = restored(&pki);
        let data = restored_data(home.path(), &wanted, &binaries, &pki).await;
        hold_writes(&data, &hold()).unwrap();
        let first = [Server::start_on(&data, &binaries, wanted, &pki).serving().await];
        let mut joined = join(&binaries, &pki, &first, settings("joined", &pki), true).await;
        assert!(is_rejected(&joined).await, "{version}: on a new member");
        assert_eq!(Hold::of(&joined.client.alarms().await.unwrap()), Some(hold()), "{version}");
        assert!(!joined.client.status().await.unwrap().reports_corruption(), "{version}");
        joined.restart(&binaries).await;
        assert!(is_rejected(&joined).await, "{version}: after its crash");
        let has_applied = applies_rejected_write_after_crash(&mut joined, &binaries).await;
        assert_eq!(has_applied, version.minor_version() == Minor { major: 3, minor: 4 }, "{version}");
    });
}

#[test]
fn a_restored_lock_is_released_before_the_hold_of_a_cluster_with_users() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let mut old = Server::alone(&binaries, &pki).await;
        old.client.try_lock("lock", "etcd/7", 3600, |_| true).await.unwrap();
        let database = private::database(&unfit(&mut old).await);
        let (wanted, data, user) = (restored(&pki), home.path().join("data"), user_of(&pki));
        let member = member(binaries.etcd.parent().unwrap(), &wanted, Some(&user));
        build(&member, &database, &data).await.unwrap();
        let has_lock = || {
            let mut found = false;
            etcd::inspect_keys(&private::database(&data), &mut |key, value| {
                if key == b"lock" {
                    found = value.is_some();
                }
            })
            .unwrap();
            found
        };
        assert!(has_lock());
        release_lock(&member, &data, "lock").await.unwrap();
        assert!(!has_lock());
        assert_held(&data, wanted, &binaries, &pki).await;
    });
}

#[test]
fn the_clients_users_are_in_place_before_it_serves_whichever_change_is_refused() {
    use UserChange::{AddUser, Enable, Grant};
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let mut old = Server::alone(&binaries, &pki).await;
        let user = user_of(&pki);
        let root = |name: &str| vec![AddUser(name.into()), Grant(name.into(), "root".into())];
        let refused = vec![Grant("nobody".into(), "root".into()), AddUser("skipped".into())];
        old.client.change_users(&[refused, root(&user)]).await.unwrap_err();
        assert!(old.client.users(&[]).await.unwrap().users.keys().eq([&user]));
        old.client.compact(1, true).await.unwrap();
        old.kill().await;
        let mend = |found: &Users| {
            assert!(!found.is_on && found.users.len() == 1, "{found:?}");
            vec![root("root"), vec![Enable]]
        };
        let wanted = restored(&pki);
        let data = home.path().join("data");
        let member =
            Member { users: Some(&mend), ..member(binaries.etcd.parent().unwrap(), &wanted, Some(&user)) };
        build(&member, &private::database(Path::new(&old.settings.data_dir)), &data).await.unwrap();
        let server = Server::start_on(&data, &binaries, wanted, &pki).serving().await;
        assert!(server.client.users(&[]).await.unwrap().is_on);
    });
}

#[test]
fn no_other_program_gets_the_ports_of_a_private_server_that_is_slow_to_start() {
    let scripts = tempfile::tempdir().unwrap();
    let slow = scripts.path().join("slow");
    let text = "#!/bin/sh\nuntil [ -e \"$0.go\" ]; do sleep 0.1; done\nexec \"$0.real\" \"$@\"\n";
    record::write_file(&slow, text, 0o755).unwrap();
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let mut old = Server::alone(&binaries, &pki).await;
        let tools = only_tools(&binaries, home.path());
        old.kill().await;
        symlink(&slow, tools.join("etcd")).unwrap();
        symlink(&binaries.etcd, tools.join("etcd.real")).unwrap();
        let data = home.path().join("scratch");
        let take_ports = async {
            let config = async || std::fs::read_to_string(data.join("private/etcd.conf.yml"));
            let config = etcd::read_config(&insist(PATIENCE, config).await.unwrap()).unwrap();
            let taken = [&config.listen_client_urls[0], &config.listen_peer_urls[0]].map(|url| {
                let socket = TcpSocket::new_v4().unwrap();
                socket.bind(etcd::tls_listener(url).unwrap()).map(|()| socket)
            });
            std::fs::write(tools.join("etcd.go"), "").unwrap();
            taken
        };
        let database = private::database(Path::new(&old.settings.data_dir));
        let serve = on_scratch(&tools, PATIENCE, &database, &data, etcd::Purpose::Start, async |it| {
            Ok(it.confirm_quorum().await?)
        });
        let (served, taken) = tokio::join!(serve, take_ports);
        assert_eq!(served.unwrap(), 1, "{}", binaries.version);
        assert!(taken.iter().all(Result::is_err), "{taken:?}");
    });
}

/// Unlike a restored snapshot, it has a log that begins with the first entry.
#[test]
fn a_backup_of_v2_keys_is_made_fit_in_the_same_way() {
    on_every_version(async |binaries| {
        if !binaries.has_v2() {
            return;
        }
        let pki = Pki::new();
        let home = tempfile::tempdir().unwrap();
        let mut old = Server::start(&binaries, restored(&pki), &pki).serving().await;
        let user = user_of(&pki);
        old.v2(&binaries, &["set", "/old", "key"]).await;
        let backup = unfit(&mut old).await;
        let wanted = restored(&pki);
        let data = home.path().join("data");
        let member = member(binaries.etcd.parent().unwrap(), &wanted, Some(&user));
        let (cluster, built) = v2::rebuild(&member, &backup, &data).await.unwrap();
        assert_eq!(built.admitted.as_ref(), Some(&user));
        let server = Server::start_on(&data, &binaries, wanted, &pki).serving().await;
        assert_eq!(server.client.status().await.unwrap().cluster, cluster);
        assert_eq!(server.v2(&binaries, &["get", "/old"]).await, "key\n");
        let [_first, joined] = server.assert_raised(RAISED, &binaries, &pki).await;
        assert_fit(&data, &joined, &user).await;
    });
}
