//! What Kubernetes or Helm may make of an object that gets its earlier bytes, and with them its earlier status. Pure.

use etcd_charm_ports::etcd::Stored;

use super::definitions::{StoredVersions, stored_versions};
use super::outcome::KeyOutcome;
use crate::undo::detect::helm::{Record, Status};
use crate::undo::keys::kubernetes::{Content, Object, encryption_key, has_unknown_format};
use crate::undo::keys::summary::Summary;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub(super) enum Hazard {
    #[display("these Jobs or pods may not have finished at that revision, and may run again")]
    RunsAgain,
    #[display(
        "these CronJobs will lose the record of their runs after that revision, so the most recent run may be repeated"
    )]
    RepeatsSchedule,
    #[display(
        "these CRDs will lose an entry of status.storedVersions; keep that version defined until its objects are migrated"
    )]
    ForgetsVersion,
    #[display(
        "these CRDs are encrypted. If one has gained a stored version since that revision, all of its custom resources will become unreadable. Check status.storedVersions before you add confirm=true"
    )]
    MayLoseVersion,
    #[display(
        "these CRDs are encrypted, so an edit looks the same as a mark for deletion. If an edit has added a stored version, all custom resources of that CRD will become unreadable. Add confirm=true only if kubectl shows a deletionTimestamp on these CRDs"
    )]
    MayBeEdited,
    #[display(
        "the earlier values use a different encryption key; check that the API servers still have that key"
    )]
    OtherEncryptionKey,
    #[display(
        "Helm was changing or had removed these releases at that revision; choose an earlier revision, or run helm rollback afterwards"
    )]
    UnsettledRelease,
    #[display(
        "these Helm release records are encrypted; if helm status does not say deployed afterwards, run helm rollback"
    )]
    UnreadableRelease,
    #[display(
        "Argo CD or Flux manages these objects, and will repeat any change that came from Git; suspend its sync or fix Git first"
    )]
    SyncedFromGit,
    #[display(
        "the charm cannot read the format of these objects (such as CBOR), so they may be restored with a mark for deletion. If kubectl shows a deletionTimestamp, restore an earlier revision; list-changes key= prints the commands"
    )]
    UnknownFormat,
}

/// The hazards of putting `then` in the place of `now`.
pub(super) fn of(
    then: &Stored,
    now: Option<&Stored>,
    object: Object<'_>,
    outcome: KeyOutcome,
) -> Vec<Hazard> {
    let mut hazards = Vec::new();
    let is_set_back = outcome.replaces() && outcome != KeyOutcome::Spared;
    let is_unfinished_job = object.is("jobs") && !Content::of(&then.value).is_some_and(Content::is_complete);
    if is_unfinished_job || (object.is("pods") && is_set_back) {
        hazards.push(Hazard::RunsAgain);
    }
    if object.is("cronjobs") && is_set_back {
        hazards.push(Hazard::RepeatsSchedule);
    }
    if object.is_definition()
        && let Some(now) = now
    {
        match stored_versions(&now.value, &then.value) {
            StoredVersions::Unlisted | StoredVersions::Undefined => hazards.push(Hazard::ForgetsVersion),
            StoredVersions::Unknown if is_set_back => hazards.push(Hazard::MayLoseVersion),
            StoredVersions::Unknown => hazards.push(Hazard::MayBeEdited),
            StoredVersions::Kept => {}
        }
    }
    // A prune or a removed field does not record its tool, so the earlier value counts too.
    if now.into_iter().chain([then]).any(|it| Summary::of(&it.key, &it.value).is_synced_from_git) {
        hazards.push(Hazard::SyncedFromGit);
    }
    if has_unknown_format(&then.value) {
        hazards.push(Hazard::UnknownFormat);
    }
    let earlier_key = encryption_key(&then.value);
    if earlier_key.is_some() && now.is_some_and(|now| encryption_key(&now.value) != earlier_key) {
        hazards.push(Hazard::OtherEncryptionKey);
    }
    if Record::of(object).is_some() {
        match Status::of(&then.value) {
            Status::Pending | Status::Uninstalling => hazards.push(Hazard::UnsettledRelease),
            Status::Unreadable => hazards.push(Hazard::UnreadableRelease),
            Status::Settled => {}
        }
    }
    hazards
}

/// What the operator has to do by hand after an object's value is replaced.
pub(super) fn follow_up(object: Object<'_>) -> Option<&'static str> {
    if object.is("statefulsets") {
        Some(
            "Afterwards, delete the pods that are not ready in these StatefulSets; Kubernetes will not replace those pods until you do:",
        )
    } else if (object.is("secrets") || object.is("configmaps")) && Record::of(object).is_none() {
        Some("Afterwards, restart the pods that started with the wrong content of these objects:")
    } else {
        None
    }
}
