//! Ten years of a cluster under each kind of certificate authority, played by the whole runbook with real
//! certificates. The authority renews its CA, revokes, takes days, denies and falls silent. Meanwhile units and
//! consumers come and go, names, leaders and `client_authority` change, and a machine is off for a while.
//!
//! Time jumps from one hook to the next, and a regular check takes the fast path whenever the charm's would. [`oracle`]
//! has the promises.

mod authority;
mod cluster;
mod defects;
mod hooks;
mod oracle;

use etcd_charm_ports::times::DAY_S;
use proptest::prelude::*;

use self::authority::{Kind, Outage};
use self::cluster::Cluster;
use self::defects::Defect;
use self::oracle::Broken;
use super::campaign::{Effort, explore};

/// The run ends just before easyrsa's CA does, which nobody renews.
const DAYS: u64 = 3647;

/// How a history begins.
#[derive(Debug, Clone, Copy)]
struct Start {
    kind: Kind,
    /// 1 for the authority's default lifetimes, and more for longer ones.
    stretch: u64,
    units: usize,
    client_authority: &'static str,
    /// etcd 3.4 restarts for each server certificate.
    version: &'static str,
    /// The seed for the order of hooks, and for how long answers take.
    seed: u64,
}

/// One event. Units and consumers are given by their position, and times in percent of a certificate's life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Op {
    Pass(u64),
    /// Time passes until the authority has renewed its CA, which nobody can see yet.
    AwaitRenewal,
    AddUnit,
    RemoveUnit(usize),
    Lead(usize),
    SwitchOff(usize, u64),
    Relate,
    Unrelate(usize),
    Rename,
    ClientAuthority(&'static str),
    /// `package-client-credentials` without a name.
    Pack(usize),
    Revoke,
    RotateCa,
    Fail(Outage, u64),
}

const MODES: [&str; 2] = ["own", "relation"];

/// The default lifetimes take the most hooks, so most histories have longer ones.
fn starts() -> impl Strategy<Value = Start> {
    let stretch = prop_oneof![1 => Just(1), 24 => Just(6)];
    let mode = prop::sample::select(&MODES[..]);
    let version = prop::sample::select(&["3.4.23", "3.5.16"][..]);
    (prop::sample::select(&Kind::ALL[..]), stretch, 1..=3usize, mode, version, any::<u64>()).prop_map(
        |(kind, stretch, units, client_authority, version, seed)| Start {
            kind,
            stretch,
            units,
            client_authority,
            version,
            seed,
        },
    )
}

fn ops() -> impl Strategy<Value = Op> {
    let outage = prop::sample::select(&[Outage::Silence, Outage::Denial, Outage::NoClients][..]);
    prop_oneof![
        10 => (1..60u64).prop_map(Op::Pass),
        2 => Just(Op::AwaitRenewal),
        3 => Just(Op::AddUnit),
        2 => (0..4usize).prop_map(Op::RemoveUnit),
        2 => (0..4usize).prop_map(Op::Lead),
        3 => (0..4usize, 1..150u64).prop_map(|(unit, time)| Op::SwitchOff(unit, time)),
        1 => Just(Op::Relate),
        1 => (0..2usize).prop_map(Op::Unrelate),
        2 => Just(Op::Rename),
        1 => prop::sample::select(&MODES[..]).prop_map(Op::ClientAuthority),
        2 => (0..4usize).prop_map(Op::Pack),
        1 => Just(Op::Revoke),
        2 => Just(Op::RotateCa),
        1 => (outage, prop_oneof![1..5u64, 5..130u64]).prop_map(|(how, time)| Op::Fail(how, time)),
    ]
}

/// The first promise that is broken within so many days.
fn play(start: Start, ops: &[Op], days: u64, defect: Option<Defect>) -> Result<(), Broken> {
    let mut cluster = Cluster::deploy(start, defect);
    let end_s = cluster.now_s + days * DAY_S;
    cluster.run_until(cluster.now_s + cluster.patience_s())?;
    for op in ops {
        if cluster.now_s + 30 * DAY_S > end_s {
            break;
        }
        let until_s = cluster.happen(*op);
        cluster.run_until(until_s.min(end_s))?;
    }
    cluster.run_until(end_s)?;
    cluster.judge_cost()
}

