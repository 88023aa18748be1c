//! Why the etcd snap cannot be used right now, and what snapd itself reports about its settings.

use std::collections::BTreeMap;

use super::Reading;

/// Why the installed snap cannot be used right now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unready {
    /// This revision is not mounted, as right after a boot.
    NotMounted(String),
    /// None of its revisions is in use: snapd is changing it, or it was disabled.
    NotInUse,
}

/// What snapd itself reports. Others change its options too: Juju's machine agent does so at every start.
/// Asked once per run, before this run has changed anything in snapd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapdSays {
    /// Its options, by their full names.
    pub options: Reading<BTreeMap<String, String>>,
    /// Whether it holds etcd's snap.
    pub held: Reading<bool>,
    /// Its version; only asked if an earlier one lacked a feature.
    pub version: Reading<String>,
}

impl SnapdSays {
    /// Nothing is known, for this reason.
    pub fn nothing(why: &str) -> SnapdSays {
        let why = || why.to_owned();
        SnapdSays {
            options: Reading::Unknown(why()),
            held: Reading::Unknown(why()),
            version: Reading::Unknown(why()),
        }
    }
}
