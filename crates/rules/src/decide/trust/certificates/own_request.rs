//! This unit's own key and request for a certificate, whoever signs.

use etcd_charm_ports::tls::{self, Certificate, KeyKind};

use super::ca_rotation;
use crate::relations::authority::OwnRequest;
use crate::step::Step;
use crate::world::World;
use crate::world::renewal::wants_successor;

/// Makes a request if there is none for this unit's names, if its key has to be retired, or if the `certificate` signed for it
/// has to be renewed. A request for another kind of `key` stays only if it has been answered. `None` as long as this
/// unit does not know its names.
pub(crate) fn make(
    w: &World,
    key: KeyKind,
    certificate: impl Fn(&OwnRequest) -> Option<String>,
) -> Option<Step> {
    let wanted = w.server_ca.request.as_ref()?;
    let sans: Vec<String> = wanted.sans.iter().cloned().collect();
    let is_current = w.host.tls.request.as_ref().is_some_and(|own| {
        let asked = tls::asked(&own.request).filter(|asked| asked.is_for(&wanted.common_name, &sans));
        asked.is_some_and(|asked| match certificate(own) {
            Some(pem) if is_needed_first(w, &pem) => true,
            _ if w.must_retire_keys() => false,
            Some(pem) => !wants_successor(&pem, own.made_s, w.now_s) && !is_of_passing_ca(w, own, &pem),
            None => asked.key == key,
        })
    });
    (!is_current).then(|| Step::MakeRequest { common_name: wanted.common_name.clone(), sans, key })
}

/// Whether this answer has to replace the overdue certificate in use before a new request makes the authority drop it.
fn is_needed_first(w: &World, answer: &str) -> bool {
    let Some(pending) = ca_rotation::pending(w) else { return false };
    let now_s = tls::seconds(w.now_s);
    let in_use =
        w.host.tls.credentials.as_ref().and_then(|files| Certificate::leaf(&files.server_certificate));
    pending.server_certificate == answer
        && in_use.is_some_and(|leaf| now_s >= leaf.overdue_s())
        && Certificate::leaf(answer).is_some_and(|leaf| now_s < leaf.overdue_s())
}

/// Whether the related authority's CA for this answer ends soon, or has a successor. A new request makes the authority
/// drop the answer, so it is put to use first.
fn is_of_passing_ca(w: &World, own: &OwnRequest, certificate: &str) -> bool {
    let signed = &w.server_ca.signed;
    let is_used =
        w.host.tls.credentials.as_ref().is_some_and(|files| files.server_certificate == certificate);
    signed.is_ca_ending(certificate, own.made_s, w.now_s) || (is_used && signed.supersede(certificate))
}
