//! Which full backups may have the wrong data of a member that has diverged. Pure.
//!
//! Invariant: a backup that a diverged member has supplied unchecked is used only by its ID. `restore/plan.rs` enforces
//! this.

use etcd_charm_ports::etcd::MemberId;

use super::{Manifests, Source};
use crate::format::names::Full;

/// The member's backups since the last one that a comparison has confirmed, either before its snapshot or in a drill.
/// Those that are marked already are left out.
pub(crate) fn unmarked(source: &Source, manifests: &Manifests, member: MemberId) -> Vec<Full> {
    let mut suspects = Vec::new();
    for full in source.fulls().rev() {
        let supplier = manifests.get(full).and_then(|manifest| manifest.supplier);
        let Some(supplier) = supplier.filter(|supplier| supplier.member == member) else { continue };
        let has_passed_drill = source.drills.iter().any(|drill| drill.backup == full.id && drill.has_passed);
        if supplier.is_confirmed || has_passed_drill {
            break;
        }
        if !full.is_suspect {
            suspects.push(*full);
        }
    }
    suspects
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Supplier;
    use crate::catalog::tests::{id, manifests, point, source, timeline};
    use crate::format::names::Drill;

    fn suspects(source: &Source, member: u64) -> Vec<i64> {
        let suppliers = [(1, false), (1, true), (1, false), (2, false), (1, false), (2, true)];
        let mut manifests = manifests(source);
        for (manifest, (member, is_confirmed)) in manifests.values_mut().zip(suppliers) {
            manifest.supplier = Some(Supplier { member: MemberId(member), is_confirmed });
        }
        unmarked(source, &manifests, MemberId(member)).iter().map(|full| full.id.revision).collect()
    }

    #[test]
    fn only_the_members_backups_since_its_last_confirmed_one_are_suspect() {
        let mut source = source([timeline(id(1), &[1, 2, 3, 4, 5, 6, 7], &[])]);
        assert_eq!(suspects(&source, 1), [5, 3]);
        assert_eq!(suspects(&source, 2), [0; 0]);
        source.drills.push(Drill { backup: point(3), at: point(4).at, scope: None, has_passed: true });
        assert_eq!(suspects(&source, 1), [5]);
        source.timelines[0].fulls[4].is_suspect = true;
        assert_eq!(suspects(&source, 1), [0; 0]);
    }
}
