//! What this charm has set in snapd.

use std::collections::BTreeMap;

use anyhow::Result;

use super::StateFile;

/// snapd's name for its refresh timer.
pub const TIMER: &str = "refresh.timer";
/// snapd's name for a store proxy; here it holds the URL.
pub const STORE: &str = "proxy.store";
/// Remembered among them: snapd's name for the store proxy.
const STORE_ID: &str = "store-id";
/// Remembered among them: snapd's answer when it was told to hold etcd's snap.
const HOLD: &str = "hold";
/// snapd's name for the HTTP proxy.
pub const HTTP: &str = "proxy.http";
/// snapd's name for the HTTPS proxy.
pub const HTTPS: &str = "proxy.https";
/// snapd's name for the hosts that are reached without a proxy.
pub const DIRECT: &str = "proxy.no-proxy";

/// Whether this is a key that may be remembered.
pub fn is_option(key: &str) -> bool {
    [TIMER, HTTP, HTTPS, DIRECT, STORE, STORE_ID, HOLD].contains(&key)
}

/// snapd's answer when it was told to hold etcd's snap.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Hold {
    /// It does not refresh the snap on its own.
    #[display("held")]
    Held,
    /// It cannot hold snaps; with its version, which earlier revisions of the charm did not record.
    #[display("unsupported{}", _0.as_ref().map_or(String::new(), |version| format!(" by {version}")))]
    Unsupported(Option<String>),
}

impl Hold {
    fn parse(text: &str) -> Hold {
        match text {
            "held" => Hold::Held,
            _ => Hold::Unsupported(text.strip_prefix("unsupported by ").map(str::to_owned)),
        }
    }
}

/// What this charm has set in snapd.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapdRecord {
    /// Options by snapd's names. An empty value marks a change that was begun but not completed.
    pub options: BTreeMap<String, String>,
    /// The name by which snapd knows the store proxy.
    pub store_id: Option<String>,
    /// `None` until snapd has been told to hold the snap.
    pub hold: Option<Hold>,
}

impl SnapdRecord {
    /// The record on this machine; empty if nothing was set.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn read() -> Result<SnapdRecord> {
        Ok(SnapdRecord::parse(&StateFile::SnapdOptions.text()?.unwrap_or_default()))
    }

    /// Saves it durably.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn write(&self) -> Result<()> {
        StateFile::SnapdOptions.write_text(&self.text())
    }

    /// Whether snapd, whose options are `now`, still has this one as it was set.
    pub fn is_in_effect(&self, key: &str, now: &BTreeMap<String, String>) -> bool {
        let set = if key == STORE { self.store_id.as_ref() } else { self.options.get(key) };
        now.get(key) == set
    }

    /// From the file's keys and values.
    pub fn parse(text: &str) -> SnapdRecord {
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        let mut options = BTreeMap::from_iter(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
        let hold = options.remove(HOLD).as_deref().map(Hold::parse);
        SnapdRecord { store_id: options.remove(STORE_ID), hold, options }
    }

    fn text(&self) -> String {
        let mut all = self.options.clone();
        all.extend(self.store_id.clone().map(|id| (STORE_ID.to_owned(), id)));
        all.extend(self.hold.as_ref().map(|hold| (HOLD.to_owned(), hold.to_string())));
        all.iter().map(|(key, value)| format!("{key}={value}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_written_as_it_was_read() {
        for hold in ["held", "unsupported", "unsupported by 2.57.6"] {
            let text = format!("hold={hold}\nproxy.http=\nproxy.store=http://s\nstore-id=s\n");
            let record = SnapdRecord::parse(&text);
            assert_eq!((record.options.len(), record.text()), (2, text));
        }
    }
}
