//! The internal CA. Every unit creates its key and a request; the leader creates
//! the authority and signs. The leader signs its own request immediately, since no hook would notify it of
//! its own answer. Other units do the same while a unit is leaving, since that may be the leader.
//!
//! A leaving leader no longer signs anything, but every unit can read the authority's key. The authority is
//! forgotten, together with that key, once no unit trusts or needs it; certificates from another one stay.

use std::collections::BTreeMap;
use std::net::IpAddr;

use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::tls::{self, KeyKind};

use super::own_request;
use crate::reason::AccessTrouble;
use crate::relations::authority::{KEY, OwnRequest, ServerCaRecord};
use crate::relations::certificates::Pair;
use crate::step::{Step, StepKind};
use crate::world::renewal::PairState;
use crate::world::{World, clock};

/// After a boot some machines need a while to set their clock; at most this many seconds.
const CLOCK_IS_SET_BY_S: u64 = 600;

/// What the leader has to sign, and the resulting record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issue {
    /// The new content of the application's databag, without what is still to be signed.
    pub record: ServerCaRecord,
    /// Requests (PEM) to sign, by the unit's tag.
    pub units: BTreeMap<String, String>,
    /// A new client pair is needed.
    pub client: bool,
    /// Client pairs to create for related applications: common names by the relation's tag.
    pub consumers: BTreeMap<String, String>,
    /// The authority's key still has to be stored in Juju.
    pub keep: bool,
}

impl Issue {
    /// Whether the authority's key has to be fetched for this.
    pub fn needs_key(&self) -> bool {
        self.keep || self.client || !self.units.is_empty() || !self.consumers.is_empty()
    }
}

/// This unit's key and request, on the leader the authority, and the certificate if nobody else signs it.
pub(crate) fn prepare_and_sign(w: &World) -> Option<Step> {
    let leads = w.leads();
    let record = &w.peers.server_ca_record;
    if let Some(draft) = &w.host.tls.draft
        && !(w.server_ca.is_internal() && leads && record.is_replaced_by(draft, w.now_s))
        && w.peers.relation.is_some()
    {
        return Some(Step::ForgetDraft);
    }
    // Without the peer relation it is unknown whether an authority already exists.
    if !w.server_ca.is_internal() || w.peers.relation.is_none() || is_clock_behind(w) {
        return None;
    }
    let tag = &w.server_ca.request.as_ref()?.tag;
    let current = record.with(w.host.tls.draft.as_ref().filter(|_| leads), w.now_s);
    let certificate = |own: &OwnRequest| {
        let signed_here = own.certificate.as_ref().filter(|pem| current.has_signed(pem, &own.request));
        signed_here.or_else(|| current.certificate_for(tag, &own.request)).cloned()
    };
    if let Some(make) = own_request::make(w, KeyKind::Ecdsa, certificate) {
        return Some(make);
    }
    let certificate = w.host.tls.request.as_ref().and_then(certificate);
    if leads && current.wants_authority(w.now_s) {
        return Some(Step::MakeAuthority);
    }
    ((leads || may_have_no_signer(w)) && certificate.is_none()).then_some(Step::SignOwn)
}

/// A leader that is being removed leads until it is gone. While it waits for new members its hooks fail, and
/// what they sign is lost, so those members would wait for it in turn. Every unit can read the authority's
/// key.
fn may_have_no_signer(w: &World) -> bool {
    let is_leaving = !w.peers.leaving.is_empty() && w.peers.server_ca_record.certificate.is_some();
    is_leaving && w.attempts.failed(StepKind::SignOwn).is_none()
}

/// Certificates in use seem to be from the future, right after a boot or only on this unit. New ones would have expired
/// by the time the clock is right.
fn is_clock_behind(w: &World) -> bool {
    if clock::is_behind_others(w) {
        return true;
    }
    let Some(own) = w.host.tls.credentials.as_ref().filter(|_| w.machine_up_s < CLOCK_IS_SET_BY_S) else {
        return false;
    };
    let is_early = |pem: &String| PairState::of(pem, w.now_s) == PairState::Early;
    is_early(&own.server_certificate) || w.peers.server_ca_record.certificate.as_ref().is_some_and(is_early)
}

