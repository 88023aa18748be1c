//! A change of CAs under a running cluster, during which any two members that must talk always trust each other. The
//! server CA changes by these rules, and so do the member CA and the client CA:
//!
//! 1. Trust every CA that any unit needs. etcd reads its CAs only at start, so this is a rolling restart.
//! 2. Switch to new certificates once every member trusts their CA. etcd reads them at the next handshake, so this
//!    needs no restart.
//! 3. Drop the CAs that no unit needs any more: another rolling restart.
//!
//! What the units publish shows how far a change has got; nothing else remembers it.

use etcd_charm_ports::etcd::Member;
use etcd_charm_ports::tls::Bundle;

use crate::relations::ca_trust::UnitTrust;
use crate::relations::port_trust::Trust;
use crate::world::naming::called;
use crate::world::{Peer, World};

/// A set of CAs. Each unit publishes two such sets: what it trusts, and what it needs.
pub(crate) trait Cas: Sized {
    /// What a unit's running server trusts, if the unit has said so.
    fn trusted(peer: &Peer) -> Option<&Self>;
    /// What a unit needs all members to trust, if the unit has said so.
    fn needed(peer: &Peer) -> Option<&Self>;
    /// The union of both sets.
    fn with(&self, more: &Self) -> Self;
    fn includes(&self, other: &Self) -> bool;
}

/// Server CAs. They are sorted, so that all units write the same file.
impl Cas for Bundle {
    fn trusted(peer: &Peer) -> Option<&Bundle> {
        peer.trust.trusted.as_ref()
    }
    fn needed(peer: &Peer) -> Option<&Bundle> {
        peer.trust.needed.as_ref()
    }
    fn with(&self, more: &Bundle) -> Bundle {
        self.union(more).sorted()
    }
    fn includes(&self, other: &Bundle) -> bool {
        self.contains_all(other)
    }
}

/// What the two ports trust.
impl Cas for Trust {
    fn trusted(peer: &Peer) -> Option<&Trust> {
        Some(&peer.port_trust.trusted)
    }
    fn needed(peer: &Peer) -> Option<&Trust> {
        peer.port_trust.are_known().then_some(&peer.port_trust.needed)
    }
    fn with(&self, more: &Trust) -> Trust {
        self | more
    }
    fn includes(&self, other: &Trust) -> bool {
        self.is_superset(other)
    }
}

/// Rule 1: the CAs to trust, which are `own` together with those that any other unit needs.
pub(crate) fn needed<T: Cas>(w: &World, own: T) -> T {
    w.peers.existing().filter_map(|(_, peer)| T::needed(peer)).fold(own, |all, more| all.with(more))
}

/// Whether `peer` has said that its server trusts all of these CAs.
pub(crate) fn trusts<T: Cas>(peer: &Peer, cas: &T) -> bool {
    T::trusted(peer).is_some_and(|trusted| trusted.includes(cas))
}

/// Whether `peer` has said what it needs, and needs no CA but these.
pub(crate) fn needs_only<T: Cas>(peer: &Peer, cas: &T) -> bool {
    T::needed(peer).is_some_and(|needed| cas.includes(needed))
}

/// Rule 2: whom the switch to certificates of these CAs waits for.
pub(crate) fn who_does_not_trust<T: Cas>(w: &World, cas: &T) -> Option<String> {
    who_does_not(w, |peer| trusts(peer, cas))
}

/// Rule 3: whom dropping all but these CAs waits for.
pub(crate) fn who_needs_more<T: Cas>(w: &World, cas: &T) -> Option<String> {
    who_does_not(w, |peer| needs_only(peer, cas))
}

/// Whether `peer` may have certificates. A unit publishes its CAs once it has some, and one whose databag cannot be
/// read may have some too.
pub(crate) fn may_have_certificates(peer: &Peer) -> bool {
    peer.unread.is_some() || peer.trust != UnitTrust::default()
}

/// The name of the first other member, or joining unit, for which `does` is not known to hold; `None` if it holds for
/// all. Unless a quorum confirms the members, the answer is "a quorum".
pub(crate) fn who_does_not(w: &World, does: impl Fn(&Peer) -> bool) -> Option<String> {
    let Some(members) = w.members() else { return Some("a quorum".to_owned()) };
    let is_known = |member: &Member| {
        member.name == w.member_name()
            || w.peers.existing().any(|(unit, peer)| unit.member_name() == member.name && does(peer))
    };
    if let Some(member) = members.iter().find(|member| !is_known(member)) {
        return Some(called(w, member));
    }
    // A unit that is about to become a member counts too, once it has its certificates.
    let mut joining = w.peers.existing().filter(|(_, peer)| may_have_certificates(peer));
    joining.find(|(_, peer)| !does(peer)).map(|(unit, _)| unit.to_string())
}
