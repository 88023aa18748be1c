//! What a run of `restore-keys` would do, key by key, and what the operator has to know before it. Pure.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use etcd_charm_ports::etcd::Stored;
use etcd_charm_ports::plural::counted;

use super::affected::Affected;
use super::backend::growth;
use super::hazards::{self, Hazard};
use super::outcome::KeyOutcome;
use crate::undo::command::Target;
use crate::undo::fields;
use crate::undo::keys::counts::Names;
use crate::undo::keys::kubernetes::{self, Content, Object};
use crate::undo::keys::selection::Selection;
use crate::undo::list_changes::report::STOP_NOW;

/// The most claims whose volumes are looked up.
const CLAIMS_MAX: usize = 10_000;

/// A claim that comes back or loses its mark.
#[derive(Debug)]
pub(super) struct Claim {
    key: Vec<u8>,
    uid: Option<Vec<u8>>,
    /// The key of its volume.
    pub volume: Vec<u8>,
}

#[derive(Debug, Default)]
pub(super) struct Preview {
    pub outcomes: BTreeMap<KeyOutcome, Names>,
    /// About how many bytes the database grows by.
    pub bytes: u64,
    /// Objects of Kubernetes come back, which its controllers may delete again.
    pub has_objects: bool,
    has_services: bool,
    /// Keys of other clients than Kubernetes are put.
    has_plain_keys: bool,
    /// A namespace or a definition was marked at the chosen revision already.
    was_too_late: bool,
    /// A namespace, a definition, a claim or a volume is marked, and stays so.
    pub is_doomed: bool,
    /// A claim or a volume is replaced by an earlier object.
    replaces_storage: bool,
    /// So is an object that may own claims.
    replaces_owners: bool,
    /// A claim that names an owner has changed, and stays.
    keeps_owned_claims: bool,
    /// The keys include objects that may own claims.
    has_owners: bool,
    /// Such an object was created anew, and so owns none of the earlier claims.
    has_new_owners: bool,
    /// The claims that are put, and name an owner.
    owned: Names,
    pub claims: Vec<Claim>,
    /// The keys of the volumes that are put.
    volumes: HashSet<Vec<u8>>,
    /// The volumes that were deleted, and come back.
    revived: Names,
    /// The claims whose volumes are gone, going or taken.
    lost: Names,
    /// The claims whose volumes cannot be checked.
    unchecked: Names,
    /// The objects whose encrypted values may have a mark.
    doubtful: Names,
    /// How many keys were written after the chosen revision, and before they were taken.
    outdated: u64,
    /// Those of them whose names are known.
    outdated_names: BTreeSet<Vec<u8>>,
    /// Those of them that are put without that write.
    set_back: Names,
    /// The keys that lose more than one edit.
    repeated: Names,
    hazards: BTreeMap<Hazard, Names>,
    /// The objects that need manual work, by the instruction for it.
    follow_ups: BTreeMap<&'static str, Names>,
}

impl Preview {
    pub fn new(affected: &Affected) -> Preview {
        Preview { doubtful: affected.suspected.clone(), ..Preview::default() }
    }

