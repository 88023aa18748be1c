//! The ports: how the charm reaches the outside world. They know nothing about the charm's rules or each other.
//!
//! [`juju`] has the hook tools, [`host`] has snaps, systemd and files, [`mod@etcd`] has etcd's API, configuration and
//! files, and [`tls`] has certificates. Only [`process`] starts programs, only [`clock`] reads the clock, only
//! [`network`] looks up host names, and [`paths`] says where things are on a unit.
#![cfg_attr(
    any(test, feature = "testing"),
    allow(
        dead_code,
        missing_docs,
        missing_debug_implementations,
        unused_imports,
        clippy::disallowed_methods,
        clippy::expect_used,
        clippy::new_without_default,
        clippy::panic,
        clippy::unwrap_used,
        reason = "make lint also checks the crate without its tests and their helpers"
    )
)]

pub mod clock;
pub mod digest;
pub mod etcd;
pub mod host;
pub mod json;
pub mod juju;
pub mod lists;
pub mod network;
pub mod paced;
pub mod paths;
pub mod plural;
pub mod process;
pub mod retry;
pub mod times;
pub mod tls;
pub mod yaml;
