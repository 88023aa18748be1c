//! Endpoint `certificates`, interface `tls-certificates`, the legacy protocol: the authority creates the key.
//!
//! A request is a pure function of this unit's own addresses, so adding or removing another unit never causes
//! a new certificate here.
//!
//! Nothing new is requested while options or addresses are unreadable, so a mistake never removes a name from
//! a certificate.

use std::collections::{BTreeMap, BTreeSet};

use super::Changes;
use super::databag::ended;
use super::description::{Description, Part, Role};
use crate::juju::{Databag, UnitName};
use crate::tls::shows_only;

pub(super) const ENDPOINT: Description = Description {
    name: "certificates",
    role: Role::Requires,
    reads: &[Part::TheirUnits, Part::TheirApplication],
    credentials: None,
};

/// In the requirer's databag: further client certificates, as JSON `{"<common name>": {"sans": []}}`.
const CLIENT_REQUESTS: &str = "client_cert_requests";

/// What this unit requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Stable for the unit's lifetime; addresses belong in `sans` only.
    pub common_name: String,
    /// Names and addresses the certificate must be valid for.
    pub sans: BTreeSet<String>,
    /// `etcd_0`: the authority's name for this unit's answer.
    pub tag: String,
}

impl Request {
    /// `addresses`: every address from which this unit serves or connects; `names`: its host name and the
    /// operator's additions. Loopback is for the charm itself.
    pub fn new(unit: &UnitName, addresses: &BTreeSet<String>, names: &[String]) -> Request {
        let own = ["127.0.0.1", "localhost"].map(str::to_owned);
        Request {
            common_name: unit.to_string().replace('/', "-"),
            sans: addresses.iter().chain(names).cloned().chain(own).filter(|san| !san.is_empty()).collect(),
            tag: unit.tag(),
        }
    }

    /// To this unit's databag. A list of strings can always be written as JSON.
    pub fn write(&self) -> Changes {
        let sans = serde_json::Value::from(self.sans.iter().cloned().collect::<Vec<_>>());
        Changes::from([
            ("unit_name".to_owned(), Some(self.tag.clone())),
            ("common_name".to_owned(), Some(self.common_name.clone())),
            ("certificate_name".to_owned(), Some(self.tag.clone())),
            ("sans".to_owned(), Some(sans.to_string())),
        ])
    }
}

/// The new content of this unit's databag for client certificates with these common names, as key and value.
pub fn ask_for_clients(names: &BTreeSet<String>) -> (String, Option<String>) {
    let all: serde_json::Map<String, serde_json::Value> =
        names.iter().map(|name| (name.clone(), serde_json::json!({"sans": []}))).collect();
    let text = (!all.is_empty()).then(|| serde_json::Value::from(all).to_string());
    (CLIENT_REQUESTS.to_owned(), text)
}

/// The common names currently in this unit's databag: nobody else writes there.
pub fn clients_asked_for(bag: &Databag) -> BTreeSet<String> {
    let text = bag.get(CLIENT_REQUESTS).map(String::as_str).unwrap_or_default();
    let all: serde_json::Map<String, serde_json::Value> = serde_json::from_str(text).unwrap_or_default();
    all.into_iter().map(|(name, _)| name).collect()
}

/// A certificate and its key, PEM.
#[derive(Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Pair {
    /// Leaf first, followed by its chain; the authority's name for it is `cert`.
    #[serde(alias = "cert")]
    pub certificate: String,
    /// Private key.
    pub key: String,
}

shows_only!(Pair, certificate);

/// What the authority has answered so far; the parts may arrive separately.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LegacyReply {
    /// PEM.
    pub ca: Option<String>,
    /// For etcd itself.
    pub server: Option<Pair>,
    /// For consumers and this charm; the same for all units.
    pub client: Option<Pair>,
    /// The client pairs that this unit has requested, by common name. An answer that cannot be parsed counts
    /// as missing: those clients keep what they have.
    pub clients: BTreeMap<String, Pair>,
}

impl LegacyReply {
    /// The answer of each of the authority's units, and finally of all combined. A former leader may have
    /// left an older answer, and a unit may have only a part.
    pub fn read_all(unit: &UnitName, bags: &[Databag]) -> Vec<LegacyReply> {
        let each = bags.iter().map(|bag| LegacyReply::read(unit, [bag]));
        each.chain([LegacyReply::read(unit, bags)]).collect()
    }

    /// Whether the server pair and the client pair are both there.
    pub fn is_complete(&self) -> bool {
        self.server.is_some() && self.client.is_some()
    }

