//! The certificate authorities, as their charms behave over the years. They know only what is in the databags.

use std::collections::BTreeMap;

use etcd_charm_ports::juju::Databag;
use etcd_charm_ports::times::DAY_S;
use etcd_charm_ports::tls::{self, Validity};
use serde_json::{Map, Value, json};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It renews its root one certificate's life before that ends, and changes no answer.
    SelfSigned,
    /// It renews its intermediate quietly at 90%, and denies certificates that would outlast it.
    VaultIntermediate,
    /// Before July 2025 it revoked everything when it did that.
    EarlierVault,
    /// Its root changes, quietly, only when the operator gives it another name.
    VaultRoot,
    /// A person answers each request after days, with certificates that may outlast their CA.
    Manual,
    /// A person with two CAs, who takes either.
    Alternating,
    /// It creates the keys, signs again only for new names, and never renews its CA.
    EasyRsa,
    Internal,
}

impl Kind {
    pub const ALL: [Kind; 8] = [
        Kind::SelfSigned,
        Kind::VaultIntermediate,
        Kind::EarlierVault,
        Kind::VaultRoot,
        Kind::Manual,
        Kind::Alternating,
        Kind::EasyRsa,
        Kind::Internal,
    ];

    fn lifetimes(self, stretch: u64) -> Lifetimes {
        let [leaf, ca, renewal] = match self {
            Kind::SelfSigned => [90, 365, 275].map(|days| days * stretch),
            Kind::VaultIntermediate | Kind::EarlierVault if stretch == 1 => [30, 365, 328],
            Kind::VaultRoot if stretch == 1 => [30, 3650, 1500],
            // With its own proportions a stretched intermediate would outlast the run.
            Kind::VaultIntermediate | Kind::EarlierVault => [90, 300, 210].map(|days| days * stretch),
            Kind::VaultRoot => [90 * stretch, 3650, 1500],
            Kind::Manual => [100, 300, 260].map(|days| days * stretch),
            Kind::Alternating => [100 * stretch, 5000, 2000],
            Kind::EasyRsa => [if stretch == 1 { 3650 } else { 825 }, 3650, 5000],
            Kind::Internal => [365, 3650, 2433],
        };
        Lifetimes { leaf_s: leaf * DAY_S, ca_s: ca * DAY_S, renewal_s: renewal * DAY_S }
    }

    fn is_vault(self) -> bool {
        matches!(self, Kind::VaultIntermediate | Kind::EarlierVault | Kind::VaultRoot)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetimes {
    pub leaf_s: u64,
    ca_s: u64,
    /// The age at which a CA is renewed.
    renewal_s: u64,
}

/// How an authority fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    Silence,
    Denial,
    /// It signs only for servers.
    NoClients,
}

#[derive(Debug)]
pub(super) struct Provider {
    pub kind: Kind,
    pub life: Lifetimes,
    /// Every CA that it has had.
    pub cas: Vec<tls::Authority>,
    pub ca_born_s: u64,
    /// How it fails, and until when.
    pub outage: Option<(Outage, u64)>,
    /// When each open request gets its answer.
    open: BTreeMap<String, u64>,
    /// Its answers, by their requests.
    answers: BTreeMap<String, Value>,
    pub application_bag: Databag,
    pub unit_bag: Databag,
    /// How many certificates it has signed.
    pub signed: u64,
    rng: fastrand::Rng,
}

fn validity(now_s: u64, life_s: u64) -> Validity {
    Validity { not_before_s: tls::seconds(now_s - 30), not_after_s: tls::seconds(now_s + life_s) }
}

fn parsed(bag: &Databag, key: &str) -> Value {
    bag.get(key).map(|text| serde_json::from_str(text).unwrap()).unwrap_or_default()
}

fn requests(bag: &Databag) -> Vec<String> {
    let all = parsed(bag, "certificate_signing_requests");
    let all = all.as_array().into_iter().flatten();
    all.map(|one| one["certificate_signing_request"].as_str().unwrap().to_owned()).collect()
}

/// Whether a unit's databag asks for more than its server's certificate, in either protocol.
pub(super) fn asks_for_clients(bag: &Databag) -> bool {
    requests(bag).len() > 1 || bag.contains_key("client_cert_requests") || bag.contains_key("cert_requests")
}

/// The same CA, signed by a root that is never published.
fn as_intermediate(ca: tls::Authority, name: &str, validity: Validity) -> tls::Authority {
    let mut params = rcgen::CertificateParams::default();
    let root = rcgen::Issuer::new(params.clone(), rcgen::KeyPair::generate().unwrap());
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.not_before = time::OffsetDateTime::from_unix_timestamp(validity.not_before_s).unwrap();
    params.not_after = time::OffsetDateTime::from_unix_timestamp(validity.not_after_s).unwrap();
    let key = rcgen::KeyPair::from_pem(&ca.key_pem).unwrap();
    tls::Authority { certificate_pem: params.signed_by(&key, &root).unwrap().pem(), ..ca }
}

impl Provider {
    pub fn new(kind: Kind, stretch: u64, now_s: u64, rng: fastrand::Rng) -> Provider {
        let mut provider = Provider {
            kind,
            life: kind.lifetimes(stretch),
            cas: Vec::new(),
            ca_born_s: now_s,
            outage: None,
            open: BTreeMap::new(),
            answers: BTreeMap::new(),
            application_bag: Databag::new(),
            unit_bag: Databag::new(),
            signed: 0,
            rng,
        };
        provider.create_ca(now_s);
        provider
    }

