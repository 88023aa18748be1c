//! What an authority's answer must have before anything relies on it.

use etcd_charm_ports::tls::{self, Bundle, Certificate};

use super::uses::trusting_ports;
use super::{ServerCaFacts, ServerCaReply};
use crate::relations::certificates::{LegacyReply, Pair, Request};
use crate::relations::port_trust::Anchor;
use crate::world::{Credentials, Host, InstalledCertificates};

/// What this unit demands of an answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Demands<'a> {
    /// The names that the server's certificate must cover, if they are known.
    pub request: Option<&'a Request>,
    /// The shared client pair is in use, or is about to be.
    pub needs_client: bool,
    /// Who connects with the server's certificate, if anybody does.
    pub server_as_client: Option<&'static str>,
    pub now_s: u64,
}

impl<'a> Demands<'a> {
    pub fn new(
        facts: &ServerCaFacts<'_>,
        host: &Host,
        request: Option<&'a Request>,
        now_s: u64,
    ) -> Demands<'a> {
        let ports = trusting_ports(facts.juju, host, now_s);
        let server_as_client = if ports.contains(&Anchor::ServerCaForMembers) {
            Some("members connect to each other")
        } else if host.installed_version().is_some_and(|version| !version.has_gateway_certificate()) {
            Some("the JSON gateway of etcd 3.4 connects")
        } else {
            None
        };
        Demands { request, needs_client: !ports.is_empty(), server_as_client, now_s }
    }

    /// Whether the answer has every part that is needed.
    pub fn is_complete(&self, answer: &LegacyReply) -> bool {
        answer.server.is_some() && (answer.client.is_some() || !self.needs_client)
    }

    pub fn check(&self, answer: &LegacyReply) -> ServerCaReply {
        // The other parts are the same for all units.
        let Some(server) = answer.server.clone() else { return ServerCaReply::Nothing };
        let Some(ca) = answer.ca.clone() else { return ServerCaReply::Incomplete("the CA certificate") };
        if !self.is_complete(answer) {
            return ServerCaReply::Incomplete("the client certificate");
        }
        if let Some(why) = self.why_not_server(&server, &ca) {
            return ServerCaReply::Refused(format!("server certificate: {why}"));
        }
        let shared = if self.needs_client { answer.client.clone() } else { None };
        if let Some(why) = shared.as_ref().and_then(|pair| self.why_not_client(pair, &ca)) {
            return ServerCaReply::Refused(format!("client certificate: {why}"));
        }
        ServerCaReply::Usable(Credentials {
            ca,
            server_certificate: server.certificate,
            server_key: server.key,
            shared,
        })
    }

    /// The files in use, with that part of a faulty or incomplete answer that is good. Once they are due, neither pair
    /// may wait for the other. `None` if they would stay the same.
    pub fn usable_part(&self, answer: &LegacyReply, host: &Host) -> Option<Credentials> {
        let old = host.tls.credentials.as_ref()?;
        let installed = host.tls.certificates.as_ref()?;
        let mut issuers = installed.issuers.certificates().iter();
        if self.now_s < installed.due_s && issuers.all(|ca| tls::seconds(self.now_s) < ca.overdue_s()) {
            return None;
        }
        let ca = answer.ca.as_deref().unwrap_or_default();
        let server = answer.server.clone().filter(|pair| self.why_not_server(pair, ca).is_none());
        let client = answer.client.clone().filter(|pair| self.why_not_client(pair, ca).is_none());
        let mut new = old.with_server(server.unwrap_or_else(|| old.server()));
        new.shared = if self.needs_client { client.or(new.shared) } else { None };
        if new == *old {
            return None;
        }
        new.ca = installed.trusted.union(&Bundle::parse(ca).unwrap_or_default()).to_pem();
        new.ca = InstalledCertificates::of(&new)?.issuers.to_pem();
        Some(new)
    }

    fn why_not_server(&self, pair: &Pair, ca: &str) -> Option<String> {
        let leaf = Certificate::leaf(&pair.certificate);
        let names = self.request.map(|request| request.sans.clone()).or_else(|| Some(leaf.as_ref()?.names()));
        let names = Vec::from_iter(names.unwrap_or_default());
        if let Some(why) = tls::why_not_usable(&pair.certificate, &pair.key, ca, &names, self.now_s) {
            return Some(why);
        }
        let who = self.server_as_client?;
        (!leaf?.for_clients)
            .then(|| format!("its extended key usage lacks clientAuth, but {who} using this certificate"))
    }

    fn why_not_client(&self, pair: &Pair, ca: &str) -> Option<String> {
        tls::why_not_usable(&pair.certificate, &pair.key, ca, &[], self.now_s)
    }
}
