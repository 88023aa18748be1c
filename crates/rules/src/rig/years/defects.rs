//! Defects that are planted between the rules and the model, to show that the oracle can give each of its verdicts.

use strum::IntoEnumIterator as _;

use super::authority::{Kind, Outage};
use super::cluster::Cluster;
use super::oracle::Verdict;
use super::{Op, Start, play, self_signed};
use crate::reason::CertificateReason;
use crate::relations::retired::RetiredKeys;
use crate::rig::worlds::healthy;
use crate::world::ServerCaReply;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defect {
    IgnoresRenewals,
    GivesClientsNoTime,
    NewUnitsAwaitClient,
    AlwaysGreen,
    BlamesAuthority,
    ForgetsPeople,
    KeepsOldCa,
    ForgetsRotation,
    KeepsServerKeys,
    AsksForClients,
    RestartsInEveryHook,
}

impl Cluster {
    pub fn plant_in_world(&mut self, number: u32) {
        let w = &mut self.units.get_mut(&number).unwrap().world;
        match self.defect {
            Some(Defect::IgnoresRenewals) if w.host.tls.credentials.is_some() => w.server_ca.request = None,
            Some(Defect::GivesClientsNoTime) => w.options.as_mut().unwrap().ca_change_delay_s = 0,
            Some(Defect::NewUnitsAwaitClient) if number > 1 => {
                w.server_ca.answer = ServerCaReply::Incomplete("the client certificate");
            }
            Some(Defect::ForgetsPeople) => drop(w.peers.own.remove("packed-until")),
            Some(Defect::KeepsOldCa) => {
                w.peers.units.values_mut().for_each(|peer| peer.trust.needed = peer.trust.trusted.clone());
            }
            Some(Defect::ForgetsRotation) => w.peers.access.retired.generations.clear(),
            Some(Defect::KeepsServerKeys) => {
                let rotation = w.peers.access.retired.generations.clone();
                if let Some(own) = &mut w.host.tls.request {
                    own.retired = Some(RetiredKeys { rotation, ..RetiredKeys::default() });
                }
            }
            Some(Defect::AsksForClients) => w.options.as_mut().unwrap().access.is_own = Some(false),
            _ => {}
        }
    }

    pub fn plant_after_hook(&mut self, number: u32) {
        let unit = self.units.get_mut(&number).unwrap();
        match self.defect {
            Some(Defect::AlwaysGreen) => unit.status = Some(healthy(1)),
            Some(Defect::BlamesAuthority) => {
                unit.status = Some(CertificateReason::NoAuthority { application: "etcd".into() }.into())
            }
            Some(Defect::RestartsInEveryHook) if unit.server.is_some() => self.start_server(number),
            _ => {}
        }
    }
}

mod slow {
    use super::*;

    #[test]
    fn each_verdict_catches_a_planted_defect() {
        for verdict in Verdict::iter() {
            let (defect, units, ops): (_, _, &[Op]) = match verdict {
                // While a machine is off, the blocked status that comes first is no false alarm.
                Verdict::Expired => (Defect::IgnoresRenewals, 3, &[Op::SwitchOff(0, 140)]),
                Verdict::Refused => (Defect::GivesClientsNoTime, 1, &[]),
                Verdict::NotJoined => (Defect::NewUnitsAwaitClient, 1, &[Op::AddUnit]),
                Verdict::Unwarned => (Defect::AlwaysGreen, 1, &[Op::Fail(Outage::Silence, 120)]),
                Verdict::FalseAlarm => (Defect::BlamesAuthority, 1, &[]),
                Verdict::NoNotice => (Defect::ForgetsPeople, 1, &[Op::Pack(0)]),
                Verdict::Unfinished => (Defect::KeepsOldCa, 2, &[]),
                Verdict::Compromised => (Defect::ForgetsRotation, 1, &[Op::RotateCa]),
                Verdict::ActiveTooSoon => (Defect::AlwaysGreen, 1, &[Op::RotateCa]),
                Verdict::Unused => (Defect::AsksForClients, 1, &[]),
                Verdict::Wasteful => (Defect::RestartsInEveryHook, 1, &[]),
            };
            let outcome = play(Start { units, ..self_signed("own") }, ops, 400, Some(defect));
            assert_eq!(outcome.as_ref().map_err(|broken| broken.verdict), Err(verdict), "{outcome:?}");
        }
    }

    #[test]
    fn a_server_key_that_outlasts_a_requested_rotation_is_caught() {
        for kind in [Kind::Internal, Kind::SelfSigned] {
            let start = Start { kind, units: 1, version: "3.4.23", ..self_signed("own") };
            let outcome = play(start, &[Op::RotateCa], 40, Some(Defect::KeepsServerKeys));
            assert_eq!(outcome.map_err(|broken| broken.verdict), Err(Verdict::Compromised), "{kind:?}");
        }
    }
}