    pub fn add(&mut self, then: &Stored, now: Option<&Stored>, outcome: KeyOutcome, affected: &Affected) {
        let names = self.outcomes.entry(outcome).or_default();
        match now {
            Some(now) if outcome.has_differences() => {
                names.add_detailed(&then.key, || fields::describe_since(&then.key, &then.value, &now.value))
            }
            _ => names.add(&then.key),
        }
        if affected.is_rewritten(&then.key) {
            self.outdated += 1;
            self.outdated_names.extend(affected.rewritten_names.get(&then.key).cloned());
            if outcome.is_put() && !affected.is_revised(&then.key) {
                self.set_back.add(&then.key);
            }
        }
        if outcome.is_put() {
            self.bytes += growth(then);
            let loses_later_edit = outcome == KeyOutcome::Overwritten
                && now.is_some_and(|now| affected.edited.is_edited_again(now));
            if affected.edited.is_repeated(&then.key) || loses_later_edit {
                self.repeated.add(&then.key);
            }
        }
        let Some(object) = affected.roots.object(&then.key) else {
            self.has_plain_keys |= outcome.is_put();
            return;
        };
        let is_container = object.is_namespace() || object.is_definition();
        self.was_too_late |= is_container && outcome == KeyOutcome::Terminating;
        self.is_doomed |= object.is_protected() && outcome == KeyOutcome::Doomed;
        if object.is_claim() && outcome == KeyOutcome::Storage {
            self.keeps_owned_claims |= Content::of(&then.value).is_some_and(Content::has_owner);
        }
        self.has_owners |= object.may_own_claims();
        self.has_new_owners |= object.may_own_claims() && outcome == KeyOutcome::Anew;
        // A finalizer may have held such an object for any time after its mark.
        let may_be_held = object.is_storage() || (object.group.is_some() && !is_container);
        let is_recent = affected.recent.is_none_or(|recent| then.revision >= recent);
        let is_harmless = outcome == KeyOutcome::Reverted && !object.may_hide_mark(&then.value);
        let may_have_mark =
            outcome.is_put() && !is_harmless && then.revision > then.created && (is_recent || may_be_held);
        if kubernetes::is_encrypted(&then.value)
            && (may_have_mark
                || is_container && matches!(outcome, KeyOutcome::Differs | KeyOutcome::EncryptedDefinition))
        {
            self.doubtful.add(&then.key);
        }
        if outcome.is_put() {
            self.add_object(then, outcome, object);
            for hazard in hazards::of(then, now, object, outcome) {
                self.hazards.entry(hazard).or_default().add(&then.key);
            }
        }
    }

    fn add_object(&mut self, then: &Stored, outcome: KeyOutcome, object: Object<'_>) {
        if outcome.replaces()
            && outcome != KeyOutcome::Spared
            && let Some(instruction) = hazards::follow_up(object)
        {
            self.follow_ups.entry(instruction).or_default().add(&then.key);
        }
        let stays_alive = matches!(outcome, KeyOutcome::Overwritten | KeyOutcome::Reverted);
        self.has_objects |= !stays_alive || object.may_hide_mark(&then.value);
        self.has_services |= object.is("services") && outcome != KeyOutcome::Spared;
        self.replaces_storage |= object.is_storage() && outcome == KeyOutcome::Replaced;
        self.replaces_owners |= object.may_own_claims() && outcome == KeyOutcome::Replaced;
        if object.is_volume() && self.volumes.len() < CLAIMS_MAX {
            self.volumes.insert(then.key.clone());
        }
        if object.is_volume() && outcome == KeyOutcome::Absent {
            self.revived.add(&then.key);
        }
        if !object.is_claim() {
            return;
        }
        if self.claims.len() >= CLAIMS_MAX {
            return self.unchecked.add(&then.key);
        }
        let Some(content) = Content::of(&then.value) else {
            return self.unchecked.add(&then.key);
        };
        if content.has_owner() {
            self.owned.add(&then.key);
        }
        if let Some(name) = content.volume() {
            let volume = [object.root, b"persistentvolumes/", &name].concat();
            self.claims.push(Claim { key: then.key.clone(), uid: content.uid(), volume });
        }
    }

    /// Notes whether a claim will find its volume, which the cluster has as `volume`.
    pub fn check_claim(&mut self, claim: &Claim, volume: Option<&Stored>) {
        if self.volumes.contains(&claim.volume) {
            return;
        }
        match volume.map(|it| Content::of(&it.value)) {
            None => self.lost.add(&claim.key),
            Some(None) => self.unchecked.add(&claim.key),
            Some(Some(volume)) => {
                if volume.is_marked() || volume.claim().is_some_and(|uid| Some(uid) != claim.uid) {
                    self.lost.add(&claim.key);
                }
            }
        }
    }

    pub fn count(&self, is_meant: impl Fn(KeyOutcome) -> bool) -> u64 {
        self.outcomes.iter().filter(|(outcome, _)| is_meant(**outcome)).map(|(_, names)| names.total).sum()
    }

