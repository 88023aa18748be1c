//! What a certificate's CA means for its life. Authorities that sign requests renew their CA without a word: only later
//! answers have the new one. All times are Unix time, in seconds.

use etcd_charm_ports::tls::{self, Bundle, Certificate, DAY_S};

use super::Host;
use crate::relations::csr::{CsrReplies, Signed};

/// A certificate with the CA that has signed it.
#[derive(Debug)]
pub struct Issued {
    leaf: Certificate,
    intermediates: Vec<Certificate>,
    ca: Certificate,
}

impl Issued {
    /// `None` unless one of `cas` has signed this certificate (PEM).
    pub fn new(certificate: &str, cas: &Bundle) -> Option<Issued> {
        let ca =
            tls::issuers(certificate, cas).certificates().iter().max_by_key(|ca| ca.not_after_s)?.clone();
        Some(Issued {
            leaf: Certificate::leaf(certificate)?,
            intermediates: tls::intermediates(certificate, cas),
            ca,
        })
    }

    fn answered(signed: &Signed) -> Option<Issued> {
        Issued::new(&signed.certificate, &Bundle::parse(&signed.ca).ok()?)
    }

    fn chain(&self) -> impl Iterator<Item = &Certificate> {
        [&self.leaf, &self.ca].into_iter().chain(&self.intermediates)
    }

    /// Whether the whole chain is valid.
    pub fn is_valid(&self, now_s: u64) -> bool {
        self.chain().all(|one| one.is_valid(tls::seconds(now_s)))
    }

    /// Until when it stays in use for the sake of packed credentials. That is just before a critical alert would wake
    /// somebody.
    pub fn notice_ends_s(&self) -> u64 {
        self.before_end_s(8 * DAY_S, 8)
    }

    /// From when on its successor no longer waits for a member that is down.
    pub fn last_chance_s(&self) -> u64 {
        self.before_end_s(DAY_S, 16)
    }

    /// When the first certificate of the chain has `margin_s` left, or one of so many `parts` of its life if that is less.
    fn before_end_s(&self, margin_s: i64, parts: i64) -> u64 {
        let before_end_s =
            |one: &Certificate| one.not_after_s - margin_s.min((one.not_after_s - one.not_before_s) / parts);
        u64::try_from(self.chain().map(before_end_s).fold(i64::MAX, i64::min)).unwrap_or(0)
    }
}

impl Host {
    /// The server's certificate in use.
    pub fn issued_server(&self) -> Option<Issued> {
        Issued::new(
            &self.tls.credentials.as_ref()?.server_certificate,
            &self.tls.certificates.as_ref()?.trusted,
        )
    }

    /// The shared client certificate in use.
    pub fn issued_client(&self) -> Option<Issued> {
        Issued::new(&self.shared_pair()?.certificate, &self.tls.certificates.as_ref()?.trusted)
    }

    /// Whether the shared client certificate expires too soon to wait for a member that is down.
    pub fn is_clients_last_chance(&self, now_s: u64) -> bool {
        self.issued_client().is_some_and(|client| now_s >= client.last_chance_s())
    }
}

impl CsrReplies {
    /// Whether a newer CA has signed anything since this certificate (PEM) was signed. If a request is repeated for that
    /// reason and gets the older CA again, its answer is the later one, so two CAs that alternate cause no loop.
    pub fn supersede(&self, certificate: &str) -> bool {
        let cas = self.cas();
        if cas.certificates().len() < 2 {
            return false;
        }
        let Some(own) = Issued::new(certificate, &cas) else { return false };
        let mut all = self.all().iter().filter_map(Issued::answered);
        all.any(|it| it.ca.not_before_s > own.ca.not_before_s && it.leaf.not_before_s > own.leaf.not_before_s)
    }

    /// When a certificate (PEM) that outlasts its CA is requested again: after two thirds of the time that the CA had
    /// left, but at most once a day.
    pub fn ca_due_s(&self, certificate: &str, asked_s: u64) -> Option<u64> {
        let Issued { leaf, ca, .. } = Issued::new(certificate, &self.cas())?;
        if leaf.not_after_s <= ca.not_after_s {
            return None;
        }
        let begin_s = leaf.not_before_s.max(tls::seconds(asked_s));
        u64::try_from(begin_s + DAY_S.max((ca.not_after_s - begin_s) / 3 * 2)).ok()
    }

    /// Whether that time has come.
    pub fn is_ca_ending(&self, certificate: &str, asked_s: u64, now_s: u64) -> bool {
        self.ca_due_s(certificate, asked_s).is_some_and(|due_s| now_s >= due_s)
    }
}
