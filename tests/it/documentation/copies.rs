//! "Copy and move backups", with MinIO and real rclone.

pub const PAGE: &str = "docs/how-to/copy-and-move-backups.md";

#[cfg(target_arch = "x86_64")]
mod long {
    use super::PAGE;
    use crate::documentation::read_in_turn;
    use crate::sim::{Model, S3, given};

    /// Deploys MinIO with two more users, and puts rclone on its machine.
    fn prepare(model: &Model) {
        let deploy = format!("{}/scripts/manual/juju deploy s3-integrator", crate::PROJECT);
        let output = model.host_shell(&deploy).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let rclone = given("RCLONE_PROGRAM").display().to_string();
        model.run(&["scp", &rclone, &format!("{S3}:/usr/local/bin/rclone")]);
        model.add_minio_users();
    }

    #[test]
    fn how_to_copy_and_move_backups() {
        let reader = read_in_turn(&[PAGE], prepare);
        let listed = reader.model.await_backups("etcd/0", "restorable");
        assert!(!listed.contains("hole") && !listed.contains("source staging"), "{listed}");
    }
}
