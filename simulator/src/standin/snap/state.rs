//! What is installed: one JSON file, like snapd's `state.json`. Invariant: only the command that holds its
//! lock changes it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::meta::Meta;
use super::{Done, error};
use crate::files;

const DIRECTORY: &str = "/var/lib/snapd";
/// Held during a change.
const LOCK: &str = "state.lock";
/// The status of a change in progress.
pub const DOING: &str = "Doing";

/// One unpacked revision.
#[derive(Debug, Clone, Serialize, Deserialize, PartialEq, Eq)]
pub struct Revision {
    /// `230`, or `x1` for a local file.
    pub number: String,
    pub version: String,
    /// SHA-256 of the file in hex: the name of its directory in the cache.
    pub hash: String,
}

/// One installed snap.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Installed {
    /// The number of the revision in use.
    pub current: String,
    /// All revisions kept, oldest first.
    pub revisions: Vec<Revision>,
    /// The tracked channel; `None` for a local file.
    pub tracking: Option<String>,
    pub classic: bool,
    /// Whether it was disabled.
    pub disabled: bool,
    /// Plugs that an operator connected, in addition to those that snapd connects itself.
    pub connected: BTreeSet<String>,
    /// Whether automatic refreshes are held.
    pub held: bool,
    /// How many local files were installed.
    pub local_count: u32,
}

impl Installed {
    /// The revision in use.
    pub fn revision(&self) -> Done<&Revision> {
        let found = self.revisions.iter().find(|revision| revision.number == self.current);
        found.ok_or_else(|| error(format!("cannot find revision {} in the state", self.current)))
    }

    /// Whether the current revision came from a file.
    pub fn is_local(&self) -> bool {
        self.current.starts_with('x')
    }

    /// Whether a plug is connected: some are by default, others only if an operator connects them.
    pub fn is_connected(&self, plug: &str) -> bool {
        const AUTOMATIC: [&str; 4] = ["network", "network-bind", "home", "desktop"];
        AUTOMATIC.contains(&plug) || self.connected.contains(plug)
    }
}

/// The whole state.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    pub snaps: BTreeMap<String, Installed>,
    /// Bases and the snap `snapd`, if they came from the store with another snap. Only their names are kept:
    /// snaps run on the machine's own files here.
    pub prerequisites: BTreeSet<String>,
    /// `snap set system`.
    pub system: BTreeMap<String, String>,
    /// Stores whose assertion was acknowledged (`snap ack`).
    pub stores: BTreeSet<String>,
    /// Changes so far, oldest first.
    pub changes: Vec<Change>,
}

/// One line of `snap changes`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    pub id: u32,
    /// `Doing`, `Done` or `Error`.
    pub status: String,
    /// Wall clock in µs since the epoch.
    pub time_us: u64,
    pub summary: String,
    /// The arguments of the `snap` that asked for it. A change interrupted by a power cut continues with
    /// them.
    #[serde(default)]
    pub request: Vec<String>,
}

/// The state on disk.
#[derive(Debug, Clone)]
pub struct Store {
    directory: PathBuf,
    /// The arguments of this `snap`.
    request: Vec<String>,
}

/// The snap in a change's summary: `Refresh "etcd" snap`, `Connect etcd:removable-media`.
pub fn changed_snap(summary: &str) -> Option<&str> {
    let connected = || summary.split_once(':')?.0.rsplit(' ').next();
    summary.split('"').nth(1).or_else(connected)
}

impl Store {
    /// The state of this machine.
    pub fn open(request: &[String]) -> Done<Self> {
        let directory = PathBuf::from(DIRECTORY);
        files::create_directory(&directory)?;
        Ok(Self { directory, request: request.to_vec() })
    }

    /// Reads the state.
    pub fn read(&self) -> State {
        files::read_json(&self.directory.join("state.json")).ok().flatten().unwrap_or_default()
    }

    /// Changes the state under the lock; also records a change that fails.
    pub fn change<T>(&self, summary: &str, change: impl FnOnce(&mut State) -> Done<T>) -> Done<T> {
        let lock = self.lock(summary)?;
        let mut state = self.read();
        // A change that continues after a power cut keeps its number.
        drop(state.changes.pop_if(|last| last.status == DOING && last.summary == summary));
        for left in state.changes.iter_mut().filter(|left| left.status == DOING) {
            "Error".clone_into(&mut left.status);
        }
        let id = state.changes.last().map_or(1, |last| last.id + 1);
        let time_us = crate::standin::service::state::wall_clock_us();
        let (status, request) = (DOING.to_owned(), self.request.clone());
        state.changes.push(Change { id, status, time_us, summary: summary.to_owned(), request });
        self.write(&state)?;
        let mut changed = state.clone();
        let result = change(&mut changed);
        // What fails half-way, such as the second of several options, changes nothing.
        if result.is_ok() {
            state = changed;
        }
        let status = if result.is_ok() { "Done" } else { "Error" };
        if matches!(result, Err(super::Failure::Nothing(_))) {
            state.changes.retain(|change| change.id != id);
        }
        for own in state.changes.iter_mut().filter(|change| change.id == id) {
            status.clone_into(&mut own.status);
        }
        let surplus = state.changes.len().saturating_sub(50);
        state.changes.drain(..surplus);
        self.write(&state)?;
        drop(lock);
        result
    }