/// What the leader has to sign or record at the end of its run.
pub fn to_issue(w: &World) -> Option<Issue> {
    if !w.server_ca.is_internal() || !w.writes_for_application() || is_clock_behind(w) {
        return None;
    }
    let old = &w.peers.server_ca_record;
    let mut record = old.with(w.host.tls.draft.as_ref(), w.now_s);
    record.certificate.as_ref()?;
    let is_new = record.certificate != old.certificate;
    // If a leader's clock was wrong when it signed, its certificates are signed again.
    let is_signed = |tag: &str, request: &str| {
        record.certificate_for(tag, request).is_some_and(|pem| PairState::of(pem, w.now_s).is_valid())
    };
    let asked = w.peers.existing().filter_map(|(unit, peer)| Some((unit, peer.request.clone()?)));
    let units: BTreeMap<String, String> = asked
        .filter(|(_, request)| !w.peers.access.retired.includes_key_of(request))
        .filter(|(unit, request)| !is_signed(&unit.tag(), request) && names_only_itself(w, unit, request))
        .map(|(unit, request)| (unit.tag(), request))
        .collect();
    if let Some(all) = &w.peers.expected {
        record.issued.retain(|tag, _| all.iter().any(|unit| unit.tag() == *tag));
    }
    if w.sees_every_relation() {
        record.consumers.retain(|tag, _| w.may_have_client(tag));
    }
    let is_wanting = |pair: Option<&Pair>| {
        let is_fresh = |pem: &str| PairState::of(pem, w.now_s) == PairState::Good;
        !pair.is_some_and(|pair| is_fresh(&pair.certificate) && record.is_issuer_of(&pair.certificate))
    };
    let client = is_wanting(record.client.as_ref());
    let mut consumers = w.client_names();
    consumers.retain(|tag, _| is_wanting(record.consumers.get(tag)));
    let is_kept_in_the_open = w.juju.version.has_secrets() && w.peers.application.contains_key(KEY);
    Some(Issue { units, client, consumers, keep: is_new || is_kept_in_the_open, record })
}

/// Whether a request has the unit's own common name, no address of another unit, and two host names at most: the
/// machine's and its public address. Names that every unit has, or that this one has inherited, do not count. The leader
/// cannot know all addresses of a unit, or its host names.
fn names_only_itself(w: &World, unit: &UnitName, request: &str) -> bool {
    let Some(asked) = tls::asked(request) else { return false };
    let extra = w.options.as_ref().map(|options| &options.extra_sans[..]).unwrap_or_default();
    let own = w.peers.units.get(unit).and_then(|peer| peer.ingress.as_ref());
    let inherited = w.peers.units.get(unit).map(|peer| &peer.record.inherited_names);
    let is_inherited = |name: &String| !name.contains('*') && inherited.is_some_and(|all| all.contains(name));
    let is_common =
        |name: &String| name == "localhost" || extra.iter().any(|one| one.eq_ignore_ascii_case(name));
    let (addresses, hosts): (Vec<_>, Vec<_>) = asked
        .sans
        .iter()
        .filter(|name| !is_common(name) && !is_inherited(name) && Some(*name) != own)
        .partition(|name| name.parse::<IpAddr>().is_ok());
    let mut others =
        w.peers.existing().filter_map(|(_, peer)| peer.ingress.as_ref()).chain(&w.addresses.peer);
    asked.common_name == unit.to_string().replace('/', "-")
        && !others.any(|address| addresses.contains(&address))
        && (w.options.is_err() || (hosts.len() <= 2 && !hosts.iter().any(|name| name.contains('*'))))
}

