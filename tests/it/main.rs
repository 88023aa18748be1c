//! Whole models: the packed charm with real etcd and real TLS, on the local Juju.
//!
//! A test's module says which target runs it (`.config/nextest.toml`): `long` is for `make faults`, `other_versions`
//! for `make test-versions`, `full` for `make test-full`, `bench` for `make bench`, `main_job` for `make test`, and all
//! others are for `make test-all`. The comparisons in `machine_calls` are for `make test-full` too.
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
#[cfg(target_arch = "x86_64")]
mod checkup;
mod crashes;
mod csr;
mod dashboards;
mod debug_logging;
mod defragmenting;
mod deploying;
mod diverging;
mod documentation;
mod downgrading;
mod echoes;
mod elsewhere;
mod endpoints;
mod faults;
mod fencing;
mod hostile;
mod incidents;
mod internal_authority;
#[cfg(target_arch = "x86_64")]
mod kubernetes;
mod locks;
mod losing;
mod machine_calls;
mod main_job;
mod maintenance;
mod manual_restore;
mod migrating;
mod monitoring;
mod network;
mod options;
#[cfg(target_arch = "x86_64")]
mod outdated;
#[cfg(target_arch = "x86_64")]
mod overlapping;
mod owners;
mod packing;
mod pages;
mod patches;
mod pausing;
mod quorum;
mod reference;
mod rejections;
mod replacing;
mod reporting;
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
/// Juju 3.6 with etcd 3.4.
pub const OLD_ETCD: Kind = Kind { juju: PRESENT.juju, ..OLD };
/// Juju 3.6 with etcd 3.7.
pub const COMING_ETCD: Kind = Kind { juju: PRESENT.juju, ..COMING };

/// Creates the tests of a scenario, which is a function of a [`Kind`]. The kinds after the semicolon are in a module
/// `other_versions`.
#[macro_export]
macro_rules! on_kinds {
    ($scenario:ident: $usual:ident; $($other:ident),+) => {
        mod $scenario {
            use super::$scenario as scenario;

            $crate::on_kinds!($usual);

            mod other_versions {
                use super::scenario;

                $($crate::on_kinds!($other);)+
            }
        }
    };
    (OLD) => { $crate::on_kinds!(juju_2_9_etcd_3_4 = OLD); };
    (OLD_ETCD) => { $crate::on_kinds!(juju_3_6_etcd_3_4 = OLD_ETCD); };
    (PRESENT) => { $crate::on_kinds!(juju_3_6_etcd_3_5 = PRESENT); };
    (NEXT) => { $crate::on_kinds!(juju_3_6_etcd_3_6 = NEXT); };
    (COMING_ETCD) => { $crate::on_kinds!(juju_3_6_etcd_3_7 = COMING_ETCD); };
    (COMING) => { $crate::on_kinds!(juju_4_0_etcd_3_7 = COMING); };
    ($name:ident = $kind:ident) => {
        #[test]
        fn $name() {
            scenario($crate::$kind);
        }
    };
}
