//! The certificates that this unit has received from the related authority or from its own application,
//! checked before anything relies on them.

use std::collections::BTreeMap;

use etcd_charm_ports::tls::{self, Bundle};

use super::demands::Demands;
use super::retired_keys::is_outdated_offer;
use crate::options::CertificateAuthority;
use crate::relations::authority::{Client, Draft, ServerCaRecord};
use crate::relations::certificates::{LegacyReply, Pair, Request};
use crate::relations::csr::CsrReplies;
use crate::world::shared_client::SharedClient;
use crate::world::{
    Credentials, Host, InstalledCertificates, JujuFacts, Leadership, Peers, Reading, ServerCa, ServerCaBags,
    ServerCaReply,
};

/// What Juju has said that bears on this unit's certificates.
#[derive(Debug, Clone, Copy)]
pub struct ServerCaFacts<'a> {
    /// The options, the peers and the leadership.
    pub juju: &'a JujuFacts,
    /// The relation to the authority.
    pub bags: &'a ServerCaBags,
    /// The names that this unit wants to request, as far as its bindings and the options say.
    pub request: Option<&'a Request>,
    /// Where clients outside the cloud reach it.
    pub public_address: &'a Reading<Option<String>>,
}

impl ServerCa {
    /// The authority as this unit sees it now, including the unit's own files.
    pub fn new(facts: &ServerCaFacts<'_>, host: &Host, now_s: u64) -> ServerCa {
        let related = facts.bags;
        let request = facts
            .request
            .cloned()
            .map(|own| with_other_names(own, facts.public_address, &facts.juju.peers, host));
        let kind = match &facts.juju.options {
            Ok(options) => options.certificate_authority,
            Err(_) => in_use(
                &facts.juju.peers.server_ca_record,
                host.tls.credentials.as_ref(),
                related.relation.is_some(),
            ),
        };
        let leads = facts.juju.leadership == Leadership::Leader;
        let shared = facts.juju.peers.server_ca_record.client.as_ref();
        let all: Vec<_> = related.answers.iter().map(|one| with_newest_client(one, shared, leads)).collect();
        let demands = Demands::new(facts, host, request.as_ref(), now_s);
        let mut older = older_answer(&all, &demands);
        let clients = std::mem::take(&mut older.clients);
        let created = older.clone();
        older.server.take_if(|pair| is_outdated_offer(pair, &facts.juju.peers, host));
        let checked = |answer| match demands.check(&answer) {
            usable @ ServerCaReply::Usable(_) => usable,
            other => demands.usable_part(&answer, host).map_or(other, ServerCaReply::Usable),
        };
        let answer = match (kind, &related.signed) {
            (CertificateAuthority::Internal, _) => checked(internal_answer(facts, host, now_s)),
            (CertificateAuthority::Relation, CsrReplies::Unreadable(why)) => {
                ServerCaReply::Refused(why.clone())
            }
            (CertificateAuthority::Relation, signed) => {
                checked(related_answer(signed, older, facts, host, &demands))
            }
        };
        ServerCa {
            kind,
            relation: related.relation.clone(),
            // The last answer combines those of its units.
            has_units: related.answers.len() > 1,
            created,
            published: related.published.clone(),
            answer,
            signed: related.signed.clone(),
            refusals: related.refusals.clone(),
            clients,
            request,
        }
    }
}

/// Adds the names by which clients may know this unit besides its bindings. If the public address cannot be read, it
/// may be any name that the certificate has now.
fn with_other_names(
    mut request: Request,
    public: &Reading<Option<String>>,
    peers: &Peers,
    host: &Host,
) -> Request {
    match public {
        Reading::Known(address) => request.sans.extend(address.clone()),
        Reading::Unknown(_) => request.sans.extend(host.server_names()),
    }
    request.sans.extend(peers.inherited_names(host));
    request
}

/// Which authority keeps signing if the options are invalid: invalid options change nothing. The
/// internal CA remains in its record after it was replaced by a related one.
fn in_use(
    record: &ServerCaRecord,
    credentials: Option<&Credentials>,
    is_related: bool,
) -> CertificateAuthority {
    let is_internal = match credentials {
        Some(credentials) => record.is_issuer_of(&credentials.server_certificate),
        None => record.certificate.is_some() && !is_related,
    };
    if is_internal { CertificateAuthority::Internal } else { CertificateAuthority::Relation }
}

/// The related authority's answer, in whichever protocol it is complete.
fn related_answer(
    signed: &CsrReplies,
    older: LegacyReply,
    facts: &ServerCaFacts<'_>,
    host: &Host,
    demands: &Demands<'_>,
) -> LegacyReply {
    let own = host.tls.request.as_ref();
    let server = own.and_then(|own| Some((own, signed.to(&own.request)?)));
    let leads = facts.juju.leadership == Leadership::Leader;
    let client = SharedClient::new(
        &Client::Shared,
        &facts.juju.peers.server_ca_record,
        own,
        signed,
        leads,
        demands.now_s,
    );
    let client = if demands.needs_client { client.pair() } else { None };
    let newer = LegacyReply {
        ca: with_issuer(server.map(|(_, signed)| signed.ca.clone()), client.as_ref(), &signed.cas()),
        server: server
            .map(|(own, signed)| Pair { certificate: signed.certificate.clone(), key: own.key.clone() }),
        client,
        clients: BTreeMap::new(),
    };
    if demands.is_complete(&newer) || (*signed != CsrReplies::Silent && !demands.is_complete(&older)) {
        return newer;
    }
    older
}

