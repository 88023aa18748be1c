//! The options that decide which backups are deleted.

use std::time::Duration;

use etcd_charm_ports::plural::counted;
use etcd_charm_ports::times;
use serde::{Deserialize, Serialize};

use crate::options::Tiers;

/// What the backup store keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Retention {
    /// `backup_keep`.
    pub keep: usize,
    /// `backup_retention`.
    pub tiers: Tiers,
    /// `backup_log_window`, in seconds.
    pub log_window_s: u64,
}

impl Retention {
    /// How far back the change log reaches.
    pub fn log_window(self) -> Duration {
        Duration::from_secs(self.log_window_s)
    }

    /// The retention that keeps everything that either of the two keeps.
    pub fn union(self, other: Retention) -> Retention {
        Retention {
            keep: self.keep.max(other.keep),
            tiers: self.tiers.union(other.tiers),
            log_window_s: self.log_window_s.max(other.log_window_s),
        }
    }

    /// The three options with their values, as arguments for `juju config`.
    pub fn as_options(self) -> String {
        let window = times::exact_as_option(self.log_window_s);
        format!("backup_keep={} backup_retention={} backup_log_window={window}", self.keep, self.tiers)
    }

    /// Whether this retention keeps everything that `other` keeps.
    pub fn covers(self, other: Retention) -> bool {
        self.union(other) == self
    }
}

/// A lower retention that has not taken effect yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PendingRetention {
    /// The retention that applies until then.
    pub earlier: Retention,
    /// The retention that the options specify.
    pub wanted: Retention,
    /// When the wanted retention takes effect (Unix time, in seconds).
    pub at_s: u64,
}

/// One lowered option.
pub(crate) struct Reduction {
    /// What will happen, as a sentence.
    pub effect: String,
    /// The option with its earlier value, as an argument for `juju config`.
    pub undo: String,
}

impl PendingRetention {
    pub(crate) fn reductions(&self) -> Vec<Reduction> {
        let PendingRetention { earlier, wanted, .. } = *self;
        let mut reductions = Vec::new();
        if wanted.log_window_s < earlier.log_window_s {
            let effect = match wanted.log_window_s {
                0 => "the change log is off, and will be deleted".to_owned(),
                seconds => format!("the change log will be cut to {}", times::exact_in_words(seconds)),
            };
            let undo = format!("backup_log_window={}", times::exact_as_option(earlier.log_window_s));
            reductions.push(Reduction { effect, undo });
        }
        if wanted.keep < earlier.keep {
            let effect =
                format!("backup_keep will be cut to {}", counted(wanted.keep as u64, "backup", "backups"));
            reductions.push(Reduction { effect, undo: format!("backup_keep={}", earlier.keep) });
        }
        let counts = earlier.tiers.named().into_iter().zip(wanted.tiers.named());
        let lowered = counts.filter(|((_, before), (_, after))| after < before);
        let effects: Vec<String> = lowered
            .map(|((tier, before), (_, after))| {
                format!("{tier} backups will be cut from {before} to {after}")
            })
            .collect();
        if !effects.is_empty() {
            let undo = format!("backup_retention={}", earlier.tiers);
            reductions.push(Reduction { effect: effects.join(", "), undo });
        }
        reductions
    }
}
