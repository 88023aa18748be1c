//! The life of a pair, and when it is renewed. It is the same for a server's pair, the shared client pair, each
//! client's own and the application's authority, whoever signs them.

use etcd_charm_ports::tls::{self, Certificate, DAY_S};

use crate::relations::authority::{Draft, ServerCaRecord};

/// How far a pair is through its lifetime. This does not say whether anybody trusts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PairState {
    /// Its certificate cannot be read.
    Unreadable,
    /// It is not valid yet: some clock is wrong.
    Early,
    /// It is in the first two thirds of its lifetime.
    Good,
    /// It is time to renew it.
    Due,
    /// Half of the last third is over too. A pair that is renewed on time never gets here.
    Overdue,
    /// Its lifetime is over.
    Expired,
}

impl PairState {
    /// The state at `now_s` of the pair with this certificate (PEM).
    pub fn of(certificate: &str, now_s: u64) -> PairState {
        let Some(leaf) = Certificate::leaf(certificate) else { return PairState::Unreadable };
        let now_s = tls::seconds(now_s);
        match (leaf.is_valid(now_s), leaf.is_due(now_s)) {
            (false, false) => PairState::Early,
            (true, false) => PairState::Good,
            (true, true) if now_s < leaf.overdue_s() => PairState::Due,
            (true, true) => PairState::Overdue,
            (false, true) => PairState::Expired,
        }
    }

    /// Whether it is within its lifetime.
    pub fn is_valid(self) -> bool {
        matches!(self, PairState::Good | PairState::Due | PairState::Overdue)
    }

    /// Whether the time to renew it has come, or has passed.
    pub fn is_due(self) -> bool {
        self == PairState::Due || self.is_overdue()
    }

    /// Whether it should have been replaced by now.
    pub fn is_overdue(self) -> bool {
        matches!(self, PairState::Overdue | PairState::Expired | PairState::Unreadable)
    }
}

/// Whether a certificate that was requested at `asked_s` and received has to be requested again: two thirds
/// of its validity since then are over. One that was never valid here is requested again only after a day:
/// some clock was wrong, and an immediate request would get the same answer.
pub fn wants_successor(pem: &str, asked_s: u64, now_s: u64) -> bool {
    let Some(certificate) = Certificate::leaf(pem) else { return false };
    let is_due = successor_due_s(pem, asked_s, now_s).is_some_and(|due_s| now_s >= due_s);
    let is_recent = asked_s <= now_s && tls::seconds(now_s - asked_s) < DAY_S;
    is_due || (!certificate.is_valid(tls::seconds(now_s)) && !is_recent)
}

/// When those two thirds are over.
pub fn successor_due_s(pem: &str, asked_s: u64, now_s: u64) -> Option<u64> {
    let certificate = Certificate::leaf(pem)?;
    // If the clock was wrong at the time of the request, that time says nothing.
    let asked_s = if asked_s <= now_s { tls::seconds(asked_s) } else { i64::MIN };
    let begin_s = certificate.not_before_s.max(asked_s);
    let life_s = certificate.not_after_s.saturating_sub(begin_s);
    (life_s > 0).then(|| u64::try_from(begin_s.saturating_add(life_s / 3 * 2)).unwrap_or(0))
}

impl ServerCaRecord {
    /// Whether a new authority has to be created: there is none, it is retired or due, or it is not valid yet,
    /// because a clock was wrong when it was created.
    pub fn wants_authority(&self, now_s: u64) -> bool {
        self.is_retired
            || self.certificate.as_ref().is_none_or(|pem| PairState::of(pem, now_s) != PairState::Good)
    }

    /// The record as it will be once Juju has stored the leader's draft, if that is to replace the current
    /// authority.
    pub fn with(&self, draft: Option<&Draft>, now_s: u64) -> ServerCaRecord {
        match draft {
            Some(draft) if self.is_replaced_by(draft, now_s) => ServerCaRecord {
                certificate: Some(draft.certificate.clone()),
                client: Some(draft.client.clone()),
                ..ServerCaRecord::default()
            },
            _ => self.clone(),
        }
    }

    /// A draft counts only if an authority is wanted, and no longer once the record contains it.
    pub fn is_replaced_by(&self, draft: &Draft, now_s: u64) -> bool {
        self.wants_authority(now_s) && self.certificate.as_deref() != Some(&draft.certificate)
    }
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::tls::{Authority, Request, Validity};

    use super::*;
    use crate::relations::certificates::Pair;

    const VALIDITY: Validity =
        Validity { not_before_s: 2_000_000_000, not_after_s: 2_000_000_000 + 9 * DAY_S };
    const NOW_S: u64 = 2_000_000_100;

    fn draft() -> Draft {
        let made = Authority::create("etcd", VALIDITY).unwrap();
        let client = Pair { certificate: "PEM".to_owned(), key: "PEM".to_owned() };
        Draft { certificate: made.certificate_pem, key: made.key_pem, client }
    }

    #[test]
    fn a_pair_passes_through_its_states_in_order() {
        let pem = draft().certificate;
        let states = [0, 6, 8, 9].map(|days| PairState::of(&pem, NOW_S + days * 86_400));
        assert_eq!(states, [PairState::Good, PairState::Due, PairState::Overdue, PairState::Expired]);
        assert_eq!(PairState::of(&pem, NOW_S - 101), PairState::Early);
        assert_eq!(PairState::of("nonsense", NOW_S), PairState::Unreadable);
    }

    #[test]
    fn a_draft_counts_until_the_record_has_an_authority() {
        let (one, other) = (draft(), draft());
        let none = ServerCaRecord::default();
        let with = none.with(Some(&one), NOW_S);
        assert_eq!(with.certificate.as_deref(), Some(one.certificate.as_str()));
        assert!(!with.is_replaced_by(&one, NOW_S) && !with.is_replaced_by(&other, NOW_S));
        let old = NOW_S + 7 * 86_400;
        assert!(with.is_replaced_by(&other, old), "two thirds of its lifetime are over");
        assert!(!with.is_replaced_by(&one, old), "it is the same one");
        assert!(with.is_replaced_by(&other, NOW_S - 101), "the clock was ahead when it was created");
    }

    /// The clock of the authority's machine was a year ahead or behind.
    #[test]
    fn a_certificate_that_was_never_valid_is_requested_again_after_a_day() {
        let signed = |begin_s: i64| {
            let life = Validity { not_before_s: begin_s, not_after_s: begin_s + 300 * DAY_S };
            let asked = Request::new("etcd-0", &[]).unwrap();
            draft().authority().sign_member(&asked.csr_pem, "etcd-0", &[], life).unwrap()
        };
        for useless in [VALIDITY.not_before_s + 365 * DAY_S, VALIDITY.not_before_s - 365 * DAY_S].map(signed)
        {
            assert!(!wants_successor(&useless, NOW_S, NOW_S + 86_399));
            assert!(wants_successor(&useless, NOW_S, NOW_S + 86_400));
            assert!(wants_successor(&useless, NOW_S + 1, NOW_S), "this unit's own clock was ahead");
        }
    }
}
