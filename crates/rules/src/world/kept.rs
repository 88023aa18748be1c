//! Copies of data that were set aside on this machine. Only an operator deletes them. Invariant: the data in
//! use is never among them.

use etcd_charm_ports::paths::DATA;

use super::SetAside;

/// One copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptCopy {
    /// Where.
    pub path: String,
    /// Its size.
    pub bytes: u64,
    /// It is on the same disk as the place where copies are kept, so a rename is enough.
    pub is_near: bool,
}

impl Kept {
    /// The data of the first member that was removed at this time or later (Unix time, in seconds).
    pub fn of_member_removed_since(&self, at_s: u64) -> Option<&KeptCopy> {
        let since = etcd_charm_ports::times::rfc_3339(at_s).replace(['-', ':'], "");
        let later = self.copies.iter().filter(|copy| copy.removal_time().is_some_and(|time| *time >= *since));
        later.min_by_key(|copy| copy.removal_time())
    }
}

impl KeptCopy {
    /// Whether a hook moves this copy out of the directory that snapd copies at every refresh.
    pub fn will_be_moved(&self) -> bool {
        self.is_near && self.path.strip_prefix(DATA).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Whether it is the data of a member that the cluster no longer has. Only its name records that.
    pub fn is_of_removed_member(&self) -> bool {
        self.removal_time().is_some()
    }

    /// For the data of such a member, the time in its name, such as `20270105T165138Z`.
    fn removal_time(&self) -> Option<&str> {
        Some(self.path.rsplit_once(&format!("/member.{}-", SetAside::MemberRemoved.label()))?.1)
    }
}

/// All of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Kept {
    /// All copies, directory by directory.
    pub copies: Vec<KeptCopy>,
    /// The share of a disk that they take, for the disk on which it is highest.
    pub percent: u64,
}

impl Kept {
    /// All together, in MiB.
    pub fn mib(&self) -> u64 {
        self.copies.iter().map(|copy| copy.bytes).sum::<u64>() >> 20
    }

    /// Their paths, separated by spaces.
    pub fn paths(&self) -> String {
        self.copies.iter().map(|copy| copy.path.as_str()).collect::<Vec<_>>().join(" ")
    }
}
