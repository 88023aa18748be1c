//! Creates the own authorities for members and clients, and signs with them. Their certificates can be revoked, so
//! all but a person's last as long as their CA: no renewal can be missed, and none restarts a client.

use anyhow::{Context as _, Result};

use crate::etcd::ROOT;
use crate::relations::access::Authorities;
use crate::relations::certificates::Pair;
use crate::relations::gates::{OF_CLIENTS, OF_MEMBERS};
use crate::tls::{self, Authority, Certificate, Request, Validity};
use crate::world::{Identity, World};

const DAY_S: i64 = 86_400;
/// Renewed after two thirds of this.
const DAYS: i64 = 3650;
/// They are valid from this long before they are created, so that no clock is too far behind for them.
const BEFORE_DAYS: i64 = 30;

/// A new generation.
pub(crate) fn make(now_s: u64) -> Result<Authorities> {
    let (id, now_s) = (uuid::Uuid::new_v4().simple().to_string(), tls::seconds(now_s));
    let validity = Validity { not_before_s: now_s - BEFORE_DAYS * DAY_S, not_after_s: now_s + DAYS * DAY_S };
    let make = |name: &str| {
        let made =
            Authority::create(&format!("{name}{id:.16}"), validity).context("cannot create an authority")?;
        anyhow::Ok(Pair { certificate: made.certificate_pem, key: made.key_pem })
    };
    Ok(Authorities { members: make(OF_MEMBERS)?, clients: make(OF_CLIENTS)? })
}

/// A client's pair, which ends with its CA unless `until_s` is earlier (Unix time, in seconds).
pub(crate) fn client(ca: &Pair, name: &str, until_s: Option<u64>) -> Result<Pair> {
    sign(ca, (name, &[]), until_s, None)
}

fn sign(
    ca: &Pair,
    (name, sans): (&str, &[String]),
    until_s: Option<u64>,
    serial: Option<&str>,
) -> Result<Pair> {
    let own = Certificate::leaf(&ca.certificate).context("cannot read the authority's certificate")?;
    let not_after_s = until_s.map_or(i64::MAX, tls::seconds).min(own.not_after_s);
    let request = Request::new(name, sans)?;
    let validity = Validity { not_before_s: own.not_before_s, not_after_s };
    let certificate = Authority::from_pem(&ca.certificate, &ca.key)?.sign(
        &request.csr_pem,
        (name, sans),
        validity,
        serial,
    )?;
    Ok(Pair { certificate, key: request.key_pem })
}

/// This unit's pairs as a member and as a client. The first has the names of its server certificate. The second is
/// etcd's user `root`, which exists whenever users and roles are on, so nothing in the data can lock the charm out.
pub(crate) fn identity(identity: &Identity, w: &World) -> Result<[Pair; 2]> {
    let signed = w.host.credentials.as_ref().context("this unit has no server certificate")?;
    let Identity::Own(authorities) = identity else {
        let server = Pair { certificate: signed.server_certificate.clone(), key: signed.server_key.clone() };
        return Ok([server, signed.shared()]);
    };
    let server =
        Certificate::leaf(&signed.server_certificate).context("cannot read the server certificate")?;
    let sans = Vec::from_iter(server.names());
    let (name, serial) = (format!("member {}", w.unit.number()), w.unit_serial(w.unit.number()));
    Ok([
        sign(&authorities.members, (&name, &sans), None, Some(&serial))?,
        sign(&authorities.clients, (ROOT, &[]), None, Some(&serial))?,
    ])
}