    /// Whether the command that does it may be offered for pasting.
    pub fn is_sound(&self) -> bool {
        self.count(KeyOutcome::is_put) > 0
            && !self.was_too_late
            && !self.endangers_storage()
            && !self.hazards.contains_key(&Hazard::MayLoseVersion)
    }

    pub fn has_unknown_formats(&self) -> bool {
        self.hazards.contains_key(&Hazard::UnknownFormat)
    }

    pub fn is_under_way(&self) -> bool {
        self.count(|outcome| matches!(outcome, KeyOutcome::Spared | KeyOutcome::Doomed)) > 0
    }

    fn endangers_storage(&self) -> bool {
        self.replaces_storage || (self.replaces_owners && self.keeps_owned_claims)
    }

    pub fn describe(&self, target: &Target, affected: &Affected, is_confirmed: bool) -> String {
        let Target { selection, revision, .. } = target;
        let count = self.count(|_| true);
        let mut lines = vec![match (selection, target.through) {
            (Selection::Key(_), _) => format!("The {selection} at revision {revision}:"),
            (_, None) => {
                format!("At revision {revision} the {selection} had {}:", counted(count, "key", "keys"))
            }
            (_, Some(_)) => {
                let keys = counted(count, "key was", "keys were");
                let edited = if target.edits { "edited, " } else { "" };
                format!("After revision {revision}, {keys} {edited}deleted or marked for deletion:")
            }
        }];
        for (outcome, names) in &self.outcomes {
            let heading = format!("  {} {}", names.total, outcome.prediction());
            lines.extend(if *outcome == KeyOutcome::Same {
                vec![heading]
            } else {
                names.under(&format!("{heading}:"))
            });
        }
        let mut younger = Names::default();
        for key in affected.rewritten_names.difference(&self.outdated_names) {
            younger.add(key);
        }
        younger.total = affected.count_rewritten().saturating_sub(self.outdated).max(younger.total);
        let none = Names::default();
        let orphans = if self.has_new_owners || !self.has_owners { &self.owned } else { &none };
        let lists = [
            (
                &self.repeated,
                "WARNING: these keys were edited more than once, and will lose all of those edits:",
            ),
            (
                &self.set_back,
                "WARNING: these keys were written during the deletion, and will lose that write:",
            ),
            (&younger, "WARNING: these keys were created during the deletion, and will not be restored:"),
            (
                &affected.missed,
                "WARNING: these keys were deleted at about the same time, but this command will not restore them:",
            ),
            (
                &self.lost,
                "WARNING: these PVCs will have the status Lost, because their PVs are deleted, being deleted or bound to other PVCs:",
            ),
            (
                orphans,
                "WARNING: Kubernetes will delete these PVCs again if their owners are missing or recreated; first set their PVs to Retain:",
            ),
            (
                &self.revived,
                "WARNING: these PVs will be restored, but any underlying storage that was deleted with them will not:",
            ),
            (&self.unchecked, "WARNING: these PVCs may have lost their PVs; this action cannot check that:"),
            (
                &self.doubtful,
                "WARNING: these objects are encrypted, so it is unknown whether they are marked for deletion:",
            ),
            (&affected.routine, "These deletions are routine or match except=, and will be skipped:"),
            (&affected.edited.left_out, "These edits are routine or match except=, and will be skipped:"),
            (
                &affected.edited.uncertain,
                "These edits will be skipped, because a controller may have made them, unless the key is also listed above (use key= to restore one):",
            ),
            (&affected.edited.created, "These keys were created in the same revisions, and will remain:"),
        ];
        lines.extend(lists.into_iter().flat_map(|(names, heading)| names.under(heading)));
        if let Some(missed) = affected.missed_unnamed {
            lines.push(format!(
                "WARNING: this command will not restore {missed}, which are too many to name."
            ));
        }
        for (hazard, names) in &self.hazards {
            lines.extend(names.under(&format!("WARNING: {hazard}:")));
        }
        if let Some(command) = &affected.helm_command {
            lines.push(format!("WARNING: a Helm upgrade was running at that time. If it made these changes, restoring them may break a later rollback. Use Helm instead: {command}"));
        }
        for (instruction, names) in &self.follow_ups {
            lines.extend(names.under(instruction));
        }
        lines.extend(self.notes(is_confirmed).map(str::to_owned));
        lines.join("\n")
    }

