//! Revocation lists as etcd reads them: DER, of which only the serial numbers count, whoever has issued them.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use rcgen::{CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber};
use time::OffsetDateTime;

use super::request::params;
use crate::digest::{hex, sha256};

/// A list of these serial numbers. etcd checks neither its signature nor its dates, so it is signed with a key
/// that is thrown away: writing it depends on nothing.
pub fn revocation_list(serials: &BTreeSet<String>) -> Result<Vec<u8>> {
    let revoked = |serial: &String| {
        let (serial_number, revocation_time) = (number(serial)?, OffsetDateTime::UNIX_EPOCH);
        Ok(RevokedCertParams { serial_number, revocation_time, reason_code: None, invalidity_date: None })
    };
    let list = CertificateRevocationListParams {
        this_update: OffsetDateTime::UNIX_EPOCH,
        next_update: rcgen::date_time_ymd(4096, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: serials.iter().map(revoked).collect::<Result<_>>()?,
        key_identifier_method: KeyIdMethod::Sha256,
    };
    let issuer = Issuer::new(params("revocations", &[])?, KeyPair::generate()?);
    Ok(list.signed_by(&issuer)?.der().to_vec())
}

/// The serial numbers in a list; `None` if it is damaged.
pub fn revoked(der: &[u8]) -> Option<BTreeSet<String>> {
    let (rest, list) = x509_parser::parse_x509_crl(der).ok()?;
    rest.is_empty()
        .then(|| list.iter_revoked_certificates().map(|one| hex(one.serial().to_bytes_be())).collect())
}

/// A serial number that depends only on this text: 20 bytes, positive.
pub fn serial_for(text: impl AsRef<[u8]>) -> String {
    let mut bytes = sha256(text)[..20].to_vec();
    bytes[0] = bytes[0] & 0x7f | 0x40;
    hex(&bytes)
}

pub(super) fn number(serial: &str) -> Result<SerialNumber> {
    let byte = |at: usize| u8::from_str_radix(serial.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..serial.len()).step_by(2).map(byte).collect();
    Ok(bytes.with_context(|| format!("{serial:?} is not a serial number"))?.into())
}

#[test]
fn a_list_is_read_back_and_a_damaged_one_is_not() {
    for serials in [BTreeSet::new(), ["01".to_owned(), "ff00".to_owned(), serial_for("a")].into()] {
        let list = revocation_list(&serials).unwrap();
        assert_eq!((revoked(&list), revoked(&list[..list.len() - 1])), (Some(serials), None));
    }
}