/// Which unit waits in vain for its certificate.
pub(crate) fn unsigned_request(w: &World) -> Option<AccessTrouble> {
    let mut asked = w.peers.existing().filter_map(|(unit, peer)| Some((unit, peer.request.as_ref()?)));
    let (unit, _) = asked.find(|(unit, request)| {
        w.leads() && w.server_ca.is_internal() && !names_only_itself(w, unit, request)
    })?;
    Some(AccessTrouble::NotSigned { unit: unit.to_string() })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::tls::{Authority, Request, Validity};

    use super::*;
    use crate::options::CertificateAuthority;
    use crate::relations::authority::Draft;
    use crate::relations::certificates::Pair;
    use crate::rig::worlds::{credentials, first_hook, ready};
    use crate::world::{Leadership, Peer};

    const VALIDITY: Validity =
        Validity { not_before_s: 2_000_000_000 - 60, not_after_s: 2_000_000_000 + 86_400 };

    fn draft() -> Draft {
        let made = Authority::create("etcd", VALIDITY).unwrap();
        let asked = Request::new("client", &[]).unwrap();
        let certificate = made.sign_client(&asked.csr_pem, "client", VALIDITY).unwrap();
        let client = Pair { certificate, key: asked.key_pem };
        Draft { certificate: made.certificate_pem, key: made.key_pem, client }
    }

    fn internal(leadership: Leadership) -> World {
        let mut w = ready(0);
        w.leadership = leadership;
        w.host.tls.credentials = None;
        w.server_ca.kind = CertificateAuthority::Internal;
        w.server_ca.relation = None;
        w.server_ca.request = Some(crate::relations::certificates::Request::new(
            &w.unit,
            &w.addresses.all.clone(),
            &["machine".to_owned()],
        ));
        w
    }

    fn own(w: &World) -> OwnRequest {
        let wanted = w.server_ca.request.as_ref().unwrap();
        let sans: Vec<String> = wanted.sans.iter().cloned().collect();
        let made = Request::new(&wanted.common_name, &sans).unwrap();
        OwnRequest {
            renews_on: None,
            retired: None,
            key: made.key_pem,
            request: made.csr_pem,
            certificate: None,
            made_s: w.now_s,
            client: None,
            consumers: BTreeMap::new(),
        }
    }

    fn asking(name: &str, sans: &[&str]) -> String {
        Request::new(name, &sans.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap().csr_pem
    }

    #[test]
    fn the_leader_signs_no_name_of_another() {
        let mut w = internal(Leadership::Leader);
        w.peers.server_ca_record = w.peers.server_ca_record.with(Some(&draft()), w.now_s);
        w.juju.options.as_mut().unwrap().extra_sans = vec!["*.example.com".into()];
        w.peers.expected = None;
        let all: [(&str, &[&str], bool); 6] = [
            ("etcd-1", &["10.0.0.2", "192.0.2.7", "localhost", "machine", "*.example.com"], true),
            ("root", &["10.0.0.2"], false),
            ("etcd-1", &["10.0.0.1"], false),
            ("etcd-1", &["machine", "machine.maas"], true),
            ("etcd-1", &["machine", "machine.maas", "bank.example.org"], false),
            ("etcd-1", &["*.example.org"], false),
        ];
        for (name, sans, is_signed) in all {
            let peer = Peer { request: Some(asking(name, sans)), ..Peer::default() };
            w.peers.units.insert("etcd/1".parse().unwrap(), peer);
            assert_eq!(
                (to_issue(&w).unwrap().units.len() == 1, unsigned_request(&w).is_none()),
                (is_signed, is_signed)
            );
        }
    }

    #[test]
    fn the_leader_signs_the_names_that_a_unit_has_inherited() {
        let mut w = internal(Leadership::Leader);
        w.peers.server_ca_record = w.peers.server_ca_record.with(Some(&draft()), w.now_s);
        w.peers.expected = None;
        let names = ["10.0.0.1", "one.example", "two.example", "three.example"];
        let mut peer = Peer { request: Some(asking("etcd-1", &names)), ..Peer::default() };
        peer.record.inherited_names = names.map(str::to_owned).into();
        w.peers.units.insert("etcd/1".parse().unwrap(), peer);
        assert_eq!(to_issue(&w).unwrap().units.len(), 1);
    }

    #[test]
    fn followers_request_certificates_and_the_leader_signs_them() {
        let mut w = internal(Leadership::Follower);
        assert!(matches!(prepare_and_sign(&w), Some(Step::MakeRequest { .. })));
        w.host.tls.request = Some(own(&w));
        assert_eq!(prepare_and_sign(&w), None);
        w.leadership = Leadership::Leader;
        assert_eq!(prepare_and_sign(&w), Some(Step::MakeAuthority));
        w.host.tls.draft = Some(draft());
        assert_eq!(prepare_and_sign(&w), Some(Step::SignOwn));
        assert!(to_issue(&w).unwrap().keep, "Juju does not have the key yet");
        w.peers.server_ca_record = w.peers.server_ca_record.with(w.host.tls.draft.as_ref(), w.now_s);
        assert_eq!(prepare_and_sign(&w), Some(Step::ForgetDraft));
        assert!(!to_issue(&w).unwrap().keep);
    }

    #[test]
    fn a_unit_signs_for_itself_while_another_one_is_leaving() {
        let mut w = internal(Leadership::Follower);
        w.host.tls.request = Some(own(&w));
        w.peers.leaving.insert("etcd/1".parse().unwrap());
        assert_eq!(prepare_and_sign(&w), None, "only a leader creates the authority");
        w.peers.server_ca_record = w.peers.server_ca_record.with(Some(&draft()), w.now_s);
        assert_eq!(prepare_and_sign(&w), Some(Step::SignOwn));
        w.attempts.failed.insert(StepKind::SignOwn, "permission denied".into());
        assert_eq!(prepare_and_sign(&w), None, "it waits for the leader");
        w.attempts.failed.clear();
        w.peers.leaving.clear();
        assert_eq!(prepare_and_sign(&w), None, "the leader signs");
    }

    #[test]
    fn no_authority_is_created_while_the_record_is_unreadable() {
        let mut w = internal(Leadership::Leader);
        w.peers.relation = None;
        assert_eq!((prepare_and_sign(&w), to_issue(&w)), (None, None));
        let w = first_hook(0);
        assert_eq!(prepare_and_sign(&w), None, "the related authority makes the keys");
    }

    /// The leader's clock was ahead, and has been corrected since.
    #[test]
    fn the_leader_signs_again_what_is_not_valid_yet() {
        let (mut w, made) = (internal(Leadership::Leader), draft());
        let early =
            Validity { not_before_s: VALIDITY.not_after_s, not_after_s: VALIDITY.not_after_s + 86_400 };
        let request = asking("etcd-1", &["10.0.0.2"]);
        w.peers
            .units
            .insert("etcd/1".parse().unwrap(), Peer { request: Some(request.clone()), ..Peer::default() });
        w.juju.peers.expected.as_mut().unwrap().extend(w.juju.peers.units.keys().cloned());
        let signed = |validity| {
            let mut record = ServerCaRecord::default().with(Some(&made), w.now_s);
            let member = made.authority().sign_member(&request, "etcd-1", &[], validity).unwrap();
            record.issued.insert("etcd_1".to_owned(), member);
            let client = made.authority().sign_client(&request, "client", validity).unwrap();
            record.client = Some(Pair { certificate: client, key: made.client.key.clone() });
            record
        };
        let records = [signed(VALIDITY), signed(early)];
        let wanted = records.map(|record| {
            w.peers.server_ca_record = record;
            let issue = to_issue(&w).unwrap();
            (issue.units.len(), issue.client)
        });
        assert_eq!(wanted, [(0, false), (1, true)]);
    }

    /// Some machines boot with the time at which their system was built.
    #[test]
    fn nothing_is_replaced_because_a_clock_is_behind_after_a_boot() {
        let mut w = internal(Leadership::Leader);
        w.host.tls.credentials = Some(credentials());
        w.host.tls.request = Some(own(&w));
        w.peers.server_ca_record = w.peers.server_ca_record.with(Some(&draft()), w.now_s);
        w.now_s -= 30 * 86_400;
        assert_eq!(
            prepare_and_sign(&w),
            Some(Step::MakeAuthority),
            "the clock was ahead when it was created"
        );
        assert!(to_issue(&w).is_some());
        w.machine_up_s = 60;
        assert_eq!((prepare_and_sign(&w), to_issue(&w)), (None, None));
        w.host.tls.credentials = None;
        assert!(prepare_and_sign(&w).is_some(), "there is nothing to lose");
    }

    #[test]
    fn the_leader_signs_pending_requests_and_drops_missing_units() {
        let mut w = internal(Leadership::Leader);
        w.peers.server_ca_record = w.peers.server_ca_record.with(Some(&draft()), w.now_s);
        w.peers.server_ca_record.issued.insert("etcd_9".to_owned(), "of a unit that is gone".to_owned());
        let request = asking("etcd-1", &["10.0.0.2"]);
        w.peers
            .units
            .insert("etcd/1".parse().unwrap(), Peer { request: Some(request.clone()), ..Peer::default() });
        w.peers
            .units
            .insert("etcd/2".parse().unwrap(), Peer { request: Some("nonsense".into()), ..Peer::default() });
        assert!(to_issue(&w).unwrap().units.is_empty(), "Juju lists units that are gone");
        w.juju.peers.expected.as_mut().unwrap().extend(w.juju.peers.units.keys().cloned());
        let issue = to_issue(&w).unwrap();
        assert_eq!(issue.units, BTreeMap::from([("etcd_1".to_owned(), request)]));
        assert!(issue.record.issued.is_empty() && !issue.client);
        w.peers.expected = None;
        assert!(to_issue(&w).unwrap().record.issued.contains_key("etcd_9"), "Juju could not be asked");
    }
}
