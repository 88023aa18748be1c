//! The mark of a quorum that is being rebuilt from one survivor: written before etcd is stopped, removed
//! after the last change. Invariant: whatever interrupts the run, a later one finishes the recovery or puts
//! the previous data back, and never starts that member as if nothing had happened.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use anyhow::{Result, ensure};
use etcd_charm_ports::juju::UnitName;
use serde::{Deserialize, Serialize};

use super::StateFile;
use crate::relations::recovery_mark::RecoveryMark;

/// The progress of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The data is unchanged; a copy of it may be incomplete.
    Copying,
    /// The copy is complete. The data itself has been changed, and etcd may have run on it alone.
    Alone,
    /// It did not become healthy, and the previous data is being put back.
    GoingBack,
    /// It has served alone: the data in place counts from now on.
    Recovered,
}

/// All of them.
#[cfg(test)]
pub(crate) const PHASES: [Phase; 4] = [Phase::Copying, Phase::Alone, Phase::GoingBack, Phase::Recovered];

/// A recovery of the quorum from this unit's member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// How far it has got.
    pub phase: Phase,
    /// Path in the data directory where the previous data is kept.
    pub kept: PathBuf,
    /// Which recovery it is.
    #[serde(rename = "generation")]
    pub mark: RecoveryMark,
    /// What the action knew when it began, for a hook that continues it. Format 2 did not record it.
    #[serde(default)]
    pub premises: Premises,
}

/// What a recovery was decided on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Premises {
    /// The key-value revision at which the recovered data starts: the survivor may be behind what clients saw.
    pub revision: i64,
    /// The numbers of the units whose machines did not answer.
    pub gone: BTreeSet<u32>,
}

impl Premises {
    /// One of these units, whose machines answer now, that did not then.
    pub fn who_is_back<'a>(&self, there: &'a BTreeSet<UnitName>) -> Option<&'a UnitName> {
        there.iter().find(|unit| self.gone.contains(&unit.number()))
    }
}

impl Recovery {
    /// Where the member's data belongs.
    pub fn member(&self) -> PathBuf {
        self.kept.with_file_name("member")
    }

    /// A copy in progress.
    pub fn partial(&self) -> PathBuf {
        self.kept.with_file_name("member.recovery.partial")
    }

    /// The one on this machine; `None` if none is in progress.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn read() -> Result<Option<Recovery>> {
        let recovery: Option<Recovery> = StateFile::Recovery.record()?;
        recovery.as_ref().map_or(Ok(()), Recovery::check)?;
        Ok(recovery)
    }

    /// Checks that it names a copy of a member's data, wherever that is, since the copy will be renamed.
    fn check(&self) -> Result<()> {
        let mut parts = self.kept.components();
        let is_kept = matches!(parts.next_back(), Some(Component::Normal(name))
            if name.to_str().is_some_and(|name| name.starts_with("member.before-recovery-")));
        let is_plain = self.kept.is_absolute() && !parts.any(|part| part == Component::ParentDir);
        ensure!(is_kept && is_plain, "invalid path for the previous data: {}", self.kept.display());
        Ok(())
    }

    /// A recovery of the member's data in this directory that has not changed anything yet. `kept` must be
    /// unused.
    pub fn of(kept: &Path, mark: RecoveryMark) -> Recovery {
        Recovery { phase: Phase::Copying, kept: kept.to_owned(), mark, premises: Premises::default() }
    }

    /// Records durably that it has reached this phase.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn reach(&mut self, phase: Phase) -> Result<()> {
        self.phase = phase;
        StateFile::Recovery.write_record(self)
    }

    /// Whether the data in place may be unusable, so that no ordinary start is allowed.
    pub fn is_half_done(&self) -> bool {
        self.phase != Phase::Recovered
    }

    /// Removes the mark: the recovery is complete.
    #[expect(clippy::disallowed_methods, reason = "does I/O")]
    pub fn end() -> Result<()> {
        StateFile::Recovery.remove()
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;

    use super::*;

    #[test]
    fn records_and_marks_can_be_read_back() {
        let mark: RecoveryMark = "2 etcd/0".parse().unwrap();
        assert_eq!((mark.number, mark.to_string().as_str()), (2, "2 etcd/0"));
        let replacing: RecoveryMark = "3 etcd/1 1f,20".parse().unwrap();
        assert_eq!(replacing.replaces, [MemberId(0x1f), MemberId(0x20)].into());
        assert_eq!(replacing.to_string().parse::<RecoveryMark>().unwrap(), replacing);
        for odd in ["", "2", "etcd/0", "x etcd/0", "2 etcd", "2 etcd/0 member"] {
            assert!(odd.parse::<RecoveryMark>().is_err(), "{odd}");
        }
        let recovery = Recovery::of(Path::new("/d/member.before-recovery-1"), mark);
        let text = serde_json::to_string(&recovery).unwrap();
        assert_eq!(serde_json::from_str::<Recovery>(&text).unwrap(), recovery);
        assert_eq!(recovery.member(), Path::new("/d/member"));
    }

    #[test]
    fn a_mark_can_only_name_a_copy_that_a_recovery_keeps() {
        let check = |kept: &str| Recovery::of(Path::new(kept), "1 etcd/0".parse().unwrap()).check().is_ok();
        assert!(
            check("/var/snap/etcd/current/member.before-recovery-1")
                && check("/srv/member.before-recovery-1-2")
        );
        for foreign in [
            "",
            "member.before-recovery-1",
            "/etc/hostname",
            "/var/snap/etcd/current/member",
            "/var/snap/etcd/current/member.before-recovery-1/..",
            "/var/snap/etcd/../../../etc/member.before-recovery-1",
        ] {
            assert!(!check(foreign), "{foreign}");
        }
    }
}