/// The CAs of the server's answer, and that of the shared client pair if another of `all` has signed it.
fn with_issuer(of_server: Option<String>, client: Option<&Pair>, all: &Bundle) -> Option<String> {
    let Some(client) = client else { return of_server };
    let cas = of_server.as_ref().and_then(|pem| Bundle::parse(pem).ok()).unwrap_or_default();
    if tls::issuers(&client.certificate, &cas) != Bundle::default() {
        return of_server;
    }
    Some(of_server.unwrap_or_default() + &tls::issuers(&client.certificate, all).to_pem())
}

/// The authority's shared pair is never renewed. The leader requests its successors, and the other units take
/// the one that it has `shared`.
fn with_newest_client(answer: &LegacyReply, shared: Option<&Pair>, leads: bool) -> LegacyReply {
    let mut newest = answer.clone();
    newest.prefer_client(shared);
    if leads {
        newest.prefer_client(answer.client_name().and_then(|name| answer.clients.get(&name)));
    }
    newest
}

/// The usable answer that is valid longest: a unit of the authority that is no longer leader may have left an
/// older one. If none is usable, the last one, which combines them all. Client pairs created by only one unit
/// count too.
fn older_answer(all: &[LegacyReply], demands: &Demands<'_>) -> LegacyReply {
    let Some((together, each)) = all.split_last() else { return LegacyReply::default() };
    // Usually there is nothing to choose from, and so no signature to check here.
    if each.iter().all(|answer| answer == together) {
        return together.clone();
    }
    let lasts_s = |answer: &LegacyReply| {
        let ServerCaReply::Usable(found) = demands.check(answer) else { return None };
        let server_s = tls::Certificate::leaf(&found.server_certificate)?.not_after_s;
        Some((InstalledCertificates::of(&found)?.not_after_s, server_s))
    };
    let usable = each.iter().filter_map(|answer| Some((lasts_s(answer)?, answer)));
    let Some((_, best)) = usable.max_by_key(|(lasts_s, _)| *lasts_s) else { return together.clone() };
    let mut best = best.clone();
    for other in each {
        best.add_clients(other.clients.clone());
        best.prefer_client(other.client.as_ref());
    }
    best
}