/// Three units under self-signed-certificates with its default options.
fn self_signed(client_authority: &'static str) -> Start {
    Start { kind: Kind::SelfSigned, stretch: 1, units: 3, client_authority, version: "3.5.16", seed: 1 }
}

/// One unit of etcd 3.4 under an authority that signs with either of two CAs.
fn alternating(client_authority: &'static str, seed: u64) -> Start {
    Start { kind: Kind::Alternating, stretch: 6, units: 1, client_authority, version: "3.4.23", seed }
}

mod slow {
    use super::*;

    #[test]
    fn certificates_of_different_ages_follow_a_quiet_renewal_of_their_ca() {
        use Op::*;
        let all: [(usize, &[Op]); 4] = [
            (1, &[Pass(30), Rename]),
            (1, &[Pass(30), AddUnit, AwaitRenewal, AddUnit]),
            (2, &[AwaitRenewal, Pack(1), Pass(10), AddUnit]),
            (3, &[AwaitRenewal, SwitchOff(0, 100)]),
        ];
        for (units, ops) in all {
            for mode in MODES {
                assert_eq!(
                    play(Start { units, ..self_signed(mode) }, ops, 400, None),
                    Ok(()),
                    "{mode} {ops:?}"
                );
            }
        }
    }

    #[test]
    fn a_revocation_ends_the_notice_for_packed_credentials() {
        for mode in MODES {
            let mut cluster = Cluster::deploy(Start { units: 1, ..self_signed(mode) }, None);
            for (op, cas) in [(Op::AwaitRenewal, 1), (Op::Pack(0), 1), (Op::Rename, 2), (Op::Revoke, 1)] {
                let until_s = cluster.happen(op);
                cluster.run_until(until_s + DAY_S).unwrap();
                let trusted = &cluster.units[&0].world.host.tls.certificates.as_ref().unwrap().trusted;
                assert_eq!(trusted.certificates().len(), cas, "{mode} {op:?}");
            }
        }
    }

    #[test]
    fn a_new_unit_hands_out_no_pair_of_a_client_ca_that_the_members_have_yet_to_load() {
        use Op::*;
        let start = Start { kind: Kind::EasyRsa, ..self_signed("own") };
        assert_eq!(play(start, &[Pass(290), SwitchOff(0, 30), Pass(10), AddUnit], 2700, None), Ok(()));
    }

    #[test]
    fn a_successor_that_waits_during_a_notice_is_renewed_in_time() {
        use Op::*;
        let start = alternating("own", 16446671474255267632);
        let before = [Rename, Pass(58), Fail(Outage::Denial, 3), Pass(29), Pass(30), Lead(2), Pack(1)];
        let after = [AddUnit, AddUnit, AddUnit, Pass(30), Pass(32), Pass(27), SwitchOff(2, 49)];
        assert_eq!(play(start, &[before, after].concat(), DAYS, None), Ok(()));
    }

    #[test]
    fn a_leader_that_is_still_joining_tells_its_consumers_of_a_new_ca() {
        use Op::*;
        let start = alternating("relation", 5706590983171602173);
        let before = [Rename, Fail(Outage::Denial, 14), AwaitRenewal, Pass(28), Relate, Lead(0)];
        let after = [ClientAuthority("own"), Pass(25), AddUnit, Lead(3), Rename, Rename];
        assert_eq!(play(start, &[before, after].concat(), DAYS, None), Ok(()));
    }

    #[test]
    fn the_client_pair_does_not_follow_a_server_that_has_taken_its_last_chance() {
        use Op::*;
        let start = Start { units: 3, ..alternating("own", 15752739020234905730) };
        let before = [AddUnit, AwaitRenewal, Relate, ClientAuthority("own"), Rename, ClientAuthority("own")];
        let after = [ClientAuthority("relation"), SwitchOff(1, 113), Pass(31), Pass(24), AwaitRenewal];
        assert_eq!(play(start, &[&before[..], &after].concat(), 2300, None), Ok(()));
    }

    #[test]
    fn a_unit_that_returns_just_before_its_certificates_expire_gets_new_ones_from_the_leader() {
        use Op::*;
        let start = Start { kind: Kind::Internal, version: "3.4.23", seed: 1531, ..self_signed("own") };
        let before = [Pass(33), Pass(28), Relate, Rename, RemoveUnit(1), SwitchOff(2, 58)];
        let after = [AddUnit, AwaitRenewal, SwitchOff(3, 72), Pack(3), Rename, Pass(45)];
        assert_eq!(play(start, &[before, after].concat(), DAYS, None), Ok(()));
    }

