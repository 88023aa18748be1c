//! The file that `backup_identity` names. The backup service's sandbox hides most places for such a file, so hooks read
//! the file and copy its keys into the service's settings.

use serde::{Deserialize, Serialize};

use super::backups::{PrivateKeys, Settings};
use crate::relations::object_storage::Secret;

/// The key file as a hook has found it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFile {
    /// The file's path.
    pub path: String,
    /// What the file contains.
    pub content: KeyFileContent,
}

/// The result of reading a key file. The errors name the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyFileContent {
    /// The valid private keys, without anything else that the file contains.
    Keys(Secret),
    /// The file does not exist, or has no valid key.
    NoKeys(String),
    /// The file may still have its keys.
    Unreadable(String),
}

/// The file from which the keys in the service's settings were copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyOrigin {
    /// The file's path.
    pub path: String,
    /// Why the settings have no keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl KeyFile {
    /// Returns `settings` with this file's keys. While the file is unreadable, the copy in the `running` settings stays.
    pub fn copied_into(&self, settings: Settings, running: Option<&Settings>) -> Settings {
        let of_same_file = running.filter(|running| running.key_file_path() == Some(&self.path));
        let earlier_copy = of_same_file.and_then(|running| running.keys.clone());
        let (keys, error) = match &self.content {
            KeyFileContent::Keys(keys) => (Some(PrivateKeys::Given(keys.clone())), None),
            KeyFileContent::Unreadable(_) if earlier_copy.is_some() => (earlier_copy, None),
            KeyFileContent::NoKeys(error) | KeyFileContent::Unreadable(error) => (None, Some(error.clone())),
        };
        Settings { keys, key_file: Some(KeyOrigin { path: self.path.clone(), error }), ..settings }
    }

    /// Whether the `running` settings already reflect this file.
    pub fn is_copied_into(&self, running: &Settings) -> bool {
        self.copied_into(running.clone(), Some(running)) == *running
    }
}
