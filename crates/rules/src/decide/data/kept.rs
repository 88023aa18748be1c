//! Copies that were set aside: moved out of the directory that snapd copies at every refresh, and reported
//! when they take up much of the disk.

use crate::decide::Next;
use crate::reason::Warning;
use crate::step::Step;
use crate::world::{Host, World};

/// They are reported when they take more than this share of the disk, in percent.
const REPORTED_ABOVE_PERCENT: u64 = 10;

/// Moves the copies out of snapd's directory. That happens only while the member serves, since nothing
/// can then need a copy back in its old place.
pub(crate) fn move_copies(w: &World) -> Option<Next> {
    w.own_voter().filter(|_| w.host.half_done().is_none())?;
    let movable = w.host.disk.kept.copies.iter().filter(|copy| copy.will_be_moved());
    let paths: Vec<String> = movable.map(|copy| copy.path.clone()).collect();
    if paths.is_empty() { None } else { Next::unless_failed(w, Step::PutAway(paths)) }
}

/// The status note about them.
pub(crate) fn note(host: &Host) -> Option<Warning> {
    let kept = &host.disk.kept;
    let (mib, percent) = (kept.mib(), kept.percent);
    (percent > REPORTED_ABOVE_PERCENT).then_some(Warning::KeptCopies { mib, percent })
}

#[cfg(test)]
mod tests {
    use crate::world::KeptCopy;
    use etcd_charm_ports::etcd::ClusterId;

    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::*;
    use crate::state::restore::{Journal, Phase};
    use crate::world::Kept;

    fn with_copy(path: &str, is_near: bool) -> World {
        let mut w = settled(0, &three());
        w.host.disk.kept =
            Kept { copies: vec![KeptCopy { path: path.into(), bytes: 3 << 30, is_near }], percent: 10 };
        w
    }

    const COPY: &str = "/var/snap/etcd/current/member.removed-1";

    #[test]
    fn copies_are_moved_out_of_snapds_directories_unless_a_rollback_may_need_them() {
        assert_eq!(next(&with_copy(COPY, true)), Next::Do(Step::PutAway(vec![COPY.into()])));
        let healthy = |w: &World| done(next(w)).to_string() == "active Healthy with 3 known peers";
        assert!(healthy(&with_copy(COPY, false)), "another disk");
        assert!(healthy(&with_copy("/media/etcd/data/member.removed-1", true)));
        let mut w = with_copy(COPY, true);
        w.host.member.restore = Some(Journal {
            recipients: Vec::new(),
            phase: Phase::Restored,
            kept: COPY.into(),
            old_cluster: Some(ClusterId(1).to_string()),
            token: "t".into(),
            restored: None,
            was_set_back: false,
            from_nothing: false,
            follows_manual_restore: false,
        });
        assert!(super::move_copies(&w).is_none());
    }

    #[test]
    fn large_copies_are_reported() {
        let mut w = with_copy("/var/lib/etcd-charm/kept/member.removed-1", true);
        assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers");
        w.host.disk.kept.percent = 11;
        let told = " (copies of earlier data take 3072 MiB, 11% of the disk: run the remove-old-data action)";
        assert!(done(next(&w)).to_string().ends_with(told), "{}", done(next(&w)));
    }
}
