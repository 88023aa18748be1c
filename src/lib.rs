//! The charm as a library; `src/main.rs` is the program `dispatch`, which Juju runs for every hook and
//! action.
//!
//! # A tour
//!
//! A run starts with Juju's environment ([`juju::Context`](etcd_charm_ports::juju::Context)), which becomes an [`event::Event`](etcd_charm_rules::event::Event). An action
//! goes to [`actions`], one file each. Any other event goes to [`reconcile::run`], the one path through the
//! charm:
//!
//! 1. [`reconcile::fast_path`]: if this is the regular check and everything is still healthy, nothing else
//!    happens. Most hooks about a consumer's units end early too.
//! 2. [`observe`] asks Juju (once per run), this machine and etcd, and fills a [`world::World`](etcd_charm_rules::world::World): plain data,
//!    in which anything unreadable is unknown, with its cause, never absent. [`options`](etcd_charm_rules::options) has the operator's
//!    options, checked.
//! 3. [`decide::next`](etcd_charm_rules::decide::next) gets only that world and decides what comes next: a [`step::Step`](etcd_charm_rules::step::Step), a wait, or the
//!    [`reason::Reason`](etcd_charm_rules::reason::Reason) for the final status. It does no I/O, so tests can ask it about any world. Read its
//!    runbook first, then the rule that you are interested in.
//! 4. [`act`] performs that one step. Then everything is observed again, until nothing is left to do or the
//!    run's limits are reached.
//! 5. [`publish`] writes any differences to databags, ports and status.
//!
//! A run may be killed anywhere. The next one continues from what it observes, and from a few marks for what
//! cannot be observed: [`state`](etcd_charm_rules::state).
//!
//! Three crates are below this one: [`etcd_charm_ports`] reaches the outside world, [`etcd_charm_rules`] decides, and
//! [`etcd_charm_backups`] takes and restores backups. With a backup store, the same program also runs as
//! [`etcd_charm_backups::service`]; for monitoring, as the [`monitor`]; and on every unit, as the service that is [`waking`]
//! the charm between hooks.
//!
//! ARCHITECTURE.md has the code map and the main invariants; the others are in the headers of the files that enforce
//! them. `docs/internals/stored-state.md` says what is stored where, and CONTRIBUTING.md how to change something.
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "clippy checks the code without tests separately")
)]

pub mod act;
pub mod actions;
mod authority_key;
#[cfg(test)]
mod declared;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
pub mod monitor;
mod moving_in;
pub mod observe;
pub mod publish;
pub mod reconcile;
mod sealing;
mod servers;
pub mod waking;