/// What the internal CA has signed for this unit's key.
fn internal_answer(facts: &ServerCaFacts<'_>, host: &Host, now_s: u64) -> LegacyReply {
    let draft: Option<&Draft> =
        host.tls.draft.as_ref().filter(|_| facts.juju.leadership == Leadership::Leader);
    let record = facts.juju.peers.server_ca_record.with(draft, now_s);
    let server = host.tls.request.as_ref().and_then(|own| {
        let signed_here = own.certificate.as_ref().filter(|pem| record.has_signed(pem, &own.request));
        let certificate =
            signed_here.or_else(|| record.certificate_for(&facts.juju.unit.tag(), &own.request));
        Some(Pair { certificate: certificate?.clone(), key: own.key.clone() })
    });
    LegacyReply { ca: record.certificate, server, client: record.client, ..LegacyReply::default() }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::tls::{Authority, Request, Validity};

    use super::*;

    #[test]
    fn no_name_that_a_client_may_use_is_left_out_of_a_request() {
        use crate::decide::reports::publication::publication;
        use crate::rig::worlds::{settled, three};
        use crate::world::World;
        let mut w = settled(0, &three());
        let validity = Validity { not_before_s: 2_000_000_000, not_after_s: 2_000_086_400 };
        let signed = |name: &str| {
            let names = [name.to_owned()];
            let asked = Request::new("etcd", &names).unwrap();
            Authority::create("ca", validity)
                .unwrap()
                .sign_member(&asked.csr_pem, "etcd", &names, validity)
                .unwrap()
        };
        let further = |w: &World, public: Reading<Option<String>>| {
            let own = super::Request::new(&w.unit, &w.addresses.all, &[]);
            let all = with_other_names(own.clone(), &public, &w.peers, &w.host).sans;
            all.difference(&own.sans).cloned().collect::<Vec<_>>()
        };
        w.host.tls.credentials.as_mut().unwrap().server_certificate = signed("198.51.100.1");
        assert_eq!(further(&w, Reading::Known(Some("203.0.113.7".into()))), ["203.0.113.7"]);
        assert_eq!(further(&w, Reading::Unknown("the agent is busy".into())), ["198.51.100.1"]);
        assert!(further(&w, Reading::Known(None)).is_empty());

        // The Python charm's names are recorded, and outlast the certificate that had them.
        w.juju.peers.own.insert("db-ingress-address".into(), "10.0.0.1".into());
        assert_eq!(further(&w, Reading::Known(None)), ["198.51.100.1"]);
        let (_, record) = publication(&w, "t").unit.remove(0);
        w.juju.peers.own = record.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        w.host.tls.credentials.as_mut().unwrap().server_certificate = signed("later.example");
        assert_eq!(further(&w, Reading::Known(None)), ["198.51.100.1"]);
    }

    #[test]
    fn with_invalid_options_the_current_authority_stays_in_use() {
        let validity = Validity { not_before_s: 2_000_000_000, not_after_s: 2_000_086_400 };
        let signed_by = |authority: &Authority| {
            let asked = Request::new("etcd-0", &[]).unwrap();
            let pem = authority.sign_member(&asked.csr_pem, "etcd-0", &[], validity).unwrap();
            Credentials {
                ca: authority.certificate_pem.clone(),
                server_certificate: pem.clone(),
                server_key: asked.key_pem.clone(),
                shared: Some(Pair { certificate: pem, key: asked.key_pem }),
            }
        };
        let own = Authority::create("own", validity).unwrap();
        let related = Authority::create("related", validity).unwrap();
        let record =
            ServerCaRecord { certificate: Some(own.certificate_pem.clone()), ..ServerCaRecord::default() };
        let kind = |credentials: Option<&Credentials>, is_related| in_use(&record, credentials, is_related);
        assert_eq!(kind(Some(&signed_by(&own)), true), CertificateAuthority::Internal);
        assert_eq!(
            kind(Some(&signed_by(&related)), true),
            CertificateAuthority::Relation,
            "the related authority stays in use"
        );
        assert_eq!(kind(None, false), CertificateAuthority::Internal);
        assert_eq!(kind(None, true), CertificateAuthority::Relation);
        let none = ServerCaRecord::default();
        assert_eq!(in_use(&none, Some(&signed_by(&own)), false), CertificateAuthority::Relation);
    }

    #[test]
    fn an_older_answer_of_a_former_leader_is_ignored() {
        let life =
            |days: i64| Validity { not_before_s: 2_000_000_000, not_after_s: 2_000_000_000 + days * 86_400 };
        let authority = Authority::create("easyrsa", life(1000)).unwrap();
        let other = Authority::create("another", life(1000)).unwrap();
        let pair = |authority: &Authority, addresses: &[String], days: i64| {
            let asked = Request::new("etcd-0", addresses).unwrap();
            let certificate = authority.sign_member(&asked.csr_pem, "etcd-0", addresses, life(days)).unwrap();
            Pair { certificate, key: asked.key_pem }
        };
        let answer = |authority: &Authority, address: &str, days: i64| LegacyReply {
            ca: Some(authority.certificate_pem.clone()),
            server: Some(pair(authority, &[address.to_owned()], days)),
            client: Some(pair(authority, &[], days)),
            clients: [("shared".to_owned(), pair(authority, &[], days))].into(),
        };
        let (old, new) = (answer(&authority, "10.0.0.9", 10), answer(&authority, "10.0.0.1", 20));
        let mixed = LegacyReply { ca: Some(other.certificate_pem.clone()), ..new.clone() };
        let asked = crate::relations::certificates::Request {
            common_name: "etcd-0".to_owned(),
            sans: ["10.0.0.1".to_owned()].into(),
            tag: "etcd_0".to_owned(),
        };
        let demands = Demands {
            request: Some(&asked),
            needs_client: true,
            server_as_client: None,
            now_s: 2_000_000_100,
        };
        let best = |all: &[LegacyReply]| older_answer(all, &demands);
        assert_eq!(
            best(&[new.clone(), old.clone(), old.clone()]),
            new,
            "the other one names another address"
        );
        assert_eq!(best(&[old.clone(), new.clone(), mixed.clone()]), new);
        let renewed = answer(&authority, "10.0.0.1", 30);
        assert_eq!(best(&[renewed.clone(), new.clone(), new.clone()]), renewed);
        assert_eq!(best(&[old.clone(), mixed.clone()]), mixed, "none can be used: the status says why");
        assert_eq!(best(&[]), LegacyReply::default());
        let renewed = LegacyReply { client: new.client.clone(), ..renewed };
        assert_eq!(best(&[renewed.clone(), new.clone(), new.clone()]), renewed, "one shared pair for both");
        let [soon, late, foreign] =
            [(&authority, 40), (&authority, 50), (&other, 60)].map(|(ca, days)| pair(ca, &[], days));
        let asked =
            LegacyReply { clients: [(new.client_name().unwrap(), late.clone())].into(), ..new.clone() };
        let client = |shared, leads| with_newest_client(&asked, Some(shared), leads).client;
        assert_eq!((client(&soon, true), client(&soon, false)), (Some(late), Some(soon.clone())));
        assert_eq!(client(&foreign, false), new.client, "another authority has signed it");
    }
}
