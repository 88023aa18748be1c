//! How an operator gets back the data that a restore has replaced.

use std::path::Path;

use etcd_charm_ports::etcd;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_rules::decide::disasters::manual_restore;
use etcd_charm_rules::state::restore::Journal;
use etcd_charm_rules::world::World;

use crate::actions::{backups, snapshot};

const FROM_OLD_DATA: &str = "attach the snap/db file from the old data as the snapshot resource, and run restore skip-hash-check=true";

/// The best source of the replaced data.
#[derive(Debug)]
pub(super) enum Undo<'a> {
    /// The snapshot that `skip-backup=false` has saved.
    Snapshot(&'a Path),
    /// The old cluster's last revision, which the change log records.
    Revision(i64),
    /// Only the data directory that was moved aside.
    OldData,
}

impl<'a> Undo<'a> {
    /// `world` is from before the old member stopped, and its data must not have left the journal's place yet.
    pub fn of(world: &World, journal: &Journal, saved: Option<&'a Path>) -> Undo<'a> {
        if let Some(path) = saved {
            return Undo::Snapshot(path);
        }
        let has_log = backups::settings(&world.host).is_some_and(|settings| settings.has_log());
        if !has_log || manual_restore::status(world).is_some() {
            return Undo::OldData;
        }
        let Some(observed) = world.own_status() else { return Undo::OldData };
        // Clients may have written between that observation and the stop.
        let at_stop = etcd::describe(&journal.kept.join("snap/db")).map_or(0, |contents| contents.revision);
        Undo::Revision(observed.revision.max(at_stop))
    }

    pub fn instructions(&self) -> String {
        match self {
            Undo::Snapshot(path) => {
                format!("attach {} as the snapshot resource, and run restore", path.display())
            }
            Undo::Revision(revision) => format!(
                "run restore revision={revision} (or a later revision), if list-backups shows that revision; \
                 otherwise {FROM_OLD_DATA}"
            ),
            Undo::OldData => FROM_OLD_DATA.to_owned(),
        }
    }

    /// The same as a command to paste; `None` for the old data, which only root can copy. `identity` is the text to
    /// append for the key of this application's backups.
    pub fn command(&self, unit: &UnitName, identity: &str) -> Option<String> {
        match self {
            Undo::Snapshot(path) => snapshot::restore_commands(unit, path),
            Undo::Revision(revision) => {
                let application = unit.application();
                Some(format!(
                    "juju run {application}/leader restore revision={revision}{identity} --wait=30m"
                ))
            }
            Undo::OldData => None,
        }
    }
}
