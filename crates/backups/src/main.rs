//! `etcd-backupctl` as a program of its own, for `cargo install`.

fn main() -> std::process::ExitCode {
    etcd_charm_backups::cli::main()
}