    fn create_ca(&mut self, now_s: u64) {
        let name = format!("ca {}", self.cas.len());
        let validity = validity(now_s, self.life.ca_s);
        let ca = tls::Authority::create(&name, validity).unwrap();
        let has_parent = matches!(self.kind, Kind::VaultIntermediate | Kind::EarlierVault);
        self.cas.push(if has_parent { as_intermediate(ca, &name, validity) } else { ca });
        self.ca_born_s = now_s;
    }

    /// The longest that an answer takes while the authority works.
    pub fn answer_s(&self) -> u64 {
        if matches!(self.kind, Kind::Manual | Kind::Alternating) { 3 * DAY_S } else { 0 }
    }

    pub fn renewal_s(&self) -> u64 {
        self.ca_born_s + self.life.renewal_s
    }

    /// When it next acts without a hook of a relation.
    pub fn wakes_s(&self, now_s: u64) -> u64 {
        let all = self.open.values().copied().chain(self.outage.map(|(_, until_s)| until_s));
        all.filter(|at_s| *at_s > now_s).fold(self.renewal_s(), u64::min)
    }

    /// Replaces the CA and marks every answer as revoked. The next hook signs the same requests again.
    pub fn revoke(&mut self, now_s: u64) {
        self.create_ca(now_s);
        self.answers.values_mut().for_each(|answer| answer["revoked"] = true.into());
        self.publish("certificates", self.answers.values().cloned().collect());
        self.answers.clear();
    }

    /// The library leaves out a key whose list is empty.
    fn publish(&mut self, key: &str, list: Vec<Value>) {
        if list.is_empty() {
            self.application_bag.remove(key);
        } else {
            self.application_bag.insert(key.to_owned(), json!(list).to_string());
        }
    }

    /// One hook, with these databags of etcd's units. Returns whether it has published anything.
    pub fn hook(&mut self, units: &[&Databag], now_s: u64) -> bool {
        let before = [self.application_bag.clone(), self.unit_bag.clone()];
        self.outage.take_if(|(_, until_s)| *until_s <= now_s);
        match self.kind {
            Kind::EarlierVault if now_s >= self.renewal_s() => self.revoke(now_s),
            _ if now_s >= self.renewal_s() => self.create_ca(now_s),
            _ => {}
        }
        match (self.kind, self.outage) {
            (Kind::Internal, _) | (Kind::EasyRsa, Some(_)) | (_, Some((Outage::Silence, _))) => {}
            (Kind::EasyRsa, None) => units.iter().for_each(|bag| self.create_pairs(bag, now_s)),
            _ => self.sign_requests(units.iter().flat_map(|bag| requests(bag)).collect(), now_s),
        }
        before.each_ref() != [&self.application_bag, &self.unit_bag]
    }

