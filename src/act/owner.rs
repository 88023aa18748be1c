//! A machine changes hands. Invariant: a unit's keys and programs go, but never its data.

use anyhow::{Context as _, Result};

use crate::host::record;
use crate::paths::{COMMON, port_trust};
use crate::state::{self, StateFile};
use crate::world::{Owner, World};

/// Sets aside what an earlier unit on this machine left half done or recorded about its etcd: none of it
/// concerns this unit.
pub(super) fn claim(owner: &Owner, world: &World) -> Result<()> {
    if world.had_another_owner() {
        state::set_aside_earlier()?;
    }
    StateFile::Owner.write_text(&owner.to_string())
}

/// Deletes every private key of the machine's unit, with the certificates that are useless without them.
pub fn delete_keys() -> Result<()> {
    for name in ["server.key", "server.crt", "client.key", "client.crt"] {
        record::remove(&format!("{COMMON}/{name}"))?;
    }
    record::remove(port_trust::MEMBER)?;
    for file in [StateFile::OwnRequest, StateFile::Draft, StateFile::PortTrust, StateFile::SealingKey] {
        file.remove().with_context(|| format!("cannot delete {}", file.name()))?;
    }
    Ok(())
}
