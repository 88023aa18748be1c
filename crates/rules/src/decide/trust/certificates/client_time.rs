//! Clients get their [`Delay`] twice during a change of the server CA: for the new CA before the members use it, and
//! for their new certificates before the members drop the old CA.
//!
//! A client reads any one unit, so its time begins when the last one has told it. Each unit records when it saw
//! that, and compares it only with its own clock.

use etcd_charm_ports::tls::{self, Bundle, Certificate};

use super::server_ca_progress::is_switching;
use crate::decide::trust::ca_waits::waiting_for_clients;
use crate::decide::trust::delay::{Delay, NEW_CERTIFICATES, WAITED_S};
use crate::decide::{Next, Waiting};
use crate::reason::{CaStep, Reason};
use crate::relations::ca_trust::{ClientsTold, UnitTrust};
use crate::relations::port_trust::{Anchor, generation};
use crate::world::{InstalledCertificates, Related, World};

/// Members switch this long before their certificates expire, in seconds: two regular checks.
pub(super) const BEFORE_EXPIRY_S: u64 = 600;

/// What clients have to load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientsMustLoad {
    Ca,
    Certificate,
}

/// A round of the change that clients must be ready for.
pub(super) struct Round<'a> {
    pub load: ClientsMustLoad,
    /// The new CAs.
    pub cas: &'a Bundle,
    /// This unit's files.
    pub certificates: &'a InstalledCertificates,
}

impl Round<'_> {
    /// `None` once the clients' time is over.
    pub fn wait_for_clients(&self, w: &World) -> Option<Next> {
        if !self.concerns_clients(w) {
            return None;
        }
        let (until_s, is_told) = (self.until_s(w), self.is_told(w));
        if is_told && w.now_s >= until_s {
            return None;
        }
        let reason = self.reason(w, until_s.max(w.now_s));
        let is_soon = is_told && until_s - w.now_s <= WAITED_S;
        Some(if is_soon { Next::Wait(Waiting::Clients(reason)) } else { Next::Done(reason) })
    }

    /// When the clients' time ends (Unix time, in seconds). A client whose relation cannot be read is told nothing, so
    /// it is waited for as long as the certificates allow, unless `ca_change_delay` is 0.
    pub fn until_s(&self, w: &World) -> u64 {
        let ends_s = if w.has_unread_credentials() && !Delay::is_waived(w) {
            u64::MAX
        } else {
            self.delay(w).ends_s(w)
        };
        ends_s.min(self.latest_s())
    }

    /// What this unit records. `is_ripe`: all other units have told their clients; `tells`: this hook writes to
    /// a client. A record stays while a member is briefly missing, so that the time does not begin again.
    pub fn record(&self, w: &World, is_ripe: bool, tells: bool) -> Option<ClientsTold> {
        // The other units may not have told a client whose relation cannot be read.
        if w.has_unread_credentials() {
            return None;
        }
        let tells = tells || self.concerns_named_clients(w);
        let has_begun = (is_ripe || self.recorded(w).is_some()) && (tells || self.is_told(w));
        (self.concerns_clients(w) && has_begun)
            .then(|| ClientsTold { what: self.name(), at_s: self.delay(w).since_s })
    }

    /// If only the client CA signs for clients, their certificates stay.
    pub fn concerns_clients(&self, w: &World) -> bool {
        let is_for_related =
            self.load == ClientsMustLoad::Ca || w.host.tls.port_trust.admits(&Anchor::ServerCaForClients);
        (is_for_related && w.has_clients()) || self.concerns_named_clients(w)
    }

    /// Named clients get the delay only if an operator has requested the change, and so is there to give them the new CA.
    /// Without a delay they have no time for that, so the change does not wait for another hook either.
    fn concerns_named_clients(&self, w: &World) -> bool {
        let is_requested = w.is_rotating() || is_switching(w);
        self.load == ClientsMustLoad::Ca && is_requested && w.has_named_clients() && !Delay::is_waived(w)
    }

    /// Juju passes nothing on before a hook ends.
    fn delay(&self, w: &World) -> Delay {
        let begun = Delay { since_s: w.now_s.saturating_sub(w.attempts.run_age_s) };
        if self.is_told(w) { self.recorded(w).unwrap_or(begun) } else { Delay::from_now(w) }
    }

    fn recorded(&self, w: &World) -> Option<Delay> {
        let told = ClientsTold::read(&w.peers.own).filter(|told| told.what == self.name());
        Delay::recorded(w, told.map(|told| told.at_s))
    }

    /// Whether an earlier hook of this unit has told every client that it has told anything.
    fn is_told(&self, w: &World) -> bool {
        let knows = |one: &Related| match self.load {
            ClientsMustLoad::Ca => {
                Some(Bundle::parse(one.published.get("client_ca")?).ok()?.contains_all(self.cas))
            }
            ClientsMustLoad::Certificate => {
                let pem = one.published.get("client_cert")?;
                let is_own = Certificate::leaf(pem).is_some_and(|leaf| generation(&leaf).is_some());
                Some(is_own || tls::issuers(pem, self.cas) != Bundle::default())
            }
        };
        // The operator cannot issue credentials, or see the deadline, before the hook that brings the new CA has ended.
        let is_published =
            UnitTrust::read(&w.peers.own).trusted.is_some_and(|cas| cas.contains_all(self.cas));
        w.related.iter().filter_map(knows).all(|knows| knows)
            && (is_published || !self.concerns_named_clients(w))
    }

    /// Expired certificates help no client.
    fn latest_s(&self) -> u64 {
        let last_s = |old: &Bundle| {
            let ends = old.certificates().iter().map(|authority| authority.not_after_s);
            ends.max().map_or(u64::MAX, |end_s| u64::try_from(end_s).unwrap_or(0))
        };
        let own = self.certificates;
        match self.load {
            ClientsMustLoad::Ca => own.not_after_s.min(last_s(&own.issuers)).saturating_sub(BEFORE_EXPIRY_S),
            ClientsMustLoad::Certificate => last_s(&own.trusted.without(self.cas)),
        }
    }

    /// Tells this round from the other, and from those of another change.
    fn name(&self) -> String {
        let load = if self.load == ClientsMustLoad::Ca { "ca" } else { "certificate" };
        let sorted = self.cas.clone().sorted();
        sorted
            .certificates()
            .iter()
            .fold(load.to_owned(), |name, one| format!("{name}-{:.16}", one.fingerprint))
    }

    /// `rotate-ca` has one window for both the new CA and the new certificates, which is its step 2.
    fn reason(&self, w: &World, until_s: u64) -> Reason {
        let (step, what) = match self.load {
            ClientsMustLoad::Ca if w.is_rotating() => (CaStep::Switch, "the new CA"),
            ClientsMustLoad::Ca => (CaStep::Trust, "the new CA"),
            ClientsMustLoad::Certificate => (CaStep::Switch, NEW_CERTIFICATES),
        };
        waiting_for_clients(w, step, what, until_s).into()
    }
}
