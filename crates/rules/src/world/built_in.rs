//! The built-in backup store: a directory on this machine's root disk.

use serde::{Deserialize, Serialize};

/// For how many seconds a built-in store is kept after it was replaced or turned off.
pub const KEPT_S: u64 = 7 * 86_400;

/// What this machine has of the built-in store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BuiltInStore {
    /// The folders in its directory; `None` if that is missing or cannot be read.
    pub folders: Option<Vec<String>>,
    /// What hooks remember about it.
    pub record: BuiltInRecord,
}

/// Why the built-in store is not in use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct BuiltInRecord {
    /// A configured store has held a verified full backup since the built-in store was last in use.
    pub is_replaced: bool,
    /// When the store was replaced or turned off (Unix time, in seconds), for as long as its backups exist.
    pub retired_s: Option<u64>,
}

impl BuiltInStore {
    /// Whether the store has a folder with this name.
    pub fn has(&self, folder: &str) -> bool {
        self.folders.iter().flatten().any(|name| name == folder)
    }
}
