//! Whether the service runs on its unit's machine, or on a copy such as a restored image. Pure.
//!
//! A copy has the store's credentials and a member with the same IDs, but no hook runs on it. So it differs only in
//! lacking the addresses that the last hook has recorded.
//!
//! Invariant: a service on a machine without any of those addresses changes no store except the built-in one.

use std::net::IpAddr;

use etcd_charm_ports::lists::abridged;
use etcd_charm_rules::world::backups::Settings;

use super::Coordinator;

/// The machine has none of these addresses.
#[derive(Debug, thiserror::Error)]
#[error(
    "nothing is uploaded or deleted, because this machine lacks the unit's address ({}) and may be a copy; if only the \
     address has changed, the unit's next hook resumes the uploads",
    abridged(_0)
)]
pub(crate) struct OtherMachine(Vec<IpAddr>);

/// Whether the service has to find one of its addresses before it changes the store.
pub(super) fn needs_check(settings: &Settings) -> bool {
    !settings.addresses.is_empty() && !settings.location.is_built_in()
}

impl Coordinator {
    /// Notes whether the machine has one of the unit's addresses now.
    pub fn check_addresses(&mut self, is_local: impl Fn(IpAddr) -> bool) -> Result<(), OtherMachine> {
        let addresses = self.settings.addresses.iter().copied();
        self.is_on_own_machine = !needs_check(&self.settings) || addresses.clone().any(is_local);
        if !self.is_on_own_machine {
            return Err(OtherMachine(addresses.collect()));
        }
        Ok(())
    }

    pub fn is_on_own_machine(&self) -> bool {
        self.is_on_own_machine
    }
}
