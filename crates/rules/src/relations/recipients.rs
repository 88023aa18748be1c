//! The public keys to which backups are encrypted, as the leader records them in the peer databag.
//!
//! Invariant: an empty `backup_recipients` ends encryption only after a whole day in which `backup_identity` was empty
//! too, and never for keys that came with a restore. A shell passes an empty value whenever `$(age-keygen -y …)` fails.
//!
//! An encryption option that is corrected within a day deletes no backup, and leaves none unencrypted.

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::times::DAY_S;

use super::Changes;
use crate::options::Backups;

/// The databag key for the public keys, separated by commas.
const KEYS: &str = "backup-recipients";
/// The databag key that says for how long they apply. It is absent for the keys of a restore.
const STATE: &str = "backup-recipients-state";
const CONFIGURED: &str = "configured";
const ENDED: &str = "ended";

/// The recorded keys, and where they come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Recipients {
    /// Nothing is recorded.
    #[default]
    Unrecorded,
    /// Restored data was encrypted to these keys.
    Restored(Vec<String>),
    /// `backup_recipients` has these keys, or had them last while `backup_identity` is still set.
    Configured(Vec<String>),
    /// Both options are empty.
    Ending {
        /// The keys that `backup_recipients` had last.
        keys: Vec<String>,
        /// When encryption ends (Unix time, in seconds).
        at_s: u64,
    },
    /// Backups are not encrypted any more.
    Ended,
}

impl Recipients {
    /// The keys for new backups; empty if they are not encrypted.
    pub fn keys(&self) -> &[String] {
        match self {
            Recipients::Restored(keys) | Recipients::Configured(keys) | Recipients::Ending { keys, .. } => {
                keys
            }
            Recipients::Unrecorded | Recipients::Ended => &[],
        }
    }

    /// The record that follows from this one and the options.
    pub fn with_options(self, options: &Backups, now_s: u64) -> Recipients {
        if options.wants_plain {
            return Recipients::Ended;
        }
        if !options.recipients.is_empty() {
            return Recipients::Configured(options.recipients.clone());
        }
        match self {
            Recipients::Configured(keys) if options.identity.is_none() => {
                Recipients::Ending { keys, at_s: now_s + DAY_S }
            }
            Recipients::Ending { keys, .. } if options.identity.is_some() => Recipients::Configured(keys),
            unchanged => unchanged,
        }
    }

    /// When encryption will end (Unix time, in seconds).
    pub(crate) fn ends_s(&self) -> Option<u64> {
        match self {
            Recipients::Ending { at_s, .. } => Some(*at_s),
            _ => None,
        }
    }

    /// This record, or [`Recipients::Ended`] once its day is over.
    pub fn unless_expired(self, now_s: u64) -> Recipients {
        if self.ends_s().is_some_and(|at_s| at_s <= now_s) { Recipients::Ended } else { self }
    }

    pub(super) fn read(bag: &Databag) -> Recipients {
        let state = bag.get(STATE).map_or("", String::as_str);
        let Some(keys) = bag.get(KEYS).filter(|keys| !keys.is_empty()) else {
            return if state == ENDED { Recipients::Ended } else { Recipients::Unrecorded };
        };
        let keys = keys.split(',').map(str::to_owned).collect();
        match state.parse() {
            Ok(at_s) => Recipients::Ending { keys, at_s },
            Err(_) if state == CONFIGURED => Recipients::Configured(keys),
            Err(_) => Recipients::Restored(keys),
        }
    }

    pub(super) fn write(&self) -> Changes {
        let state = match self {
            Recipients::Unrecorded => return Changes::new(),
            Recipients::Restored(_) => None,
            Recipients::Configured(_) => Some(CONFIGURED.to_owned()),
            Recipients::Ending { at_s, .. } => Some(at_s.to_string()),
            Recipients::Ended => Some(ENDED.to_owned()),
        };
        let keys = Some(self.keys().join(",")).filter(|keys| !keys.is_empty());
        Changes::from([(KEYS.to_owned(), keys), (STATE.to_owned(), state)])
    }
}
