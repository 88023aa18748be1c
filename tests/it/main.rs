//! Whole models: the packed charm with real etcd and real TLS, on the local Juju.
//!
//! The name of a test's module selects the target that runs it: see "Choose the target" in `docs/internals/testing.md`.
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
mod holding;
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
mod rebinding;
mod reference;
mod rejections;
mod replacing;
mod reporting;
mod restoring;
mod rotating;
mod scaling;
mod scripting;
mod sim;
mod snapshots;
mod sources;
mod starting;
mod storage;
mod surroundings;
mod taking_over;
#[cfg(target_arch = "x86_64")]
mod terraform;
#[cfg(target_arch = "x86_64")]
mod unannounced;
mod unreadable;
mod upgrading;
mod users;
mod versions;
#[cfg(target_arch = "x86_64")]
mod waking;
mod walking;

use versions::{
    ALL, NEWEST, NEWEST_ETCD, NEXT, OLD, OLD_ETCD, PRESENT, SECOND_NEWEST, UPGRADE_PATH, on_kinds,
};

/// The project's top directory.
pub const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
