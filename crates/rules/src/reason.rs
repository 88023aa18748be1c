//! Why a unit has its status. Rules choose a [`Reason`]; its text is only for operators, and no code reads it.
//!
//! Each file has the reasons of one topic, with their text and help. `docs/reference/status.md` is
//! generated from them.

mod access;
mod backup_problem;
mod backups;
mod ca_change;
mod certificates;
mod data;
mod download;
mod health;
mod identity;
mod membership;
mod options;
#[cfg(test)]
mod page;
mod pauses;
mod phrases;
mod start;
mod steps;
mod summary;
mod table;
mod versions;
mod warnings;

use std::fmt;

pub use access::AccessTrouble;
pub use backup_problem::BackupProblem;
pub use backups::BackupTrouble;
pub use ca_change::{CaProgress, CaStep, CaWait};
pub use certificates::CertificateReason;
pub use data::DataReason;
pub use download::DownloadFault;
use etcd_charm_ports::juju::{Status, StatusKind};
pub use health::HealthReason;
pub use membership::MembershipReason;
pub use options::OptionReason;
pub use pauses::PauseReason;
pub use phrases::{AGAIN, KnownPeers};
pub use start::StartReason;
pub use steps::StepReason;
pub use summary::Short;
pub use table::Flag;
pub use versions::{Obstacle, VersionReason};
pub use warnings::Warning;

/// Defines [`Reason`], which passes every question on to its topic.
macro_rules! topics {
    ($($topic:ident($reasons:ident),)+) => {
        /// Why a unit has its status. `Display` is the message.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Reason {
            /// All members vote and answer.
            Healthy {
                /// How many they are.
                voters: usize,
                /// What the operator should know nevertheless.
                warnings: Vec<Warning>,
            },
            /// A change of CAs is under way.
            CaChange {
                /// Where the change stands.
                progress: CaProgress,
                /// What the operator should know besides.
                warnings: Vec<Warning>,
            },
            /// Two at once; the first is more serious, and needs the operator.
            Both(Box<Reason>, Box<Reason>),
            $(#[doc = concat!("See [`", stringify!($reasons), "`].")] $topic($reasons),)+
        }

        impl Reason {
            /// The state that goes with it.
            pub fn kind(&self) -> StatusKind {
                match self {
                    Reason::Healthy { .. } => StatusKind::Active,
                    Reason::CaChange { progress, .. } => progress.wait.kind(),
                    Reason::Both(..) => StatusKind::Blocked,
                    $(Reason::$topic(reason) => reason.kind(),)+
                }
            }

            /// The short form of the most urgent problem, without any warnings.
            pub(crate) fn short(&self) -> Short {
                match self {
                    Reason::Healthy { voters, .. } => Short::new(format!("Healthy with {}", KnownPeers(*voters))),
                    Reason::CaChange { progress, .. } => progress.short(),
                    Reason::Both(first, _) => first.short(),
                    $(Reason::$topic(reason) => reason.short(),)+
                }
            }

            /// What stays the same in the most urgent part while its figures change, without any warnings.
            pub(crate) fn identity(&self) -> String {
                match self {
                    Reason::Healthy { .. } => "Healthy".to_owned(),
                    Reason::CaChange { progress, .. } => progress.identity(),
                    Reason::Both(first, _) => first.identity(),
                    $(Reason::$topic(reason) => reason.identity(),)+
                }
            }

            /// The parts of the message that are advice.
            pub fn advice(&self) -> Vec<&crate::remedy::Advice> {
                match self {
                    Reason::Healthy { warnings, .. } | Reason::CaChange { warnings, .. } => {
                        warnings.iter().flat_map(Warning::advice).collect()
                    }
                    Reason::Both(first, second) => [first.advice(), second.advice()].concat(),
                    $(Reason::$topic(reason) => reason.advice(),)+
                }
            }
        }

        impl fmt::Display for Reason {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    // Operators and scripts look for these words.
                    Reason::Healthy { voters, .. } => write!(f, "Healthy with {}", KnownPeers(*voters)),
                    Reason::CaChange { progress, .. } => progress.fmt(f),
                    Reason::Both(first, second) => write!(f, "{first}; {second}"),
                    $(Reason::$topic(reason) => reason.fmt(f),)+
                }?;
                self.warnings().iter().try_for_each(|warning| write!(f, " ({warning})"))
            }
        }

        $(impl From<$reasons> for Reason {
            fn from(reason: $reasons) -> Reason {
                Reason::$topic(reason)
            }
        })+
    };
}

topics! {
    Health(HealthReason),
    Data(DataReason),
    Start(StartReason),
    Membership(MembershipReason),
    Pause(PauseReason),
    Certificate(CertificateReason),
    Option(OptionReason),
    Version(VersionReason),
    Step(StepReason),
}

impl From<CaProgress> for Reason {
    fn from(progress: CaProgress) -> Reason {
        Reason::CaChange { progress, warnings: Vec::new() }
    }
}

impl Reason {
    /// The status while a step runs.
    pub fn in_progress(step: String) -> Reason {
        StepReason::InProgress { step }.into()
    }

    /// The status from just before etcd stops on this unit until the run ends.
    pub fn stopping(work: &str) -> Reason {
        StepReason::Stopping { work: work.to_owned() }.into()
    }

    /// What Juju is told.
    pub fn status(&self) -> Status {
        Status { kind: self.kind(), message: self.to_string(), summary: summary::of(self) }
    }

    /// This reason, preceded by a more serious one if there is any.
    pub fn after(self, serious: Option<Reason>) -> Reason {
        match serious {
            Some(serious) => Reason::Both(Box::new(serious), Box::new(self)),
            None => self,
        }
    }

    /// The reason with which the message begins.
    pub fn first(&self) -> &Reason {
        if let Reason::Both(first, _) = self { first.first() } else { self }
    }

    /// The warnings in the message.
    pub(crate) fn warnings(&self) -> &[Warning] {
        match self {
            Reason::Healthy { warnings, .. } | Reason::CaChange { warnings, .. } => warnings,
            _ => &[],
        }
    }

    /// The single reasons that make up this one, the most serious first.
    pub(crate) fn parts(&self) -> Vec<&Reason> {
        match self {
            Reason::Both(first, second) => [first.parts(), second.parts()].concat(),
            single => vec![single],
        }
    }

    /// Whether the main problem is that members do not answer.
    pub fn is_unhealthy(&self) -> bool {
        matches!(
            self.first(),
            Reason::Health(
                HealthReason::Sick { .. }
                    | HealthReason::SickWithoutUnit { .. }
                    | HealthReason::NoQuorum { .. }
                    | HealthReason::SilentWithoutQuorum { .. }
                    | HealthReason::AlarmsUnknown { .. }
            ) | Reason::Pause(PauseReason::NoQuorum { .. })
        )
    }
}
