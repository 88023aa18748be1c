//! What a thief has copied before `rotate-ca`. None of it may work once the request has left the access list.

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::Certificate;

use super::etcd::Server;
use super::steps::write;
use crate::decide::access::requested_rotation;
use crate::issuing;
use crate::relations::access::AccessList;
use crate::world::{Host, World};

#[derive(Debug, Clone, Default)]
pub(crate) struct Theft {
    /// The certificates whose keys the thief has, including new ones that it has signed with the CAs' keys.
    pub certificates: Vec<Certificate>,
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

    /// Whether a rotation was requested and has not ended.
    pub fn is_rotating(&self, application: &Databag) -> bool {
        !self.certificates.is_empty() && !AccessList::read(application).retired.is_empty()
    }

    /// Whether the thief can connect to this server, or pose as a server to the unit's clients.
    pub fn endangers(&self, server: &Server, host: &Host) -> bool {
        self.certificates.iter().any(|stolen| {
            let own = Certificate::leaf(&host.tls.credentials.as_ref().unwrap().server_certificate).unwrap();
            let server_cas = host.tls.certificates.as_ref().unwrap().trusted.certificates();
            (0..2).any(|port| server.admits(host, port, stolen))
                || server_cas.iter().any(|ca| ca.subject == stolen.issuer)
                || own.public_key == stolen.public_key
        })
    }
}