    fn sign_requests(&mut self, mut requests: Vec<String>, now_s: u64) {
        self.answers.retain(|request, _| requests.contains(request));
        self.open.retain(|request, _| requests.contains(request));
        requests.retain(|request| !self.answers.contains_key(request));
        let outage = self.outage.map(|(how, _)| how);
        let outlasts_ca = now_s + self.life.leaf_s > self.ca_born_s + self.life.ca_s;
        let mut errors = Vec::new();
        for request in requests {
            let asked = tls::asked(&request).unwrap();
            let takes_s = self.rng.u64(0..=self.answer_s());
            let due_s = *self.open.entry(request.clone()).or_insert(now_s + takes_s);
            if outage == Some(Outage::Denial) || (self.kind.is_vault() && outlasts_ca) {
                errors
                    .push(json!({"csr": request, "error": {"code": 999, "name": "OTHER", "message": "no"}}));
            } else if due_s <= now_s && (outage.is_none() || !asked.sans.is_empty()) {
                let [leaf, ca] = self.sign(&request, &asked.common_name, &asked.sans, now_s);
                let answer = json!({
                    "certificate_signing_request": request, "certificate": leaf, "ca": ca, "chain": [leaf, ca],
                });
                self.answers.insert(request, answer);
            }
        }
        self.publish("certificates", self.answers.values().cloned().collect());
        self.publish("request_errors", errors);
    }

    /// Returns the certificate and its CA.
    fn sign(&mut self, request: &str, name: &str, sans: &[String], now_s: u64) -> [String; 2] {
        let takes_earlier = self.kind == Kind::Alternating && self.cas.len() > 1 && self.rng.bool();
        let ca = &self.cas[self.cas.len() - 1 - usize::from(takes_earlier)];
        self.signed += 1;
        let leaf = ca.sign(request, name, sans, validity(now_s, self.life.leaf_s), None).unwrap();
        [leaf.trim().to_owned(), ca.certificate_pem.trim().to_owned()]
    }

    /// easyrsa's pair for these names, which it creates only once.
    fn pair(&mut self, tag: &str, name: &str, sans: &Value, now_s: u64) -> Value {
        let id = format!("{tag} {name} {sans}");
        if !self.answers.contains_key(&id) {
            let sans: Vec<String> = serde_json::from_value(sans.clone()).unwrap();
            let made = tls::Request::new(name, &sans).unwrap();
            let [leaf, _] = self.sign(&made.csr_pem, name, &sans, now_s);
            self.answers.insert(id.clone(), json!({"cert": leaf, "key": made.key_pem}));
        }
        self.answers[&id].clone()
    }

    fn create_pairs(&mut self, bag: &Databag, now_s: u64) {
        let Some(tag) = bag.get("unit_name") else { return };
        self.unit_bag.insert("ca".to_owned(), self.cas[0].certificate_pem.clone());
        let shared = self.pair("", "client", &json!([]), now_s);
        let server = self.pair(tag, &bag["common_name"], &parsed(bag, "sans"), now_s);
        for part in ["cert", "key"] {
            self.unit_bag.insert(format!("client.{part}"), shared[part].as_str().unwrap().to_owned());
            self.unit_bag.insert(format!("{tag}.server.{part}"), server[part].as_str().unwrap().to_owned());
        }
        for [asked, answered] in
            [["cert_requests", "processed_requests"], ["client_cert_requests", "processed_client_requests"]]
        {
            let key = format!("{tag}.{answered}");
            let mut pairs: Map<_, _> = parsed(&self.unit_bag, &key).as_object().cloned().unwrap_or_default();
            for (name, details) in parsed(bag, asked).as_object().into_iter().flatten() {
                pairs.insert(name.clone(), self.pair(tag, name, &details["sans"], now_s));
                self.unit_bag.insert(key.clone(), json!(pairs).to_string());
            }
        }
    }
}
