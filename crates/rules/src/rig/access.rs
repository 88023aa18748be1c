//! Long sequences of changes to who gets in, played by the whole runbook with real certificates. Relations, people,
//! requests and options come and go while hooks die, leaders change, members go down, the Juju secret vanishes, data
//! is restored and all CAs are replaced. Every cluster begins as the Python charm has left it.
//!
//! [`oracle`] judges every single step by the pairs that the clients really hold.

mod client;
mod cluster;
pub(super) mod etcd;
mod operator;
mod oracle;
pub(crate) mod steps;
pub(super) mod theft;

use std::sync::LazyLock;

use proptest::prelude::*;

pub(crate) use self::cluster::{Cluster, server_ca, signed};
pub(crate) use self::etcd::change_user;
use self::operator::{APPLICATIONS, PEOPLE, PREFIXES, Wish};
use super::campaign::{Effort, explore};

/// One event of a sequence. Units and clients are given by their position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Op {
    /// One decision on one unit, so that the hooks of several units interleave.
    Advance(usize),
    Hook(usize),
    /// One hook on each unit.
    Round,
    /// A hook does all its work, and Juju discards what it publishes.
    Discard(usize),
    Kill(usize),
    Lead(usize),
    /// A member stops, and does not start.
    Stop(usize),
    Start,
    Pass(u64),
    Settle,
    /// The hooks finish, and then one notice of `client_authority=auto` passes.
    Fortnight,
    Authority(&'static str),
    ByRole(bool),
    Prefixes(&'static str),
    /// Another option is invalid, or valid again.
    Invalid(bool),
    Relate(usize),
    Unrelate(usize),
    /// A relation cannot be read, or can be again.
    Hide(usize, bool),
    /// The well-behaved consumer on `etcd-client` gets another certificate.
    Renew,
    /// The other one sends this.
    Send(Wish),
    Pack(usize),
    Revoke(usize),
    LoseSecret,
    SaveSnapshot,
    Restore,
    ChangeServerCa,
    /// Years pass, so that the member CA and the client CA are due.
    Age,
    RotateCa,
    /// The members get an etcd that enforces prefixes.
    Upgrade,
}

fn ops() -> impl Strategy<Value = Op> {
    let (unit, application) = (|| 0..3usize, || 0..APPLICATIONS.len());
    prop_oneof![
        12 => unit().prop_map(Op::Advance),
        10 => unit().prop_map(Op::Hook),
        10 => Just(Op::Round),
        3 => unit().prop_map(Op::Discard),
        2 => unit().prop_map(Op::Kill),
        2 => unit().prop_map(Op::Lead),
        2 => unit().prop_map(Op::Stop),
        1 => Just(Op::Start),
        6 => (1..700u64).prop_map(Op::Pass),
        2 => Just(Op::Settle),
        2 => Just(Op::Fortnight),
        2 => prop::sample::select(&["auto", "own", "relation"][..]).prop_map(Op::Authority),
        3 => prop::bool::weighted(0.7).prop_map(Op::ByRole),
        4 => prop::sample::select(&PREFIXES[..]).prop_map(Op::Prefixes),
        1 => prop::bool::weighted(0.3).prop_map(Op::Invalid),
        4 => application().prop_map(Op::Relate),
        2 => application().prop_map(Op::Unrelate),
        1 => (application(), any::<bool>()).prop_map(|(one, is_hidden)| Op::Hide(one, is_hidden)),
        2 => Just(Op::Renew),
        3 => prop::sample::select(&Wish::ALL[..]).prop_map(Op::Send),
        2 => (0..PEOPLE.len()).prop_map(Op::Pack),
        3 => (0..8usize).prop_map(Op::Revoke),
        1 => Just(Op::LoseSecret),
        1 => Just(Op::SaveSnapshot),
        2 => Just(Op::Restore),
        1 => Just(Op::ChangeServerCa),
        1 => Just(Op::Age),
        3 => Just(Op::RotateCa),
        3 => Just(Op::Upgrade),
    ]
}

fn happen(cluster: &mut Cluster, op: Op) {
    let count = cluster.units.len();
    match op {
        Op::Advance(at) => drop(cluster.advance(at % count, true)),
        Op::Hook(at) => cluster.hook(at % count),
        Op::Round => (0..count).for_each(|at| cluster.hook(at)),
        Op::Discard(at) => while cluster.advance(at % count, false) {},
        Op::Kill(at) => cluster.kill(at % count),
        Op::Lead(at) => cluster.lead(at % count),
        Op::Stop(at) => cluster.stop(at % count),
        Op::Start => cluster.is_stuck = false,
        Op::Pass(seconds) => cluster.now_s += seconds,
        Op::Settle => cluster.settle(),
        Op::Fortnight => {
            cluster.settle();
            cluster.now_s += 14 * 86_400;
        }
        Op::Authority(value) => cluster.configure("client_authority", value),
        Op::ByRole(true) => cluster.configure("client_access", "by_role"),
        Op::ByRole(false) => {
            cluster.configure("client_prefixes", "");
            cluster.configure("client_access", "full");
        }
        Op::Prefixes(value) => {
            cluster.configure("client_access", "by_role");
            cluster.configure("client_prefixes", value);
        }
        Op::Invalid(is_invalid) => cluster.configure("snapshot_count", if is_invalid { "many" } else { "" }),
        Op::Relate(one) => cluster.relate(APPLICATIONS[one].0),
        Op::Unrelate(one) => cluster.unrelate(APPLICATIONS[one].0),
        Op::Hide(one, is_hidden) => cluster.hide(APPLICATIONS[one].0, is_hidden),
        Op::Renew => cluster.renew(),
        Op::Send(wish) => cluster.send(wish),
        Op::Pack(one) => cluster.pack(PEOPLE[one]),
        Op::Revoke(one) => drop(cluster.revoke(one % cluster.clients.len())),
        Op::LoseSecret => cluster.lose_secret(),
        Op::SaveSnapshot => cluster.snapshot = cluster.users.clone(),
        Op::Restore => cluster.restore(),
        Op::ChangeServerCa => cluster.change_server_ca(),
        Op::Age => cluster.age(),
        Op::RotateCa => cluster.rotate_ca(),
        Op::Upgrade => cluster.upgrade(),
    }
    cluster.judge();
}

/// Clusters of one and of three units: right after the refresh, and with `by_role` and all kinds of clients. All
/// run etcd 3.4, on which only an earlier release would have admitted those clients.
static STARTS: LazyLock<Vec<Cluster>> = LazyLock::new(|| {
    let confined = |units| {
        let mut cluster = Cluster::inherited(units);
        cluster.upgrade();
        let ops =
            [Op::Prefixes(PREFIXES[1]), Op::Relate(1), Op::Relate(3), Op::Settle, Op::Pack(0), Op::Settle];
        ops.into_iter().for_each(|op| happen(&mut cluster, op));
        cluster.install("3.4.23");
        cluster.settle();
        cluster
    };
    vec![Cluster::inherited(1), Cluster::inherited(3), confined(1), confined(3)]
});

/// The first promise that is broken. The operator's last words must come true while a member is still down, as far as
/// they need no restart, and then entirely.
fn play(start: usize, ops: &[Op]) -> Result<(), String> {
    let mut cluster = STARTS[start].clone();
    ops.iter().for_each(|op| happen(&mut cluster, *op));
    cluster.end_mistakes();
    cluster.settle();
    cluster.judge_users();
    cluster.judge_revoked_watches();
    cluster.is_stuck = false;
    cluster.settle();
    cluster.upgrade_if_advised();
    cluster.settle();
    cluster.judge_end();
    cluster.fault.map_or(Ok(()), Err)
}

#[test]
fn sequences_that_have_found_a_fault_pass() {
    use Op::*;
    let confine = Prefixes(PREFIXES[3]);
    let all: [(usize, &[Op]); 21] = [
        (3, &[Unrelate(3), Send(Wish::Of("shop", "/rogue/")), Advance(0), Pack(0), Advance(0)]),
        (3, &[Unrelate(3), Send(Wish::Of("shop", "/rogue/")), Restore, Advance(0)]),
        (3, &[Stop(1), Revoke(3)]),
        (
            2,
            &[
                SaveSnapshot,
                ByRole(false),
                Advance(0),
                ByRole(true),
                Authority("relation"),
                Relate(2),
                Hook(0),
                Advance(0),
                Restore,
            ],
        ),
        (1, &[ChangeServerCa, Restore, Hide(0, true), Settle, Pass(300)]),
        (1, &[Age, Hook(0), Hook(1), Advance(2), RotateCa]),
        (1, &[Age, Hook(0), Hook(1), Discard(2), RotateCa, Hook(0), Hook(1)]),
        (2, &[LoseSecret, Hook(0), Pack(0)]),
        (3, &[confine, LoseSecret, Round, LoseSecret]),
        (0, &[Relate(3), Prefixes(PREFIXES[5]), Settle, Prefixes(PREFIXES[2])]),
        (3, &[ByRole(false), Relate(2), Stop(0)]),
        (0, &[Hide(0, true), ChangeServerCa, Settle]),
        (0, &[confine, Round, LoseSecret, Pass(600)]),
        (0, &[ByRole(true), Hook(0), ByRole(false), Advance(0), LoseSecret]),
        (0, &[confine, Settle, Authority("relation"), Revoke(0), Advance(0)]),
        (3, &[ByRole(false), Advance(0), Restore]),
        (0, &[ByRole(true), Settle, SaveSnapshot, Relate(1), Advance(0), Invalid(true), Restore]),
        (2, &[Invalid(true), Revoke(1), Restore, Restore]),
        (3, &[ByRole(false), Discard(0), ByRole(true), Stop(0)]),
        (2, &[SaveSnapshot, Relate(2), ByRole(false), Advance(0), Restore]),
        (
            3,
            &[
                Lead(2),
                Unrelate(3),
                Relate(2),
                Prefixes("*=/sandbox/ k8s=*"),
                Discard(2),
                Revoke(5),
                Authority("relation"),
                Hook(2),
                Prefixes(PREFIXES[1]),
            ],
        ),
    ];
    for (start, ops) in all {
        assert_eq!(play(start, ops), Ok(()), "{ops:?}");
        assert_eq!(play(start, &[&[Upgrade], ops].concat()), Ok(()), "after an upgrade: {ops:?}");
    }
}

#[test]
fn a_client_stays_restricted_if_the_secret_is_lost_after_a_failed_hook() {
    use Op::*;
    let restricted = [Upgrade, LoseSecret, Advance(0), Pack(0), Prefixes(PREFIXES[3]), Hook(0), Pass(600)];
    assert_eq!(play(2, &[&restricted[..], &[Discard(0), LoseSecret]].concat()), Ok(()));
}

#[test]
fn users_stay_on_while_a_running_hook_is_about_to_trust_a_consumer() {
    use Op::*;
    let ops = [Authority("own"), Relate(3), Settle, ByRole(true), Restore, Advance(1), ByRole(false)];
    assert_eq!(play(1, &ops), Ok(()));
    assert_eq!(play(1, &[&[Upgrade], &ops[..]].concat()), Ok(()));
}

#[test]
fn a_single_unit_does_not_trust_a_retired_generation_again_in_the_hook_that_dropped_it() {
    use Op::*;
    let unfinished = [RotateCa, Authority("relation"), ByRole(false), Advance(0), Relate(2), ByRole(true)];
    assert_eq!(play(2, &[&unfinished[..], &[Fortnight, LoseSecret]].concat()), Ok(()));
}

#[test]
fn exactly_those_get_in_who_should() {
    let cases = (0..4usize, prop::collection::vec(ops(), 0..50));
    explore(Effort { cases: 40, max_shrink_iters: 300 }, cases, |(start, ops)| play(start, &ops));
}
