//! What this unit uses the server CA for, besides being recognized by its clients. The authority is asked for nothing
//! else, and nothing else is demanded of its answers.
//!
//! Invariant: the certificate provider is asked only for certificates that one of etcd's ports accepts.

use crate::relations::port_trust::{Anchor, Trust};
use crate::world::renewal::PairState;
use crate::world::{Data, Host, JujuFacts, Leadership, World};

/// The ports that trust the server CA on this unit, or are about to.
pub(super) fn trusting_ports(juju: &JujuFacts, host: &Host, now_s: u64) -> Trust {
    let both = Trust::from(Anchor::SERVER_CA);
    let port_trust = &host.tls.port_trust;
    let mut ports = if port_trust.files_are_used() {
        &both & &port_trust.record.trust
    } else {
        first_ports(juju, host, now_s).unwrap_or(both)
    };
    let access = &juju.peers.access;
    let is_asked_for = juju.options.as_ref().is_ok_and(|options| options.access.is_own == Some(false));
    if is_asked_for || (access.authorities.is_some() && !access.has_own_clients) {
        ports.insert(Anchor::ServerCaForClients);
    }
    ports
}

/// The same for a unit whose first server will start with port trust; `None` unless that is certain.
fn first_ports(juju: &JujuFacts, host: &Host, now_s: u64) -> Option<Trust> {
    if host.software.package || (host.disk.data != Data::Empty && host.server.config.is_some()) {
        return None;
    }
    let access = &juju.peers.access;
    let (generation, ports) = match (&access.authorities, &host.tls.port_trust.record.draft) {
        (Some(generation), _) if access.is_in_use => (generation, Trust::new()),
        (None, Some(draft)) if juju.leadership == Leadership::Leader => {
            (&draft.authorities, draft.server_ca.clone())
        }
        _ => return None,
    };
    PairState::of(&generation.members.certificate, now_s).is_valid().then_some(ports)
}

impl World {
    /// Whether client certificates of the server CA are of any use.
    pub fn uses_signed_clients(&self) -> bool {
        !trusting_ports(&self.juju, &self.host, self.now_s).is_empty()
    }
}