    /// etcd 3.4 restarts for a new server certificate, and that restart waits for the member that is down.
    #[test]
    fn a_blocked_restart_does_not_let_the_client_certificate_expire() {
        use Op::*;
        let start = alternating("relation", 405798010173570098);
        let growth = [Pass(26), Pack(2), AddUnit, SwitchOff(3, 59), Rename, Pack(3)];
        let outage = [AddUnit, Pass(50), AwaitRenewal, Rename, SwitchOff(2, 120), Pass(33)];
        let after = [AddUnit, SwitchOff(2, 82), Pass(14), Pass(39), Relate, Pass(1)];
        assert_eq!(play(start, &[growth, outage, after].concat(), 2800, None), Ok(()));
    }

    /// The provider renews the client certificate under its new CA, and then denies one server's until the old CA has expired.
    #[test]
    fn a_server_certificate_whose_ca_has_expired_is_reported_beside_a_valid_client_certificate() {
        use Op::*;
        let manual = Start { kind: Kind::Manual, stretch: 1, ..alternating("relation", 8810241069343062102) };
        let growth = [Rename, AwaitRenewal, Pack(3), AddUnit, AddUnit, RotateCa, AwaitRenewal, Pass(39)];
        let changes = [Rename, Pack(0), Lead(1), Pass(12), AwaitRenewal, Fail(Outage::NoClients, 35), Rename];
        let down = [AwaitRenewal, AwaitRenewal, AwaitRenewal, SwitchOff(2, 109), Pass(14)];
        let ops = [&growth[..], &changes, &down, &[Fail(Outage::Denial, 96), Pass(37)]].concat();
        assert_eq!(play(manual, &ops, 1800, None), Ok(()));
    }

    #[test]
    fn a_requested_rotation_replaces_the_internal_ca_and_every_key() {
        use Op::*;
        let all: [(usize, &[Op]); 3] = [
            (1, &[RotateCa, Pass(1), Unrelate(0), RotateCa]),
            (2, &[RotateCa, AddUnit, Lead(1)]),
            (3, &[RotateCa, SwitchOff(2, 5)]),
        ];
        for (units, ops) in all {
            for mode in MODES {
                let start = Start { kind: Kind::Internal, units, version: "3.4.23", ..self_signed(mode) };
                assert_eq!(play(start, ops, 60, None), Ok(()), "{mode} {ops:?}");
            }
        }
    }

    #[test]
    fn a_requested_rotation_replaces_a_providers_server_keys_once_it_answers() {
        use Op::*;
        let all: [&[Op]; 3] = [
            &[RotateCa, AddUnit, Lead(1)],
            &[Fail(Outage::Silence, 2), RotateCa, Pass(3), RotateCa],
            &[AwaitRenewal, Pack(0), Rename, RotateCa],
        ];
        for kind in [Kind::EasyRsa, Kind::SelfSigned, Kind::Manual] {
            for ops in all {
                let start = Start { kind, units: 2, version: "3.4.23", ..self_signed("own") };
                assert_eq!(play(start, ops, 330, None), Ok(()), "{kind:?} {ops:?}");
            }
        }
    }

    #[test]
    fn an_internal_ca_from_a_requested_rotation_is_renewed_at_its_own_age() {
        let start = Start { kind: Kind::Internal, units: 2, ..self_signed("own") };
        assert_eq!(play(start, &[Op::Pass(130), Op::RotateCa], 3000, None), Ok(()));
    }

    #[test]
    fn a_unit_that_returns_with_expired_certificates_gets_new_ones_once_the_authority_signs_again() {
        use Op::*;
        let start = Start { kind: Kind::Manual, stretch: 6, ..self_signed("own") };
        let ops = [SwitchOff(1, 110), Pass(110), Fail(Outage::Denial, 3)];
        assert_eq!(play(start, &ops, 750, None), Ok(()));
    }

    #[test]
    fn certificates_look_after_themselves() {
        let cases = (starts(), prop::collection::vec(ops(), 0..40));
        explore(Effort { cases: 5, max_shrink_iters: 60 }, cases, |(start, ops)| {
            play(start, &ops, DAYS, None).map_err(|broken| format!("{broken:?}"))
        });
    }
}
