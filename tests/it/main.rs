//! Whole models: the packed charm with real etcd and real TLS, on the local Juju.
//!
//! What depends on Juju runs on every kind of model: all supported Juju versions, each with a different
//! version of etcd. What depends only on etcd runs on two versions, one with the old v2 store and one
//! without. The remaining versions are in modules named `other_versions`, which `make test-versions` runs.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    clippy::print_stderr,
    reason = "a helper that panics has failed its test"
)]

mod access;
mod actions;
mod alerts;
#[cfg(target_arch = "x86_64")]
mod backups;
mod bad_archives;
mod bad_inputs;
mod bench;
mod booted;
mod budgets;
mod certificates;
mod charmcraft;
mod crashes;
mod csr;
mod dashboards;
mod deploying;
mod documentation;
mod downgrading;
mod echoes;
mod elsewhere;
mod endpoints;
mod faults;
mod fencing;
mod hostile;
mod internal_authority;
#[cfg(target_arch = "x86_64")]
mod kubernetes;
mod locks;
mod losing;
mod machine_calls;
mod maintenance;
mod migrating;
mod monitoring;
mod options;
mod owners;
mod packing;
mod pages;
mod patches;
mod quorum;
mod reference;
mod removing;
mod replacing;
mod restoring;
mod scaling;
mod sim;
mod snapshots;
mod sources;
mod starting;
mod storage;
mod surroundings;
mod taking_over;
#[cfg(target_arch = "x86_64")]
mod terraform;
mod unreadable;
mod upgrading;
mod users;
mod walking;

use sim::Kind;

/// The project's top directory.
pub const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Juju 2.9 with etcd 3.4.
pub const OLD: Kind = Kind { juju: "2.9", channel: "3.4/stable", machines: None };
/// Juju 3.6 with etcd 3.5.
pub const PRESENT: Kind = Kind { juju: "3.6", channel: "3.5/stable", machines: None };
/// Juju 3.6 with etcd 3.6.
pub const NEXT: Kind = Kind { juju: "3.6", channel: "3.6/stable", machines: None };
/// Juju 4.0 with etcd 3.7.
pub const COMING: Kind = Kind { juju: "4.0", channel: "3.7/stable", machines: None };

/// Creates one test of each scenario (a function of a [`Kind`]) for each kind of model.
#[macro_export]
macro_rules! on_every_kind {
    ($($scenario:ident),+ $(,)?) => {$(
        mod $scenario {
            #[test]
            fn juju_2_9_etcd_3_4() {
                super::$scenario($crate::OLD);
            }

            #[test]
            fn juju_3_6_etcd_3_5() {
                super::$scenario($crate::PRESENT);
            }

            #[test]
            fn juju_4_0_etcd_3_7() {
                super::$scenario($crate::COMING);
            }

            mod other_versions {
                #[test]
                fn juju_3_6_etcd_3_6() {
                    super::super::$scenario($crate::NEXT);
                }
            }
        }
    )+};
}

/// Creates one test of each scenario (a function of a [`Kind`]) for an old and for a new version of etcd.
#[macro_export]
macro_rules! on_both_etcds {
    ($($scenario:ident),+ $(,)?) => {$(
        mod $scenario {
            #[test]
            fn etcd_3_4() {
                super::$scenario($crate::OLD);
            }

            #[test]
            fn etcd_3_6() {
                super::$scenario($crate::NEXT);
            }

            mod other_versions {
                #[test]
                fn etcd_3_5() {
                    super::super::$scenario($crate::PRESENT);
                }

                #[test]
                fn etcd_3_7() {
                    super::super::$scenario($crate::sim::Kind { channel: $crate::COMING.channel, ..$crate::NEXT });
                }
            }
        }
    )+};
}

/// Creates one test of each scenario (a function of a [`Kind`]) for etcd 3.4 and 3.5, which still have the v2
/// store: the Python charm ran them, and distributions package them.
#[macro_export]
macro_rules! on_older_etcds {
    ($($scenario:ident),+ $(,)?) => {$(
        mod $scenario {
            #[test]
            fn etcd_3_4() {
                super::$scenario($crate::OLD);
            }

            #[test]
            fn etcd_3_5() {
                super::$scenario($crate::PRESENT);
            }
        }
    )+};
}