    /// Changes of different snaps run one after the other; a second change of the same snap is rejected.
    fn lock(&self, summary: &str) -> Done<File> {
        let failed = |reason: std::io::Error| error(format!("cannot lock the state: {reason}"));
        let lock = File::create(self.directory.join(LOCK)).map_err(failed)?;
        if lock.try_lock().is_ok() {
            return Ok(lock);
        }
        let busy = self.read().changes.pop().filter(|change| change.status == DOING);
        if let (Some(busy), Some(wanted)) = (busy, changed_snap(summary))
            && changed_snap(&busy.summary) == Some(wanted)
        {
            let kind = busy.summary.split(' ').next().unwrap_or_default().to_lowercase();
            return Err(error(format!("snap \"{wanted}\" has \"{kind}-snap\" change in progress")));
        }
        lock.lock().map_err(failed)?;
        Ok(lock)
    }

    /// Finished changes and changes in progress, oldest first. A change whose command has died counts as
    /// failed.
    pub fn changes(&self) -> Vec<Change> {
        let nobody_works = File::create(self.directory.join(LOCK)).is_ok_and(|lock| lock.try_lock().is_ok());
        let mut changes = self.read().changes;
        for left in changes.iter_mut().filter(|change| nobody_works && change.status == DOING) {
            "Error".clone_into(&mut left.status);
        }
        changes
    }

    fn write(&self, state: &State) -> Done {
        Ok(files::write_json_durably(&self.directory.join("state.json"), state)?)
    }
}

impl State {
    /// The snaps that a refresh without names covers: all but local and disabled ones.
    pub fn refreshable(&self) -> Vec<String> {
        let snaps = self.snaps.iter().filter(|(_, snap)| !snap.is_local() && !snap.disabled);
        snaps.map(|(name, _)| name.clone()).collect()
    }

    /// An installed snap.
    pub fn snap(&self, name: &str) -> Done<&Installed> {
        self.snaps.get(name).ok_or_else(|| not_installed(name))
    }

    /// An installed snap, for modification.
    pub fn snap_mut(&mut self, name: &str) -> Done<&mut Installed> {
        self.snaps.get_mut(name).ok_or_else(|| not_installed(name))
    }

    /// The metadata of the current revision.
    pub fn meta(&self, name: &str) -> Done<Meta> {
        Meta::read(&place(name, &self.snap(name)?.current))
    }
}

/// The usual error for a snap that is not installed.
pub fn not_installed(name: &str) -> super::Failure {
    error(format!("snap \"{name}\" is not installed"))
}

/// Where a revision is mounted.
pub fn place(name: &str, revision: &str) -> PathBuf {
    Path::new("/snap").join(name).join(revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removable_media_is_connected_only_on_request() {
        let mut snap = Installed::default();
        assert!(snap.is_connected("network"));
        assert!(!snap.is_connected("removable-media"));
        snap.connected.insert("removable-media".into());
        assert!(snap.is_connected("removable-media"));
    }

    #[test]
    fn a_refresh_without_names_skips_local_and_disabled_snaps() {
        let snap =
            |current: &str, disabled| Installed { current: current.into(), disabled, ..Installed::default() };
        let snaps = [("file", snap("x1", false)), ("off", snap("7", true)), ("store", snap("7", false))];
        let snaps = snaps.map(|(name, snap)| (name.to_owned(), snap)).into();
        assert_eq!(State { snaps, ..State::default() }.refreshable(), ["store"]);
    }

    #[test]
    fn a_failed_change_is_recorded_but_one_with_nothing_to_do_is_not() {
        let place = tempfile::tempdir().unwrap();
        let store = Store { directory: place.path().to_owned(), request: Vec::new() };
        let failed: Done = store.change("a", |state| {
            state.system.insert("half".into(), "way".into());
            Err(error("x"))
        });
        let nothing: Done = store.change("b", |_| Err(crate::standin::snap::Failure::Nothing("y".into())));
        store
            .change("c", |state| {
                state.system.insert("k".into(), "v".into());
                Ok(())
            })
            .unwrap();
        assert!(failed.is_err() && nothing.is_err());
        let state = store.read();
        let noted: Vec<_> = state.changes.iter().map(|change| (change.id, change.status.as_str())).collect();
        assert_eq!(noted, vec![(1, "Error"), (2, "Done")]);
        let seen = store.change("d", |_| Ok(store.changes().pop().map(|change| change.status))).unwrap();
        assert_eq!(seen.as_deref(), Some("Doing"));
        let twice = |summary: &str| {
            let inner = || store.change::<()>(summary, |_| Ok(()));
            store.change("Refresh \"a\" snap", |_| Ok(inner())).unwrap()
        };
        let busy = "snap \"a\" has \"refresh-snap\" change in progress";
        for second in ["Remove \"a\" snap", "Install \"a\" snap from file \"/b.snap\"", "Connect a:plug"] {
            assert_eq!(twice(second), Err(error(busy)), "{second}");
        }
        let mut killed = store.read();
        if let Some(change) = killed.changes.last_mut() {
            DOING.clone_into(&mut change.status);
        }
        store.write(&killed).unwrap();
        assert_eq!(store.changes().pop().map(|change| change.status).as_deref(), Some("Error"));
        assert_eq!(state.system, BTreeMap::from([("k".to_owned(), "v".to_owned())]));
    }

    #[test]
    fn a_change_that_continues_after_a_power_cut_keeps_its_number() {
        let place = tempfile::tempdir().unwrap();
        let request = ["refresh", "a"].map(str::to_owned);
        let store = Store { directory: place.path().to_owned(), request: request.to_vec() };
        let change = || store.change("Refresh \"a\" snap", |_| Ok(store.read()));
        let left = change().unwrap();
        assert_eq!(left.changes[0].request, request);
        store.write(&left).unwrap();
        change().unwrap();
        let noted: Vec<_> =
            store.read().changes.into_iter().map(|change| (change.id, change.status)).collect();
        assert_eq!(noted, [(1, "Done".to_owned())]);
    }
}
