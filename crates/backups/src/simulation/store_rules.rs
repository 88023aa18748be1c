//! What a store that can be reached still refuses, or does without saying so.

use std::time::Duration;

use anyhow::{Error, Result};

use super::shelf::Shelf;
use crate::catalog::retention::Expired;
use crate::store::CallFailed;
use crate::time::Timestamp;

#[derive(Clone, Default)]
pub struct StoreRules {
    /// No object can be overwritten, and none can be deleted before it is this old.
    pub immutable_for: Option<Duration>,
    /// An object that can never be deleted.
    pub held: Option<Expired>,
    /// Some writes and deletions are done, but not answered.
    pub loses_answers: bool,
    /// There is no room for a full backup.
    pub is_full: bool,
    /// A full backup is too large for a built-in store.
    pub has_large_database: bool,
    /// An action holds the lock of each built-in store.
    pub is_read: bool,
}

pub fn refusal() -> Error {
    CallFailed { cause: "locked".to_owned(), is_refusal: true, ..CallFailed::default() }.into()
}

impl StoreRules {
    /// The answer to a call that the store has carried out.
    pub fn answer(&self, random: &mut fastrand::Rng) -> Result<()> {
        if self.loses_answers && random.u8(..4) == 0 {
            return Err(CallFailed { cause: "no answer".to_owned(), ..CallFailed::default() }.into());
        }
        Ok(())
    }

    pub fn is_locked(&self, shelf: &Shelf, object: Expired, now: Timestamp) -> bool {
        let young = self.immutable_for.zip(shelf.stored_at(object));
        self.held == Some(object) || young.is_some_and(|(period, stored_at)| now < stored_at + period)
    }
}
