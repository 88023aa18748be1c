//! Every call that the charm makes to another program, in every state that the unit, device, snap or package
//! in question can be in. Each call runs on a light machine, where `systemctl`, `journalctl` and `snap` are
//! stand-ins, and on a booted one, where they are real. Exit code, output and effect must match. `shapes`
//! fails for a call that has no row here. Some states last only seconds, so `make test-full` compares them, one
//! table at a time.
//!
//! A row is one of a table's calls in one of its states. To find it, look for the program (`services`,
//! `mounts`, `snaps`, `devices`, `tools`), then for the call.

mod devices;
mod machines;
mod mounts;
mod services;
mod shapes;
mod snaps;
mod table;
mod tools;

use table::Table;

/// All tables.
const TABLES: [&Table; 5] = [&services::TABLE, &mounts::TABLE, &snaps::TABLE, &devices::TABLE, &tools::TABLE];
