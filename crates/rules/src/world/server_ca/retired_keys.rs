//! When a unit gives up its server keys: during `rotate-ca`, and on the way from the internal CA to a provider, which may
//! still have a key from before a rotation.
//!
//! Only the unit knows its keys. It retires them in the step that creates its next request, so that this happens once.

use etcd_charm_ports::tls::Certificate;

use crate::relations::certificates::{Pair, server_renewal_s};
use crate::relations::retired::{RetiredKeys, certified_key_digest, key_digest};
use crate::world::{Host, Peers, World};

impl Host {
    /// The server keys that this unit has given up.
    pub fn retired_keys(&self) -> Option<&RetiredKeys> {
        self.tls.request.as_ref()?.retired.as_ref()
    }

    fn is_retired(&self, leaf: &Certificate) -> bool {
        self.retired_keys().is_some_and(|retired| retired.includes(leaf))
    }

    /// The server's certificate in use.
    pub fn server_certificate(&self) -> Option<Certificate> {
        Certificate::leaf(&self.tls.credentials.as_ref()?.server_certificate)
    }
}

/// Whether the server has a certificate from the internal CA, whose key is not retired yet.
fn has_current_internal_key(peers: &Peers, host: &Host) -> bool {
    let is_internal = host
        .tls
        .credentials
        .as_ref()
        .is_some_and(|own| peers.server_ca_record.is_issuer_of(&own.server_certificate));
    is_internal && host.server_certificate().is_some_and(|leaf| !host.is_retired(&leaf))
}

/// Whether the server must not switch to this pair from a provider that creates keys.
pub(super) fn is_outdated_offer(pair: &Pair, peers: &Peers, host: &Host) -> bool {
    let Some(offered) = Certificate::leaf(&pair.certificate) else { return false };
    let is_in_use = host.server_certificate().is_some_and(|own| own.public_key == offered.public_key);
    has_current_internal_key(peers, host) || (host.is_retired(&offered) && !is_in_use)
}

impl World {
    /// Whether `rotate-ca` replaces this unit's server key. A provider is asked only if that ends the key's access: the
    /// client port of etcd 3.4 trusts the server's own certificate, and must not trust the provider's CA as well.
    pub fn rotates_server_key(&self) -> bool {
        let trusts_own_certificate =
            self.installed_version().is_some_and(|version| !version.has_gateway_certificate());
        let can_ask_provider = self.server_ca.relation.is_some() && self.peers.access.has_own_clients;
        self.server_ca.is_internal() || (trusts_own_certificate && can_ask_provider)
    }

    fn has_yet_to_act_on_rotation(&self) -> bool {
        let last = self.host.retired_keys().map(|retired| &retired.rotation);
        self.is_rotating()
            && self.rotates_server_key()
            && last != Some(&self.peers.access.retired.generations)
    }

    /// Whether this unit has to give up its server keys now.
    pub fn must_retire_keys(&self) -> bool {
        let has_provider = !self.server_ca.is_internal() && self.server_ca.relation.is_some();
        self.has_yet_to_act_on_rotation()
            || (has_provider && has_current_internal_key(&self.peers, &self.host))
    }

    /// Whether the rotation waits for this unit's server key: the server uses an old one, or its client port trusts one.
    pub fn keeps_old_server_key(&self) -> bool {
        if !self.is_rotating() || !self.rotates_server_key() {
            return false;
        }
        let [_, client_port] = &self.host.tls.port_trust.files;
        let trusted = Certificate::parse_chain(client_port).unwrap_or_default();
        let mut leaves = trusted.into_iter().chain(self.host.server_certificate());
        self.has_yet_to_act_on_rotation() || leaves.any(|leaf| self.host.is_retired(&leaf))
    }

    /// The record of retired keys for this unit's next request.
    pub(super) fn next_retired_keys(&self) -> Option<RetiredKeys> {
        let before = self.host.retired_keys().cloned();
        if !self.must_retire_keys() {
            return before;
        }
        let offered =
            self.server_ca.created.server.as_ref().and_then(|pair| Certificate::leaf(&pair.certificate));
        let certified = self.host.server_certificate().into_iter().chain(offered);
        let requested = self.host.tls.request.as_ref().and_then(|own| key_digest(&own.request));
        let rotation = match self.has_yet_to_act_on_rotation() {
            true => self.peers.access.retired.generations.clone(),
            false => before.unwrap_or_default().rotation,
        };
        Some(RetiredKeys {
            rotation,
            keys: certified.map(|leaf| certified_key_digest(&leaf)).chain(requested).collect(),
            renewal_s: server_renewal_s(&self.server_ca.published),
        })
    }
}
