//! Certificates in the databags of the peer relation. With every authority the client pairs are in the
//! application's databag: the shared one, and one for each related application.
//!
//! With the internal CA (`certificate_authority=internal`) everything else that a unit needs
//! is there too, whoever is leader: the authority's certificate and one for each unit. Only on Juju 2.9 is
//! the authority's key there as well; later versions keep it in a secret of the application.

use std::collections::BTreeMap;

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::tls::{self, Bundle, Certificate, shows_only};
use serde::{Deserialize, Serialize};

use super::Changes;
use super::access::AccessList;
use super::certificates::Pair;
use super::retired::RetiredKeys;

/// Key of the authority's private key in the application's databag (Juju 2.9).
pub const KEY: &str = "authority-key";
/// Key of a unit's request in its own databag.
pub const REQUEST: &str = "certificate-request";
const CERTIFICATE: &str = "authority-certificate";
const CLIENT_CERTIFICATE: &str = "client-certificate";
const CLIENT_KEY: &str = "client-key";
const ISSUED: &str = "certificate-";
const CONSUMER: &str = "consumer-";
/// Common name of the shared client certificate.
pub const SHARED_NAME: &str = "client";

/// Whose client pair it is.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    /// The pair shared by all units, and by every client without one of its own.
    Shared,
    /// A related application's, by the relation's tag (`db-7`).
    Relation(String),
}

/// This unit's own key and its request, in one file, so that the two always match.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnRequest {
    /// PKCS#8 PEM; it never leaves the machine.
    pub key: String,
    /// PKCS#10 PEM.
    pub request: String,
    /// What this unit signed for itself: it may be the leader, whose own write to the application's databag
    /// triggers no hook.
    pub certificate: Option<String>,
    /// When the request was created (Unix time, in seconds); 0 in a file that does not say.
    #[serde(default)]
    pub made_s: u64,
    /// The tag of the relation whose authority had answered the request that this one replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renews_on: Option<String>,
    /// For the shared client certificate, on a unit that has requested one from the related authority.
    #[serde(default)]
    pub client: Option<ClientRequest>,
    /// The same for related applications, by the relation's tag (`db-7`).
    #[serde(default)]
    pub consumers: BTreeMap<String, ClientRequest>,
    /// The server keys that were given up for this request or an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired: Option<RetiredKeys>,
}

/// A key and request for a client certificate.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRequest {
    /// PKCS#8 PEM; the leader shares it with its certificate.
    pub key: String,
    /// PKCS#10 PEM.
    pub request: String,
    /// When it was created (Unix time, in seconds).
    pub made_s: u64,
}

shows_only!(ClientRequest, request);

shows_only!(OwnRequest, request);

impl OwnRequest {
    /// This unit's request for a client certificate.
    pub fn client(&self, whose: &Client) -> Option<&ClientRequest> {
        match whose {
            Client::Shared => self.client.as_ref(),
            Client::Relation(tag) => self.consumers.get(tag),
        }
    }

    /// Replaces an earlier request with a new one.
    pub fn set_client(&mut self, whose: &Client, request: ClientRequest) {
        match whose {
            Client::Shared => self.client = Some(request),
            Client::Relation(tag) => drop(self.consumers.insert(tag.clone(), request)),
        }
    }
}

/// An authority that this unit has created and that Juju has not stored yet. It is written to disk before
/// anything is signed with it, so that a leader that dies continues with the same one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// PEM.
    pub certificate: String,
    /// PKCS#8 PEM.
    pub key: String,
    /// The client pair it signed.
    pub client: Pair,
}

shows_only!(Draft, certificate);

#[cfg(any(test, feature = "testing"))]
impl Draft {
    /// The authority, for signing with it.
    pub fn authority(&self) -> etcd_charm_ports::tls::Authority {
        etcd_charm_ports::tls::Authority {
            certificate_pem: self.certificate.clone(),
            key_pem: self.key.clone(),
        }
    }
}

