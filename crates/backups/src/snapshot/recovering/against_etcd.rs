//! Survivors of every available minor version, with a real member that joins afterwards.

use std::path::PathBuf;

use anyhow::bail;
use etcd_charm_ports::etcd::test_server::{
    Binaries, Pki, Server, eventually, free_url, join, on_every_version, settings,
};
use etcd_charm_ports::etcd::{Alarm, AlarmKind, Client, MemberId, Permission, Settings};
use etcd_charm_ports::host::directory;
use etcd_client::{Compare, CompareOp, PutOptions, Txn, TxnOp};

use super::*;

const RAISED: i64 = 1_800_000_000_000_000;
const PATIENCE: Duration = Duration::from_secs(60);

async fn pair(binaries: &Binaries, pki: &Pki) -> [Server; 2] {
    let first = Settings { election_timeout_ms: 2000, enable_v2: true, ..settings("etcd0", pki) };
    let first = Server::start(binaries, first, pki).serving().await;
    let second = join(binaries, pki, std::slice::from_ref(&first), settings("etcd1", pki), true).await;
    [first, second]
}

async fn recover(binaries: &Binaries, data: &Path, revision: i64) {
    let told = keep_log(data);
    assert!(told.iter().all(|line| line.starts_with("keeping ")), "{told:?}");
    let programs = binaries.etcd.parent().unwrap();
    let scratch_dir = data.with_extension("private");
    let left = leave_alone(programs, data, &scratch_dir, revision, PATIENCE).await;
    left.unwrap_or_else(|error| panic!("{}: {error:#}", binaries.version));
}

/// The start on loopback that follows, ended by a crash.
async fn start_alone(binaries: &Binaries, data: &Path, settings: &Settings, pki: &Pki) {
    let forced = Settings { force_new_cluster: true, ..settings.clone() };
    Server::start_on(data, binaries, forced, pki).serving().await.kill().await;
}

/// Writes up to the moment of the loss. The last write only succeeds at the revision at which it was made.
async fn last_writes(client: &Client) -> i64 {
    let mut raw = client.raw().await;
    let lease = raw.lease_grant(3600, None).await.unwrap().id();
    raw.put("leased", "", Some(PutOptions::new().with_lease(lease))).await.unwrap();
    let revision = client.put(b"last", b"but one").await.unwrap();
    let unchanged = Txn::new().when([Compare::mod_revision("last", CompareOp::Equal, revision)]);
    assert!(raw.txn(unchanged.and_then([TxnOp::put("last", "write", None)])).await.unwrap().succeeded());
    lease
}

/// Kills a recovery after each of its parts in turn.
async fn killed_everywhere(binaries: &Binaries, data: &Path, settings: &Settings, pki: &Pki) {
    let programs = binaries.etcd.parent().unwrap();
    let scratch_dir = &data.with_extension("private");
    let server = Private { programs, data, scratch_dir, patience: PATIENCE };
    for parts in 0..3 {
        keep_log(data);
        let work = async |client: &Client| {
            if parts > 0 {
                private::compact_once(client).await?;
            }
            if parts > 1 { Ok(()) } else { bail!("killed") }
        };
        let ended = server.run(work).await.map_err(|error| error.to_string());
        assert_eq!(ended, if parts > 1 { Ok(()) } else { Err("killed".to_owned()) });
    }
    recover(binaries, data, RAISED - 2).await;
    recover(binaries, data, RAISED - 1).await;
    start_alone(binaries, data, settings, pki).await;
}

#[test]
fn neither_a_learner_nor_alarms_nor_users_prevent_a_recovery() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let [mut survivor, mut lost] = pair(&binaries, &pki).await;
        // Frequent raft snapshots begin after the join, because etcd can crash if it receives one while it starts.
        survivor.restart_with(&binaries, |settings| settings.snapshot_count = 2).await;
        let client = survivor.fresh_client(&pki);
        let learner = free_url();
        let data = PathBuf::from(&survivor.settings.data_dir);
        etcd_charm_ports::etcd::test_server::add_learner(&client, &learner).await;
        let added = client.status().await.unwrap().raft_index;
        let alarms =
            [AlarmKind::NoSpace, AlarmKind::Corrupt].map(|kind| Alarm { member: Some(MemberId(7)), kind });
        for alarm in &alarms {
            client.raise(alarm).await.unwrap();
        }
        survivor.lock_out().await;
        survivor.kill().await;
        lost.kill().await;
        assert!(etcd::raft_snapshot(&private::log(&data)).unwrap() >= Some(added), "it lists the learner");

        recover(&binaries, &data, RAISED).await;
        let contents = etcd::describe(&private::database(&data)).unwrap();
        assert_eq!((contents.revision, &contents.alarms[..]), (RAISED, &alarms[..]), "{}", binaries.version);
        survivor.restart(&binaries).await;
        assert_eq!(eventually(|| client.prove_quorum()).await.unwrap(), Permission::Denied);
        let members = client.members().await.unwrap();
        let listed: Vec<_> = members.iter().map(|member| (&*member.name, &*member.client_urls[0])).collect();
        assert_eq!(listed, [("etcd0", &*survivor.client_url)], "{}", binaries.version);
    });
}

mod slow {
    use super::*;

    /// The survivor has no raft snapshot, so its log alone would give a new member the old revisions.
    #[test]
    fn a_survivor_keeps_everything_at_a_raised_revision_wherever_it_is_killed() {
        on_every_version(async |binaries| {
            let pki = Pki::new();
            let home = tempfile::tempdir().unwrap();
            let [mut survivor, mut lost] = pair(&binaries, &pki).await;
            if binaries.has_v2() {
                survivor.v2(&binaries, &["set", "/old", "key"]).await;
            }
            let lease = last_writes(&lost.client).await;
            survivor.kill().await;
            lost.kill().await;
            let wanted = Settings { election_timeout_ms: 1000, ..survivor.settings.clone() };
            for name in ["plain", "killed"] {
                let data = home.path().join(name);
                directory::copy(&wanted.data_dir, home.path().join("partial"), &data).unwrap();
                if name == "killed" {
                    killed_everywhere(&binaries, &data, &wanted, &pki).await;
                }
                recover(&binaries, &data, RAISED).await;
                start_alone(&binaries, &data, &wanted, &pki).await;
                keep_log(&data);
                let server = Server::start_on(&data, &binaries, wanted.clone(), &pki).serving().await;
                if binaries.has_v2() {
                    assert_eq!(server.v2(&binaries, &["get", "/old"]).await, "key\n");
                }
                let [mut first, mut joined] = server.assert_raised(RAISED, &binaries, &pki).await;
                assert_eq!(joined.client.get(b"last").await.unwrap().as_deref(), Some(&b"write"[..]));
                assert!(joined.client.get(b"leased").await.unwrap().is_some());
                joined.client.raw().await.lease_revoke(lease).await.unwrap();
                assert_eq!(first.client.get(b"leased").await.unwrap(), None, "it still had its lease");
                first.kill().await;
                joined.kill().await;
            }
        });
    }
}
