//! Creates the internal CA, the member CA and the client CA, and signs with them.
//!
//! What the internal CA signs lasts a year. What the member CA and the client CA sign can be revoked, so all but a
//! person's certificates last as long as their CA: no renewal can be missed, and none restarts a client.

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::ROOT;
use etcd_charm_ports::tls::{self, Authority, Certificate, DAY_S, Request, Validity};

use crate::decide::trust::certificates::internal_authority::Issue;
use crate::relations::access::{CaGeneration, Holder, metrics_serial};
use crate::relations::authority::{Draft, SHARED_NAME};
use crate::relations::certificates::Pair;
use crate::relations::port_trust::{OF_CLIENTS, OF_MEMBERS};
use crate::world::{Identity, World};

/// The lifetime of a CA, in days. It is replaced after two thirds of that.
const CA_DAYS: i64 = 3650;
/// The lifetime of a certificate of the internal CA, in days. It is renewed after two thirds of that.
const LEAF_DAYS: i64 = 365;
/// For how many seconds the internal CA and its certificates are backdated, since machines' clocks differ.
const BEFORE_S: i64 = 3600;
/// For how many seconds the member CA and the client CA are backdated, so that no clock is too far behind for them.
const LONG_BEFORE_S: i64 = 30 * DAY_S;

fn validity(now_s: u64, before_s: i64, days: i64) -> Validity {
    let now_s = tls::seconds(now_s);
    Validity { not_before_s: now_s - before_s, not_after_s: now_s.saturating_add(days * DAY_S) }
}

/// The random part of a CA's name, which keeps two CAs in one trust store from being confused.
fn random() -> String {
    uuid::Uuid::new_v4().simple().to_string()
}

fn create(name: &str, validity: Validity) -> Result<Pair> {
    let made = Authority::create(name, validity).context("cannot create a certificate authority")?;
    Ok(Pair { certificate: made.certificate_pem, key: made.key_pem })
}

fn sign(ca: &Pair, name: &str, sans: &[String], validity: Validity, serial: Option<&str>) -> Result<Pair> {
    let (request, authority) = (Request::new(name, sans)?, Authority::from_pem(&ca.certificate, &ca.key)?);
    let signed = authority.sign(&request.csr_pem, name, sans, validity, serial);
    Ok(Pair { certificate: signed.with_context(|| format!("cannot sign for {name}"))?, key: request.key_pem })
}

/// A new internal CA, with its shared client pair.
pub fn server_ca(application: &str, now_s: u64) -> Result<Draft> {
    let name = format!("{application:.40} CA {:.8}", random());
    let ca = create(&name, validity(now_s, BEFORE_S, CA_DAYS))?;
    Ok(Draft { client: yearly_client(&ca, SHARED_NAME, now_s)?, certificate: ca.certificate, key: ca.key })
}

/// A client's pair from the internal CA, which lasts a year.
pub fn yearly_client(ca: &Pair, name: &str, now_s: u64) -> Result<Pair> {
    sign(ca, name, &[], validity(now_s, BEFORE_S, LEAF_DAYS), None)
}

/// A server certificate with the names that its unit requests: only the unit itself can write its request.
pub fn server(ca: &Pair, request: &str, now_s: u64) -> Result<String> {
    let asked = tls::asked(request).context("cannot read a unit's signing request")?;
    Authority::from_pem(&ca.certificate, &ca.key)?
        .sign_member(request, &asked.common_name, &asked.sans, validity(now_s, BEFORE_S, LEAF_DAYS))
        .context("cannot sign a unit's certificate")
}

/// Signs all that `issue` lacks with the internal CA, and adds it to its record.
pub fn sign_all(issue: &mut Issue, ca: &Pair, now_s: u64) -> Result<()> {
    if issue.client {
        issue.record.client = Some(yearly_client(ca, SHARED_NAME, now_s)?);
    }
    for (tag, request) in &issue.units {
        issue.record.issued.insert(tag.clone(), server(ca, request, now_s)?);
    }
    for (tag, name) in &issue.consumers {
        issue.record.consumers.insert(tag.clone(), yearly_client(ca, name, now_s)?);
    }
    Ok(())
}

/// A new generation of the member CA and the client CA.
pub fn generation(now_s: u64) -> Result<CaGeneration> {
    let (id, validity) = (random(), validity(now_s, LONG_BEFORE_S, CA_DAYS));
    let create = |name: &str| create(&format!("{name}{id:.16}"), validity);
    Ok(CaGeneration { members: create(OF_MEMBERS)?, clients: create(OF_CLIENTS)? })
}

/// The lifetime of this CA, cut at `until_s` (Unix time, in seconds).
fn lifetime(ca: &Pair, until_s: Option<u64>) -> Result<Validity> {
    let ca = Certificate::leaf(&ca.certificate).context("cannot read the CA's certificate")?;
    let not_after_s = until_s.map_or(i64::MAX, tls::seconds).min(ca.not_after_s);
    Ok(Validity { not_before_s: ca.not_before_s, not_after_s })
}

/// A client's pair, which ends with its CA unless `until_s` is earlier (Unix time, in seconds).
pub fn client(ca: &Pair, name: &str, until_s: Option<u64>) -> Result<Pair> {
    sign(ca, name, &[], lifetime(ca, until_s)?, None)
}

/// The pair for a grant that the leader signs for. It ends with its CA.
pub fn for_holder(holder: Holder, ca: &Pair, name: &str) -> Result<Pair> {
    let serial = (holder == Holder::Prometheus).then(metrics_serial);
    sign(ca, name, &[], lifetime(ca, None)?, serial.as_deref())
}

/// A pair for a client that logs in with a password. Its certificate has no common name, so it identifies no user.
pub fn password_client(ca: &Pair, name: &str, until_s: u64) -> Result<Pair> {
    let request = Request::new(name, &[])?;
    let authority = Authority::from_pem(&ca.certificate, &ca.key)?;
    let certificate =
        authority.sign_without_common_name(&request.csr_pem, name, lifetime(ca, Some(until_s))?)?;
    Ok(Pair { certificate, key: request.key_pem })
}

/// This unit's pairs as a member and as a client. If the unit signs them itself, the first has the names of its server
/// certificate, and the second is for etcd's user `root`. That user exists whenever users and roles are on, so nothing
/// in the data can lock the charm out.
pub fn identity(identity: &Identity, w: &World) -> Result<[Pair; 2]> {
    let signed = w.host.tls.credentials.as_ref().context("this unit has no server certificate")?;
    let Identity::Own(CaGeneration { members, clients }) = identity else {
        let shared = signed.shared.clone().context("this unit has no client certificate")?;
        return Ok([signed.server(), shared]);
    };
    let server =
        Certificate::leaf(&signed.server_certificate).context("cannot read the server certificate")?;
    let sans = Vec::from_iter(server.names());
    let (name, serial) = (format!("member {}", w.unit.number()), w.unit_serial(w.unit.number()));
    Ok([
        sign(members, &name, &sans, lifetime(members, None)?, Some(&serial))?,
        sign(clients, ROOT, &[], lifetime(clients, None)?, Some(&serial))?,
    ])
}