    fn notes(&self, is_confirmed: bool) -> impl Iterator<Item = &'static str> {
        let is_under_way = self.is_under_way();
        let notes = [
            (
                self.was_too_late,
                "WARNING: the deletion had already begun at that revision. Find an earlier revision with list-changes.",
            ),
            (
                self.endangers_storage(),
                "WARNING: Kubernetes may delete the current PV and its data. If you intend that, add confirm=true.",
            ),
            (
                self.replaces_owners,
                "WARNING: if a replaced StatefulSet or custom resource owns PVCs, Kubernetes will delete them and their data.",
            ),
            (is_under_way && !is_confirmed, STOP_NOW),
            (
                self.has_objects && !is_under_way && !is_confirmed,
                "Stop every kube-controller-manager first: otherwise it may delete the restored objects.",
            ),
            (
                self.has_services,
                "Services will be restored. Afterwards, look for the events ClusterIPAlreadyAllocated and PortAlreadyAllocated.",
            ),
            (
                self.has_plain_keys,
                "Afterwards, restart clients that cache these keys without watching them, such as Vault.",
            ),
        ];
        notes.into_iter().filter(|(holds, _)| *holds).map(|(_, note)| note)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLAIM: &str = "/registry/persistentvolumeclaims/shop/data";
    const OWNER: &str = "/registry/statefulsets/shop/database";

    fn preview_of(keys: &[(&str, KeyOutcome)]) -> Preview {
        let affected = Affected::default();
        let mut preview = Preview::new(&affected);
        for (key, outcome) in keys {
            let value = r#"{"metadata":{"ownerReferences":[{"uid":"1"}]}}"#.into();
            preview.add(
                &Stored { key: (*key).into(), value, lease: 0, created: 5, revision: 5 },
                None,
                *outcome,
                &affected,
            );
        }
        preview
    }

    #[test]
    fn no_command_is_offered_that_replaces_the_owner_of_new_claims() {
        assert!(preview_of(&[(OWNER, KeyOutcome::Absent)]).is_sound());
        assert!(!preview_of(&[(OWNER, KeyOutcome::Replaced), (CLAIM, KeyOutcome::Storage)]).is_sound());
    }

    #[test]
    fn only_a_reverted_stateful_set_needs_its_pods_deleted() {
        let instructions =
            |outcome| String::from_iter(preview_of(&[(OWNER, outcome)]).follow_ups.into_keys());
        assert!(instructions(KeyOutcome::Reverted).contains("delete the pods"));
        assert_eq!(instructions(KeyOutcome::Absent), "");
    }

    #[test]
    fn a_claim_that_would_keep_its_mark_stops_the_run() {
        assert!(preview_of(&[(OWNER, KeyOutcome::Absent), (CLAIM, KeyOutcome::Doomed)]).is_doomed);
    }

    #[test]
    fn a_claim_that_comes_back_without_its_owner_is_named() {
        let target = Target {
            selection: Selection::Key(CLAIM.into()),
            revision: 5,
            through: None,
            edits: false,
            except: Vec::new(),
        };
        let warns = |keys: &[(&str, KeyOutcome)]| {
            preview_of(keys).describe(&target, &Affected::default(), false).contains("to Retain")
        };
        assert!(warns(&[(CLAIM, KeyOutcome::Absent)]));
        assert!(warns(&[(CLAIM, KeyOutcome::Absent), (OWNER, KeyOutcome::Anew)]));
        assert!(!warns(&[(CLAIM, KeyOutcome::Absent), (OWNER, KeyOutcome::Absent)]));
    }
}
