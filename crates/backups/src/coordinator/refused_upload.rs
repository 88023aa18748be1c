//! Remembers that the store has refused an upload, because a restarted service may have nothing to upload for hours.
//! Pure.
//!
//! Invariants: a refusal is reported until an upload succeeds, or the store's location or credentials change. A restart
//! of the service does not end that warning.

use etcd_charm_rules::world::backups::LastingTrouble;
use serde::{Deserialize, Serialize};

use super::Coordinator;
use super::view::View;
use crate::format::names::{Full, Segment, Tip};

/// The last upload that the store has refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RefusedUpload {
    trouble: LastingTrouble,
    /// What the store had at that time.
    contents: Contents,
}

/// The parts of a listing that an upload changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Contents {
    members: usize,
    tip: Option<Tip>,
    full: Option<Full>,
}

impl Contents {
    fn of(view: &View) -> Contents {
        Contents { members: view.members.len(), tip: view.tip, full: view.full }
    }
}

impl Coordinator {
    pub fn upload_is_refused(&mut self, trouble: LastingTrouble) {
        let contents = self.view().map(Contents::of).unwrap_or_default();
        self.set_refused_upload(Some(RefusedUpload { trouble, contents }));
    }

    pub fn upload_succeeds(&mut self) {
        self.set_refused_upload(None);
    }

    /// Ends the refusal if a listing shows an upload by another unit or by an action, which have the same credentials.
    /// A unit that has left the work to them would never try again itself.
    pub(super) fn check_refused_upload(&mut self, spool: &[Segment]) {
        let (Some(refused), Some(view)) = (self.refused_upload(), self.view()) else { return };
        let has_marker = self.member_id().is_some_and(|own| view.members.contains(&own));
        let will_try_again = !has_marker || !self.unsent_origins.is_empty() || !spool.is_empty();
        if !will_try_again && refused.contents != Contents::of(view) {
            self.upload_succeeds();
        }
    }

    pub(super) fn upload_refusal(&self) -> Option<&LastingTrouble> {
        Some(&self.refused_upload()?.trouble)
    }

    fn refused_upload(&self) -> Option<&RefusedUpload> {
        self.saved.store_access.as_ref()?.refused_upload.as_ref()
    }

    fn set_refused_upload(&mut self, refused: Option<RefusedUpload>) {
        if let Some(access) = &mut self.saved.store_access {
            access.refused_upload = refused;
        }
    }
}