/// The application's databag.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerCaRecord {
    /// Certificate of the internal CA, PEM; `None` if there is none.
    pub certificate: Option<String>,
    /// The `rotate-ca` action has asked for this CA to be replaced. The request is stored in the access list.
    pub is_retired: bool,
    /// The client pair that all units share.
    pub client: Option<Pair>,
    /// The client pairs of related applications by the relation's tag (`db-7`).
    pub consumers: BTreeMap<String, Pair>,
    /// Signed certificates by the unit's tag (`etcd_0`), PEM.
    pub issued: BTreeMap<String, String>,
}

impl ServerCaRecord {
    /// From the application's databag.
    pub fn read(bag: &Databag) -> ServerCaRecord {
        let text = |key: &str| bag.get(key).filter(|value| !value.is_empty()).cloned();
        let named =
            |prefix| bag.iter().filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value)));
        // Anything unreadable is signed again.
        let pair = |(tag, text): (&str, &String)| Some((tag.to_owned(), serde_json::from_str(text).ok()?));
        ServerCaRecord {
            certificate: text(CERTIFICATE),
            is_retired: text(CERTIFICATE)
                .is_some_and(|ca| AccessList::read(bag).retired.internal_ca == Some(ca)),
            client: text(CLIENT_CERTIFICATE)
                .zip(text(CLIENT_KEY))
                .map(|(certificate, key)| Pair { certificate, key }),
            consumers: named(CONSUMER).filter_map(pair).collect(),
            issued: named(ISSUED).map(|(tag, value)| (tag.to_owned(), value.clone())).collect(),
        }
    }

    /// To the application's databag. `bag` is its current content, from which certificates for others may be
    /// removed. A pair of strings can always be written as JSON.
    pub fn write(&self, bag: &Databag) -> Changes {
        let client = |part: fn(&Pair) -> &String| self.client.as_ref().map(|pair| part(pair).clone());
        let is_for_others = |key: &&String| key.starts_with(ISSUED) || key.starts_with(CONSUMER);
        let known = bag.keys().filter(is_for_others).map(|key| (key.clone(), None));
        let issued = self.issued.iter().map(|(tag, pem)| (format!("{ISSUED}{tag}"), Some(pem.clone())));
        let consumers = self
            .consumers
            .iter()
            .map(|(tag, pair)| (format!("{CONSUMER}{tag}"), Some(serde_json::json!(pair).to_string())));
        let own = [
            (CERTIFICATE.to_owned(), self.certificate.clone()),
            (CLIENT_CERTIFICATE.to_owned(), client(|pair| &pair.certificate)),
            (CLIENT_KEY.to_owned(), client(|pair| &pair.key)),
        ];
        known.chain(issued).chain(consumers).chain(own).collect()
    }

    /// A client pair.
    pub fn client(&self, whose: &Client) -> Option<&Pair> {
        match whose {
            Client::Shared => self.client.as_ref(),
            Client::Relation(tag) => self.consumers.get(tag),
        }
    }

    /// The record without the internal CA, which nobody trusts any more.
    #[must_use]
    pub fn without_authority(&self) -> ServerCaRecord {
        let of_another = |pair: &Pair| !self.is_issuer_of(&pair.certificate);
        let consumers = self.consumers.iter().filter(|(_, pair)| of_another(pair));
        ServerCaRecord {
            certificate: None,
            is_retired: false,
            client: self.client.clone().filter(of_another),
            consumers: consumers.map(|(tag, pair)| (tag.clone(), pair.clone())).collect(),
            issued: BTreeMap::new(),
        }
    }

    /// The certificate of the unit `tag` for the public key in `request`, if this authority has signed one.
    pub fn certificate_for(&self, tag: &str, request: &str) -> Option<&String> {
        self.issued.get(tag).filter(|certificate| self.has_signed(certificate, request))
    }

    /// Whether this authority signed `certificate`.
    pub fn is_issuer_of(&self, certificate: &str) -> bool {
        let own = self.certificate.as_ref().and_then(|pem| Bundle::parse(pem).ok()).unwrap_or_default();
        !tls::issuers(certificate, &own).certificates().is_empty()
    }

    /// Whether this authority signed `certificate` for the public key in `request`.
    pub fn has_signed(&self, certificate: &str, request: &str) -> bool {
        let Some(leaf) = Certificate::leaf(certificate) else { return false };
        self.is_issuer_of(certificate)
            && tls::asked(request).is_some_and(|asked| asked.public_key == leaf.public_key)
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::tls::Authority;
    use etcd_charm_ports::tls::{Request, Validity};

    use super::*;

    const DAY: i64 = 86_400;
    const VALIDITY: Validity = Validity { not_before_s: 2_000_000_000, not_after_s: 2_000_000_000 + 9 * DAY };
    const NOW_S: u64 = 2_000_000_100;

    fn draft() -> Draft {
        let made = Authority::create("etcd", VALIDITY).unwrap();
        let client = Request::new("client", &[]).unwrap();
        let certificate = made.sign_client(&client.csr_pem, "client", VALIDITY).unwrap();
        let client = Pair { certificate, key: client.key_pem };
        Draft { certificate: made.certificate_pem, key: made.key_pem, client }
    }

    #[test]
    fn the_record_can_be_read_back_and_drops_missing_units() {
        let record = ServerCaRecord {
            issued: BTreeMap::from([("etcd_0".to_owned(), "PEM".to_owned())]),
            consumers: BTreeMap::from([("db-7".to_owned(), draft().client)]),
            ..ServerCaRecord::default().with(Some(&draft()), NOW_S)
        };
        let bag: Databag =
            record.write(&Databag::new()).into_iter().filter_map(|(k, v)| Some((k, v?))).collect();
        assert_eq!(ServerCaRecord::read(&bag), record);
        let without = ServerCaRecord { issued: BTreeMap::new(), consumers: BTreeMap::new(), ..record };
        assert_eq!(without.write(&bag)["certificate-etcd_0"], None);
        assert_eq!(without.write(&bag)["consumer-db-7"], None);
    }

    #[test]
    fn forgetting_an_authority_keeps_certificates_of_another() {
        let (own, other) = (draft(), draft());
        let record = ServerCaRecord {
            issued: BTreeMap::from([("etcd_0".to_owned(), "PEM".to_owned())]),
            consumers: BTreeMap::from([
                ("db-7".to_owned(), own.client.clone()),
                ("db-8".to_owned(), other.client.clone()),
            ]),
            ..ServerCaRecord::default().with(Some(&own), NOW_S)
        };
        let rest = ServerCaRecord {
            consumers: BTreeMap::from([("db-8".to_owned(), other.client.clone())]),
            ..ServerCaRecord::default()
        };
        assert_eq!(record.without_authority(), rest);
        let of_other = ServerCaRecord { client: Some(other.client), ..record };
        assert!(of_other.without_authority().client.is_some());
    }

    #[test]
    fn a_certificate_counts_only_with_the_requested_key() {
        let authority = draft().authority();
        let asked = Request::new("etcd-0", &[]).unwrap();
        let signed = authority.sign_member(&asked.csr_pem, "etcd-0", &[], VALIDITY).unwrap();
        let record = ServerCaRecord {
            certificate: Some(authority.certificate_pem),
            issued: BTreeMap::from([("etcd_0".to_owned(), signed.clone())]),
            ..ServerCaRecord::default()
        };
        assert_eq!(record.certificate_for("etcd_0", &asked.csr_pem), Some(&signed));
        let renewed = Request::new("etcd-0", &[]).unwrap();
        assert_eq!(record.certificate_for("etcd_0", &renewed.csr_pem), None);
        assert_eq!(record.certificate_for("etcd_1", &asked.csr_pem), None);
        let of_another = ServerCaRecord { certificate: Some(draft().certificate), ..record };
        assert_eq!(of_another.certificate_for("etcd_0", &asked.csr_pem), None);
    }
}
