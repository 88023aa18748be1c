//! Endpoint `certificates`, interface `tls-certificates`, the legacy protocol: the authority creates the key.
//!
//! A request is a pure function of this unit's own addresses, so adding or removing another unit never causes
//! a new certificate here.
//!
//! Nothing new is requested while options or addresses are unreadable, so a mistake never removes a name from
//! a certificate.

use std::collections::{BTreeMap, BTreeSet};

use etcd_charm_ports::juju::{Databag, UnitName};
use etcd_charm_ports::tls::{self, Bundle, Certificate, shows_only};

use super::Changes;
use super::databag::ended;
use super::description::{Description, Part, Role};

pub(super) const ENDPOINT: Description = Description {
    name: "certificates",
    role: Role::Requires,
    reads: &[Part::TheirUnits, Part::TheirApplication],
    credentials: None,
};

/// In the requirer's databag: further client certificates, as JSON `{"<common name>": {"sans": []}}`.
const CLIENT_REQUESTS: &str = "client_cert_requests";
/// The same for further server certificates.
const SERVER_REQUESTS: &str = "cert_requests";

/// When this unit last changed the names of its request (Unix time, in seconds). The authority ignores this key.
pub const NAMES_CHANGED: &str = "sans_changed_at";

/// The name that makes an authority sign again. No host can have a name in this domain (RFC 2606).
fn renewal_name(asked_s: u64) -> String {
    format!("renewal-{asked_s}.invalid")
}

/// The time in such a name, if this JSON list has one.
fn renewal_in(sans: &serde_json::Value) -> Option<u64> {
    let time_s = |name: &serde_json::Value| {
        name.as_str()?.strip_prefix("renewal-")?.strip_suffix(".invalid")?.parse().ok()
    };
    sans.as_array()?.iter().filter_map(time_s).max()
}

fn json(bag: &Databag, key: &str) -> serde_json::Value {
    bag.get(key).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// When this unit last requested the renewal of its server pair (Unix time, in seconds), by its databag.
pub fn server_renewal_s(bag: &Databag) -> Option<u64> {
    renewal_in(&json(bag, "sans"))
}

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

    /// To this unit's databag, with the time at which a renewal was requested. The names are sorted: the
    /// authority takes any other list for a new request in each of its hooks.
    pub fn write(&self, renewal_s: Option<u64>) -> Changes {
        let sans: BTreeSet<String> = self.sans.iter().cloned().chain(renewal_s.map(renewal_name)).collect();
        let sans = serde_json::Value::from_iter(sans);
        Changes::from([
            ("unit_name".to_owned(), Some(self.tag.clone())),
            ("common_name".to_owned(), Some(self.common_name.clone())),
            ("certificate_name".to_owned(), Some(self.tag.clone())),
            ("sans".to_owned(), Some(sans.to_string())),
        ])
    }
}

/// Requests for client pairs by common name, each with the time at which its renewal was requested.
pub type ClientRequests = BTreeMap<String, Option<u64>>;

/// The new content of this unit's databag for these requests. A renewal is requested as a server certificate,
/// and as nothing else: the authority remembers requests by common name alone.
pub fn ask_for_clients(requests: &ClientRequests) -> Changes {
    let write = |key: &str, renews: bool| {
        let one = |(name, renewal_s): (&String, &Option<u64>)| {
            (name.clone(), serde_json::json!({"sans": renewal_s.map(renewal_name).as_slice()}))
        };
        let all: serde_json::Map<_, _> =
            requests.iter().filter(|(_, renewal_s)| renewal_s.is_some() == renews).map(one).collect();
        (key.to_owned(), (!all.is_empty()).then(|| serde_json::Value::from(all).to_string()))
    };
    [write(CLIENT_REQUESTS, false), write(SERVER_REQUESTS, true)].into()
}

/// The requests currently in this unit's databag: nobody else writes there.
pub fn clients_asked_for(bag: &Databag) -> ClientRequests {
    let both = [CLIENT_REQUESTS, SERVER_REQUESTS].map(|key| json(bag, key));
    let all = both.iter().filter_map(serde_json::Value::as_object).flatten();
    all.map(|(name, asked)| (name.clone(), asked.get("sans").and_then(renewal_in))).collect()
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
        let processed = |key: &str| -> BTreeMap<String, serde_json::Value> {
            let text = all.get(format!("{tag}.{key}").as_str());
            text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
        };
        let for_client = |(name, made): (String, serde_json::Value)| {
            let Pair { certificate, key } = serde_json::from_value(made).ok()?;
            Some((name, Pair { certificate: with_chain(&certificate, chain), key: ended(&key) }))
        };
        let mut reply = LegacyReply {
            clients: BTreeMap::new(),
            ca: all.get("ca").map(|ca| ended(ca)),
            server: pair(&format!("{tag}.server.cert"), &format!("{tag}.server.key")),
            client: pair("client.cert", "client.key"),
        };
        let both = ["processed_client_requests", "processed_requests"].map(processed);
        reply.add_clients(both.into_iter().flatten().filter_map(for_client));
        reply
    }

    /// Adds client pairs by common name. Answers are never withdrawn, so a name may have several.
    pub fn add_clients(&mut self, more: impl IntoIterator<Item = (String, Pair)>) {
        for (name, pair) in more {
            if self.clients.get(&name).is_none_or(|known| self.outlasts(&pair, known)) {
                self.clients.insert(name, pair);
            }
        }
    }

    /// The common name of the shared client pair.
    pub fn client_name(&self) -> Option<String> {
        Certificate::leaf(&self.client.as_ref()?.certificate)?.common_name
    }

    /// Takes this pair as the shared one if it lasts longer.
    pub fn prefer_client(&mut self, other: Option<&Pair>) {
        if self.client.as_ref().zip(other).is_some_and(|(known, other)| self.outlasts(other, known)) {
            self.client = other.cloned();
        }
    }

    /// Whether `one` comes from this answer's CA, and `other` ends earlier or does not.
    fn outlasts(&self, one: &Pair, other: &Pair) -> bool {
        let ends_s = |pair: &Pair| {
            let issuers = tls::issuers(&pair.certificate, &Bundle::parse(self.ca.as_ref()?).ok()?);
            issuers.certificates().first()?;
            Some(Certificate::leaf(&pair.certificate)?.not_after_s)
        };
        one != other && ends_s(one) > ends_s(other)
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
        let bag = request.write(None);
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
        let names = ClientRequests::from([("app-db-7".to_owned(), None), ("client".to_owned(), Some(7))]);
        let bag: Databag =
            ask_for_clients(&names).into_iter().map(|(key, text)| (key, text.unwrap())).collect();
        assert_eq!(bag["cert_requests"], r#"{"client":{"sans":["renewal-7.invalid"]}}"#);
        assert_eq!(bag["client_cert_requests"], r#"{"app-db-7":{"sans":[]}}"#);
        assert_eq!(clients_asked_for(&bag), names);
        assert!(ask_for_clients(&ClientRequests::new()).values().all(Option::is_none));
        assert_eq!(clients_asked_for(&Databag::new()), ClientRequests::new());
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
