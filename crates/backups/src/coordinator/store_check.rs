//! Tracks whether the store has been listed with its present location and credentials. Pure.
//!
//! Invariant: after either has changed, nothing vouches for the backups until a listing has succeeded.

use etcd_charm_ports::digest::{hex, sha256};
use etcd_charm_rules::reason::BackupProblem;
use etcd_charm_rules::world::backups::{Settings, StoreCheck, StoreFailure};
use serde::{Deserialize, Serialize};

use super::Coordinator;
use super::refused_upload::RefusedUpload;

/// So many locations with their credentials are remembered as having worked.
const REMEMBERED_MAX: usize = 16;

/// The locations and credentials that this unit has used, as digests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct StoreAccess {
    present: String,
    /// A listing has succeeded since `present` last changed.
    is_listed: bool,
    /// The digests with which a listing has ever succeeded, oldest first.
    worked: Vec<String>,
    /// Why the check of `present` has last failed. It is saved, so that a reboot does not hide a refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failure: Option<StoreFailure>,
    /// The last upload with `present`, if the store has refused it. That has no effect on the check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_upload: Option<RefusedUpload>,
}

impl StoreAccess {
    /// The state after the service has started with these settings. `was_in_use` says that the same store was in use
    /// before. Without a `last` state, that was under an earlier release, whose settings count as having worked.
    pub fn resume(last: Option<StoreAccess>, settings: &Settings, was_in_use: bool) -> StoreAccess {
        let present = digest(settings);
        match last {
            Some(last) if last.present == present => last,
            Some(last) => StoreAccess { present, worked: last.worked, ..StoreAccess::default() },
            None if was_in_use => StoreAccess {
                worked: vec![present.clone()],
                present,
                is_listed: true,
                ..StoreAccess::default()
            },
            None => StoreAccess { present, ..StoreAccess::default() },
        }
    }

    pub fn is_listed(&self) -> bool {
        self.is_listed
    }
}

fn digest(settings: &Settings) -> String {
    let location = serde_json::to_string(&settings.location).unwrap_or_default();
    hex(sha256(location))
}

impl Coordinator {
    /// Whether no listing has succeeded with the present location and credentials yet.
    pub fn needs_store_check(&self) -> bool {
        !self.saved.store_access.as_ref().is_some_and(StoreAccess::is_listed)
    }

    pub fn store_check_passes(&mut self) {
        let Some(access) = self.saved.store_access.as_mut().filter(|access| !access.is_listed) else {
            return;
        };
        access.is_listed = true;
        access.failure = None;
        access.worked.retain(|digest| *digest != access.present);
        access.worked.push(access.present.clone());
        if access.worked.len() > REMEMBERED_MAX {
            access.worked.remove(0);
        }
    }

    /// A regular listing passes the check too, unless that has found a directory in which nothing can be written.
    pub(super) fn note_listed(&mut self) {
        if self.store_check() == StoreCheck::Pending {
            self.store_check_passes();
        }
    }

    /// `is_refused`: the store has rejected the credentials, denied access, or has no such bucket.
    pub fn store_check_fails(&mut self, why: String, problem: BackupProblem, is_refused: bool) {
        let Some(access) = &mut self.saved.store_access else { return };
        let needs_correction = is_refused && !access.worked.contains(&access.present);
        let attempts = access.failure.as_ref().map_or(0, |last| last.attempts) + 1;
        access.failure = Some(StoreFailure { why, problem, needs_correction, attempts });
    }

    pub(super) fn store_check(&self) -> StoreCheck {
        match &self.saved.store_access {
            Some(StoreAccess { is_listed: true, .. }) => StoreCheck::Passed,
            Some(StoreAccess { failure: Some(failure), .. }) => StoreCheck::Failed(failure.clone()),
            Some(_) | None => StoreCheck::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::ClusterId;
    use etcd_charm_rules::world::backups::Location;

    use super::*;
    use crate::coordinator::clocks::ClockReading;
    use crate::coordinator::saved_state::SavedState;
    use crate::coordinator::tests::settings;
    use crate::time::{Timestamp, Uptime};

    fn start(place: &str, saved: SavedState) -> Coordinator {
        let settings = Settings { location: Location::Directory(place.into()), ..settings(ClusterId(1), 0) };
        let clock = ClockReading { uptime: Uptime::from_millis(0), wall: Timestamp::ZERO };
        Coordinator::new(settings, saved, "boot", clock)
    }

    fn needs_correction_after_refusal(coordinator: &mut Coordinator) -> bool {
        coordinator.store_check_fails("denied".into(), BackupProblem::StoreRefuses, true);
        matches!(coordinator.store_check(), StoreCheck::Failed(StoreFailure { needs_correction: true, .. }))
    }

    #[test]
    fn only_settings_that_have_never_worked_need_a_correction() {
        let mut first = start("/a", SavedState::default());
        assert_eq!(first.store_check(), StoreCheck::Pending);
        assert!(needs_correction_after_refusal(&mut first));
        assert_eq!(start("/a", first.saved.clone()).store_check(), first.store_check(), "after a restart");
        first.store_check_passes();
        assert_eq!(start("/a", first.saved.clone()).store_check(), StoreCheck::Passed);

        let mut second = start("/b", first.saved);
        assert!(needs_correction_after_refusal(&mut second));

        let mut first_again = start("/a", second.saved);
        assert_eq!(first_again.store_check(), StoreCheck::Pending);
        assert!(!needs_correction_after_refusal(&mut first_again));
    }

    #[test]
    fn settings_that_are_found_at_a_refresh_count_as_having_worked() {
        let mut saved = start("/a", SavedState::default()).saved;
        saved.store_access = None;
        assert_eq!(start("/a", saved).store_check(), StoreCheck::Passed);
    }
}
