//! Everything that reads or changes this machine: files, devices, snaps, systemd's services and the store of
//! trusted CAs. It knows nothing about Juju and decides nothing; what it cannot read is an error, never "does
//! not exist".

mod daemon;
pub mod directory;
pub mod disk;
pub mod distrusted;
mod etcdctl_wrapper;
pub mod files;
mod journal_tail;
mod listeners;
pub mod memory;
mod open_files;
pub mod package;
mod port_filter;
pub mod record;
mod refresh_timer;
mod releases;
mod rsa_key;
pub mod sandbox;
mod snap;
pub mod snap_file;
mod systemd;
mod trust_store;
mod v2_keys;
pub mod volume;

pub use daemon::{Daemon, DaemonState};
pub use etcdctl_wrapper::EtcdctlWrapper;
pub use files::{IfRefused, Written};
pub use listeners::listeners;
pub use open_files::{deleted_open_files, open_files};
pub use port_filter::{Clients, PortFilter, reset_connections};
pub use refresh_timer::RefreshTimer;
pub use releases::{Release, Releases};
pub use rsa_key::rsa_key;
#[cfg(any(test, feature = "testing"))]
pub use snap::tests::Host as FakeSnapd;
pub use snap::{InactiveRevision, Installed, Offer, Snap, SnapError, inactive_revisions};
pub use systemd::{Active, Load, Service, ServiceState, is_shutting_down};
pub use trust_store::TrustStore;
pub use v2_keys::v2_keys;

/// Read by every login shell, so that etcdctl works in root's shells without changing anybody's own files.
pub const SHELL_PROFILE: &str = "/etc/profile.d/etcd.sh";

/// Mark that the monitoring agent has not read its changed files yet. Lost at boot, when the agent reads them
/// anyway.
pub const NRPE_DUE: &str = "/run/etcd-charm.nrpe-due";

/// The directory with the installed etcd's programs: the release's if there is one, otherwise the snap's.
pub fn etcd_programs() -> std::path::PathBuf {
    let release = Releases::system().current_path();
    if release.is_symlink() { release } else { crate::paths::SNAP_PROGRAMS.into() }
}

/// etcd's service: the release's if there is one, otherwise the one that snapd creates for etcd's snap.
pub fn etcd_service() -> Service {
    // A dangling link counts as a release too.
    let has_release = Releases::system().current_path().is_symlink();
    if has_release { release_service() } else { snap_service() }
}

/// The service that snapd makes for etcd's snap.
pub fn snap_service() -> Service {
    Service::new("snap.etcd.etcd")
}

/// The service that the charm makes for releases.
pub fn release_service() -> Service {
    Service::new("etcd-release")
}

/// The service that takes backups.
pub const BACKUPS: Daemon = Daemon { name: "etcd-backup", home: "/var/lib/etcd-charm/backups" };

/// The service that runs the charm when the unit needs it between hooks.
pub const WAKER: Daemon = Daemon { name: "etcd-waker", home: "/var/lib/etcd-charm/waker" };

/// The service that serves the charm's own metrics, and copies etcd's log.
pub const MONITOR: Daemon = Daemon { name: "etcd-monitor", home: "/var/lib/etcd-charm/monitor" };
