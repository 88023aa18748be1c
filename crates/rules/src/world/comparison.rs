//! What the voters' data is at one revision, and what follows from that. Invariants: only a majority of all voters can
//! call a member's data wrong; and a member that could not be compared is never taken to agree.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{ClusterId, Hash, Member, MemberId, Version};
use serde::{Deserialize, Serialize};

use super::quorum::quorum;

/// What one voter has at the revision of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Contents {
    /// All its keys, with their history.
    #[display("{_0}")]
    Hashed(Hash),
    /// It has applied the same log as the others, and has come to fewer revisions.
    #[display("too few revisions")]
    Behind,
    /// It has come to more.
    #[display("too many revisions")]
    Ahead,
}

/// One voter's answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// Its etcd.
    pub version: Version,
    /// Its data.
    pub contents: Contents,
}

/// Every voter, with its answer or why it gave none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison(pub Vec<(Member, Result<Answer, String>)>);

/// The result of a [`Comparison`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// All voters have the same data.
    Same,
    /// Some do not.
    Diverged(Divergence),
    /// Neither is proved, for this reason.
    Unknown(String),
}

/// Members whose data differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Divergence {
    /// These differ from a majority that agrees.
    Odd(BTreeSet<MemberId>),
    /// These were compared, and no majority agrees.
    Split(BTreeSet<MemberId>),
}

impl Comparison {
    fn answers(&self) -> impl Iterator<Item = (MemberId, &Answer)> {
        self.0.iter().filter_map(|(member, answer)| Some((member.id, answer.as_ref().ok()?)))
    }

    fn hashes(&self) -> impl Iterator<Item = Hash> {
        self.answers().filter_map(|(_, answer)| match answer.contents {
            Contents::Hashed(hash) => Some(hash),
            Contents::Behind | Contents::Ahead => None,
        })
    }

    /// The hash that a majority of all voters has.
    pub fn agreed(&self) -> Option<Hash> {
        self.hashes().find(|one| self.hashes().filter(|other| other == one).count() >= quorum(self.0.len()))
    }

    /// The members of that majority.
    pub fn majority(&self) -> BTreeSet<MemberId> {
        let agreed = self.agreed().map(Contents::Hashed);
        self.answers().filter(|(_, answer)| Some(answer.contents) == agreed).map(|(id, _)| id).collect()
    }

    /// A hash covers the history since the last compaction, and versions differ in what they keep of that.
    pub fn verdict(&self) -> Verdict {
        if !are_equal(self.hashes().map(|hash| hash.compacted)) {
            return Verdict::Unknown("the members have not compacted at the same revision".to_owned());
        }
        if are_equal(self.answers().map(|(_, answer)| answer.contents)) {
            let mut silent =
                self.0.iter().filter_map(|(member, answer)| Some((&member.name, answer.as_ref().err()?)));
            return silent.next().map_or(Verdict::Same, |(name, why)| {
                Verdict::Unknown(format!("{name} returned no hash: {why}"))
            });
        }
        if !are_equal(self.answers().map(|(_, answer)| &answer.version)) {
            return Verdict::Unknown(
                "the members' hashes differ, but the members also run different versions of etcd".to_owned(),
            );
        }
        let compared: BTreeSet<MemberId> = self.answers().map(|(id, _)| id).collect();
        let majority = self.majority();
        Verdict::Diverged(if majority.is_empty() {
            Divergence::Split(compared)
        } else {
            Divergence::Odd(&compared - &majority)
        })
    }

    /// The finding after this comparison, given the one `before` it. A majority's finding outlasts that majority, as
    /// long as the members that it does not name agree with each other.
    pub fn finding(&self, before: Option<&Divergence>) -> Option<Divergence> {
        match (self.verdict(), before) {
            (Verdict::Same, _) => None,
            (Verdict::Unknown(_), _) => before.cloned(),
            (Verdict::Diverged(found), Some(Divergence::Odd(named))) => Some(self.merge(found, named)),
            (Verdict::Diverged(found), _) => Some(found),
        }
    }

    fn merge(&self, found: Divergence, named: &BTreeSet<MemberId>) -> Divergence {
        let others = self.answers().filter(|(id, _)| !named.contains(id));
        let others_agree = are_equal(others.map(|(_, answer)| answer.contents));
        match found {
            // A member that is down stays named.
            Divergence::Odd(odd) => Divergence::Odd(&odd | &(named - &self.majority())),
            Divergence::Split(_) if others_agree => Divergence::Odd(named.clone()),
            Divergence::Split(_) => found,
        }
    }

    /// Why this comparison does not let a hook replace the `own` member.
    pub fn why_not_outvoted(&self, own: MemberId) -> Option<String> {
        for (member, answer) in &self.0 {
            match answer {
                Err(why) => return Some(format!("{} could not be compared: {why}", member.name)),
                Ok(answer) if member.id == own && answer.contents == Contents::Ahead => {
                    return Some(
                        "it has more revisions than the others, and so may be the only one with some writes"
                            .to_owned(),
                    );
                }
                Ok(_) => {}
            }
        }
        match self.verdict() {
            Verdict::Diverged(Divergence::Odd(odd)) if odd == [own].into() => None,
            Verdict::Diverged(_) => Some("it is not the only member whose data differs".to_owned()),
            Verdict::Same => Some("all members have the same data again".to_owned()),
            Verdict::Unknown(why) => Some(why),
        }
    }

    /// A line for each voter.
    pub fn lines(&self) -> String {
        let lines = self.0.iter().map(|(member, answer)| match answer {
            Ok(answer) => format!("{}: {}", member.name, answer.contents),
            Err(why) => format!("{}: {why}", member.name),
        });
        Vec::from_iter(lines).join("\n")
    }
}

fn are_equal<T: PartialEq>(mut all: impl Iterator<Item = T>) -> bool {
    all.next().is_none_or(|first| all.all(|other| other == first))
}

/// The key in etcd that holds a [`Record`] while the last comparison has found a divergence. Hooks and backup services
/// of all units learn it there.
pub const RECORD_KEY: &str = "etcd-charm/divergence";

/// The value of [`RECORD_KEY`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// A restore may bring back another cluster's record.
    pub cluster: ClusterId,
    /// What was found.
    pub divergence: Divergence,
}

impl Record {
    /// What still holds for this cluster with these members. A member whose data is replaced gets a new id.
    pub fn standing(&self, cluster: ClusterId, present: &BTreeSet<MemberId>) -> Option<Divergence> {
        match &self.divergence {
            _ if self.cluster != cluster || present.len() < 2 => None,
            Divergence::Odd(odd) => Some(odd & present).filter(|odd| !odd.is_empty()).map(Divergence::Odd),
            Divergence::Split(all) => Some(all & present).filter(|all| all.len() > 1).map(Divergence::Split),
        }
    }
}

impl Divergence {
    /// What still holds of the value of [`RECORD_KEY`].
    pub fn standing(record: &[u8], cluster: ClusterId, members: &[Member]) -> Option<Divergence> {
        let record: Record = serde_json::from_slice(record).ok()?;
        record.standing(cluster, &members.iter().map(|member| member.id).collect())
    }

    /// Whether a majority has agreed on the data, and has not found this member's wrong.
    pub fn clears(&self, member: MemberId) -> bool {
        matches!(self, Divergence::Odd(odd) if !odd.contains(&member))
    }

    /// Whether a majority has found this member's data wrong.
    pub fn names(&self, member: MemberId) -> bool {
        matches!(self, Divergence::Odd(odd) if odd.contains(&member))
    }
}