    /// From these databags, as if they were one.
    fn read<'a>(unit: &UnitName, bags: impl IntoIterator<Item = &'a Databag>) -> LegacyReply {
        let known = bags.into_iter().flatten().filter(|(_, value)| !value.is_empty());
        let all: BTreeMap<&str, &str> = known.map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let chain = all.get("chain").copied();
        let pair = |certificate: &str, key: &str| {
            let (certificate, key) = (all.get(certificate)?, all.get(key)?);
            Some(Pair { certificate: with_chain(certificate, chain), key: ended(key) })
        };
        let tag = unit.tag();
        let processed = all.get(format!("{tag}.processed_client_requests").as_str()).copied();
        let processed: BTreeMap<String, serde_json::Value> =
            processed.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let for_client = |(name, made): (String, serde_json::Value)| {
            let Pair { certificate, key } = serde_json::from_value(made).ok()?;
            Some((name, Pair { certificate: with_chain(&certificate, chain), key: ended(&key) }))
        };
        LegacyReply {
            clients: processed.into_iter().filter_map(for_client).collect(),
            ca: all.get("ca").map(|ca| ended(ca)),
            server: pair(&format!("{tag}.server.cert"), &format!("{tag}.server.key")),
            client: pair("client.cert", "client.key"),
        }
    }
}

fn with_chain(certificate: &str, chain: Option<&str>) -> String {
    match chain {
        Some(chain) if !certificate.contains(chain.trim()) => ended(certificate) + &ended(chain),
        _ => ended(certificate),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit() -> UnitName {
        "etcd/10".parse().unwrap()
    }

    #[test]
    fn the_request_depends_on_this_unit_alone() {
        let addresses = BTreeSet::from(["10.0.0.7".to_owned(), "192.168.1.7".to_owned()]);
        let request = Request::new(&unit(), &addresses, &["machine-7".to_owned()]);
        let bag = request.write();
        assert_eq!(bag["common_name"].as_deref(), Some("etcd-10"));
        assert_eq!(bag["certificate_name"].as_deref(), Some("etcd_10"));
        assert_eq!(
            bag["sans"].as_deref(),
            Some(r#"["10.0.0.7","127.0.0.1","192.168.1.7","localhost","machine-7"]"#)
        );
    }

    #[test]
    fn only_answers_for_this_very_unit_count() {
        let bag = Databag::from([
            ("etcd_1.server.cert".to_owned(), "other".to_owned()),
            ("etcd_1.server.key".to_owned(), "other".to_owned()),
            ("ca".to_owned(), "CA".to_owned()),
        ]);
        let answer = LegacyReply::read(&unit(), [&bag]);
        assert_eq!(answer, LegacyReply { ca: Some("CA\n".into()), ..LegacyReply::default() });
    }

    #[test]
    fn further_client_certificates_are_found_by_common_name() {
        let names = BTreeSet::from(["app-db-7".to_owned()]);
        let (key, value) = ask_for_clients(&names);
        let bag = Databag::from([(key, value.unwrap())]);
        assert_eq!(bag["client_cert_requests"], r#"{"app-db-7":{"sans":[]}}"#);
        assert_eq!(clients_asked_for(&bag), names);
        assert_eq!(ask_for_clients(&BTreeSet::new()).1, None);
        assert_eq!(clients_asked_for(&Databag::new()), BTreeSet::new());
        let answered = |text: &str| {
            let key = "etcd_10.processed_client_requests".to_owned();
            LegacyReply::read(&unit(), [&Databag::from([(key, text.to_owned())])]).clients
        };
        let pair = Pair { certificate: "C\n".to_owned(), key: "K\n".to_owned() };
        let all = answered(r#"{"app-db-7": {"cert": "C", "key": "K", "more": 1}, "other": 1}"#);
        assert_eq!(all, BTreeMap::from([("app-db-7".to_owned(), pair)]));
        assert!(answered("nonsense").is_empty() && answered(r#"{"app-db-7": {"cert": "C"}}"#).is_empty());
    }

    fn answer_of_both(server: &Pair) -> LegacyReply {
        LegacyReply { ca: Some("CA\n".to_owned()), server: Some(server.clone()), ..LegacyReply::default() }
    }

    #[test]
    fn different_units_of_the_authority_may_send_different_parts() {
        let first =
            Databag::from([("ca".to_owned(), "CA".to_owned()), ("chain".to_owned(), "MID".to_owned())]);
        let second = Databag::from([
            ("etcd_10.server.cert".to_owned(), "CERT".to_owned()),
            ("etcd_10.server.key".to_owned(), "KEY".to_owned()),
            ("client.cert".to_owned(), "C".to_owned()),
        ]);
        let answer = LegacyReply::read(&unit(), [&first, &second]);
        let server = answer.server.unwrap();
        assert_eq!((server.certificate.as_str(), server.key.as_str()), ("CERT\nMID\n", "KEY\n"));
        assert_eq!(answer.client, None, "a certificate without its key is no answer");
        let all = LegacyReply::read_all(&unit(), &[first, second]);
        assert_eq!((all.len(), all[0].server.as_ref(), &all[2]), (3, None, &answer_of_both(&server)));
    }
}
