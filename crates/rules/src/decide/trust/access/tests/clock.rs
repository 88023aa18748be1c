//! CAs that are not valid yet by the leader's clock.

use etcd_charm_ports::times::DAY_S;

use super::*;
use crate::decide::reports::publication::publication;
use crate::decide::trust::certificates;
use crate::reason::CertificateReason;

#[test]
fn a_ca_that_is_not_valid_yet_is_replaced_only_if_a_majority_agrees() {
    let mut w = Cluster::own(3).world(0).clone();
    w.now_s -= 400 * DAY_S;
    assert!(!grants::wants_authorities(&w, &w.peers.access));
    assert_eq!(certificates::trouble(&w), Some(CertificateReason::ClockBehind.into()));
    assert!(publication(&w, "token").unit.iter().any(|(_, changes)| changes.contains_key("sees-future-ca")));
    w.peers.units.values_mut().next().unwrap().record.sees_future_ca = true;
    assert!(grants::wants_authorities(&w, &w.peers.access));
}
