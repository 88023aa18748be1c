//! What a thief has copied before `rotate-ca`. None of it may work once the request has left the access list.

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::Certificate;

use super::etcd::Server;
use super::steps::write;
use crate::decide::trust::access::requested_rotation;
use crate::issuing;
use crate::relations::access::AccessList;
use crate::world::{Host, World};

#[derive(Debug, Clone, Default)]
pub(crate) struct Theft {
    /// The certificates whose keys the thief has, including new ones that it has signed with the CAs' keys.
    pub certificates: Vec<Certificate>,
    /// A provider's server certificates whose keys the thief has. Their CA stays, so they must only be refused. The
    /// operator gives that up by making the client port trust the provider's CA.
    pub server_certificates: Vec<Certificate>,
}

impl Theft {
    /// Copies the member CA and the client CA, and runs `rotate-ca` on the leader. Returns whether a rotation starts.
    pub fn steal_and_rotate(&mut self, leader: &World, application: &mut Databag) -> bool {
        let Ok(plan) = requested_rotation::plan(leader) else { return false };
        if requested_rotation::why_not_start(leader).is_some() {
            return false;
        }
        let cas = leader.peers.access.authorities.as_ref().unwrap();
        for ca in [&cas.members, &cas.clients] {
            let forged = issuing::client(ca, "root", None).unwrap();
            self.certificates.extend(Certificate::leaf(&forged.certificate));
        }
        write(application, plan.access.write());
        true
    }

    /// Copies the server keys of a rotation that has just started, unless its preview has said that they keep their
    /// access. While the client port is still closing, that change decides when they lose it.
    pub fn steal_server_keys<'a>(&mut self, leader: &World, hosts: impl Iterator<Item = &'a Host>) {
        let plan = requested_rotation::plan(leader).unwrap();
        let is_reopening = leader.options.as_ref().unwrap().access.is_own == Some(false);
        if plan.remaining_access.is_none() && !plan.access.is_closing && !is_reopening {
            self.server_certificates.extend(hosts.filter_map(Host::server_certificate));
        }
    }

    /// Whether a rotation was requested and has not ended.
    pub fn is_rotating(&self, application: &Databag) -> bool {
        !self.certificates.is_empty() && !AccessList::read(application).retired.is_empty()
    }

    /// Whether the thief can connect to this server, or pose as a server to the unit's clients.
    pub fn endangers(&self, server: &Server, host: &Host) -> bool {
        let gets_in = |stolen: &Certificate| (0..2).any(|port| server.admits(host, port, stolen));
        if self.server_certificates.iter().any(gets_in) {
            return true;
        }
        self.certificates.iter().any(|stolen| {
            let own = host.server_certificate().unwrap();
            let server_cas = host.tls.certificates.as_ref().unwrap().trusted.certificates();
            gets_in(stolen)
                || server_cas.iter().any(|ca| ca.subject == stolen.issuer)
                || own.public_key == stolen.public_key
        })
    }
}
