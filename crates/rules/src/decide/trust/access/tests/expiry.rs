//! The warnings about named clients' certificates.

use etcd_charm_ports::times::DAY_S;

use super::*;
use crate::decide::reports::{checkup, warnings};
use crate::decide::services::monitor;
use crate::issuing;

fn issue(w: &mut World, days: i64) {
    let (ca, until_s) = people::signing_ca_and_expiry(w, "api", days).unwrap();
    let pair = issuing::client(&ca, "api", Some(until_s)).unwrap();
    w.peers.access = people::with_certificate(w, "api", &pair.certificate);
}

fn warning_after(w: &World, days: u64) -> Option<String> {
    let later = World { now_s: w.now_s + days * DAY_S, ..w.clone() };
    checkup::client_certificates(&later).map(|finding| finding.to_string())
}

#[test]
fn a_certificate_is_reported_until_it_is_renewed_revoked_or_long_expired() {
    let mut w = Cluster::own(1).world(0).clone();
    w.now_s += 400 * DAY_S;
    issue(&mut w, 365);
    assert!(monitor::unit(&w).unwrap().contains(" client=api:"));
    assert_eq!(warning_after(&w, 335), None);
    let warning = warning_after(&w, 336).unwrap();
    assert!(
        warning.ends_with("juju run etcd/leader package-client-credentials name=api days=365"),
        "{warning}"
    );
    assert!(warning_after(&w, 372).unwrap().contains("api expired on "));
    assert_eq!(warning_after(&w, 373), None);

    w.now_s += 340 * DAY_S;
    let mut revoked = w.clone();
    revoked.peers.access = people::revoke(&w, "api").unwrap();
    assert_eq!(warning_after(&revoked, 0), None);
    issue(&mut w, 365);
    assert_eq!(warning_after(&w, 0), None);
}

#[test]
fn a_temporary_certificate_expires_without_a_warning() {
    let mut w = Cluster::own(1).world(0).clone();
    w.now_s += 400 * DAY_S;
    issue(&mut w, 30);
    assert!((0..40).all(|days| warning_after(&w, days).is_none()));
    assert!(!monitor::unit(&w).unwrap().contains(" client="));
}

#[test]
fn the_fast_path_ends_whenever_the_status_warning_changes() {
    let mut w = Cluster::own(1).world(0).clone();
    issue(&mut w, 90);
    let shown = |w: &World| Vec::from_iter(warnings::all(w).iter().map(ToString::to_string)).join(" ");
    for expected in ["api expires on ", "api expired on ", ""] {
        let before = shown(&w);
        w.now_s = crate::decide::trust::access::expiry::warning_changes_s(&w).unwrap() - 1;
        assert_eq!(shown(&w), before);
        w.now_s += 1;
        assert!(shown(&w) != before && shown(&w).contains(expected), "{}", shown(&w));
    }
}
