//! Defragments real members of every available minor version.

use std::path::PathBuf;

use etcd_charm_ports::etcd::test_server::{PATIENCE, Pki, Server, eventually, on_every_version};

use super::*;

fn data_of(server: &Server) -> PathBuf {
    PathBuf::from(&server.settings.data_dir)
}

#[test]
fn a_stopped_member_comes_back_with_a_smaller_file_and_the_same_data() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let mut server = Server::alone(&binaries, &pki).await;
        let mut revision = 0;
        for round in 0..10 {
            let value = vec![round; 200_000];
            revision = eventually(|| server.client.put(b"key", &value)).await.unwrap();
        }
        server.client.clone().with_timeout(PATIENCE).compact(revision, true).await.unwrap();
        eventually(|| server.client.put(b"last", b"write")).await.unwrap();
        let hashed = server.client.hashed().await;
        let before = eventually(|| server.client.status()).await.unwrap();
        server.kill().await;

        let data = data_of(&server);
        fs::create_dir_all(database(&data.join(SCRATCH_DIR))).unwrap();
        run(binaries.etcd.parent().unwrap(), &data, PATIENCE).await.unwrap();
        assert!(!data.join(SCRATCH_DIR).exists());

        server.restart(&binaries).await;
        let client = server.fresh_client(&pki);
        assert_eq!(client.hashed().await, hashed);
        let after = eventually(|| client.status()).await.unwrap();
        assert!(after.db_size_bytes < before.db_size_bytes / 4, "{before:?} {after:?}");
    });
}

#[test]
fn a_database_that_is_in_use_or_has_changed_is_not_replaced() {
    on_every_version(async |binaries| {
        let pki = Pki::new();
        let mut server = Server::alone(&binaries, &pki).await;
        let original = database(&data_of(&server));
        let copy = data_of(&server).join("copy");
        let snapshot = eventually(|| server.client.open_snapshot()).await.unwrap();
        snapshot.save(&mut File::create(&copy).unwrap(), drop).await.unwrap();
        assert_eq!(replace(&original, &copy).await.unwrap_err().to_string(), "etcd was started meanwhile");

        eventually(|| server.client.put(b"later", b"write")).await.unwrap();
        // This call also commits the write to the file.
        eventually(|| server.client.preload_database()).await.unwrap();
        server.kill().await;
        let bytes = fs::read(&original).unwrap();
        assert_eq!(replace(&original, &copy).await.unwrap_err().to_string(), "their contents differ");
        assert!(fs::read(&original).unwrap() == bytes);
    });
}
