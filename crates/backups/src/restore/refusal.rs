//! Why a store cannot give what was asked for, and why what it gives may not be what was meant. Pure.

use crate::format::names::{Point, TimelineId};
use crate::front::{Front, Phrase};
use crate::time::Timestamp;

const LIST: Phrase = Phrase::new("list-backups", "etcd-backupctl list");
/// Parameters as they stand before a value.
pub(super) const REVISION: Phrase = Phrase::new("revision=", "--revision ");
const SOURCE: Phrase = Phrase::new("source=", "--source ");
pub(super) const BACKUP: Phrase = Phrase::new("backup-id=", "--backup ");
pub(super) const TIME: Phrase = Phrase::new("time=", "--time ");
const IDENTITY: Phrase = Phrase::new("identity=", "--identity");
const KEY_PLACE: Phrase = Phrase::new("the Juju secret or file", "the file");

/// What is wrong with the parameters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.in_words(Front::Charm))]
pub enum BadRequest {
    InvalidTime(String),
    FutureTime {
        given: String,
        now: Timestamp,
    },
    InvalidBackupId(String),
    UnknownBackup(Point),
    UnknownSource(String),
    /// The store has no backups, only these folders.
    NoSource(Vec<String>),
    SeveralSources(Vec<String>),
    /// This application's backup has no keys, and other applications have backups too.
    EmptyBackup {
        own: String,
        others: Vec<String>,
    },
    /// This application has no backups, but the store has these other sources.
    OnlyOtherSources(Vec<String>),
    NoKeyForLog,
    NoKeyForBackup {
        object: String,
        recipients: Vec<String>,
    },
}

/// A parameter's name alone.
fn name(parameter: Phrase, front: Front) -> &'static str {
    parameter.of(front).trim_end_matches(['=', ' '])
}

fn name_folders(folders: &[String]) -> String {
    const NAMED_MAX: usize = 10;
    let named: Vec<String> = folders.iter().take(NAMED_MAX).map(|name| format!("{name:?}")).collect();
    match folders.len() {
        0 => "no folders".to_owned(),
        1..=NAMED_MAX => format!("folders: {}", named.join(", ")),
        count => format!("folders: {} and {} more", named.join(", "), count - NAMED_MAX),
    }
}

impl BadRequest {
    pub fn in_words(&self, front: Front) -> String {
        let list = LIST.of(front);
        let time = name(TIME, front);
        let backup = name(BACKUP, front);
        let source = SOURCE.of(front);
        let identity = IDENTITY.of(front);
        let place = KEY_PLACE.of(front);
        match self {
            Self::InvalidTime(given) => format!(
                "{time}: {given:?}; accepted: a time with a time zone (2026-12-26T05:00:00Z, 2026-12-26 \
                 06:00 +0100), or a relative time such as 30m ago"
            ),
            Self::FutureTime { given, now } => format!(
                "{time}: {given} is in the future (it is now {now}); use {}latest for the latest \
                 state",
                REVISION.of(front)
            ),
            Self::InvalidBackupId(given) => {
                format!("{backup}: {given:?}; accepted: latest, or an ID from {list}")
            }
            Self::UnknownBackup(id) => format!(
                "{backup}: the backup store has no backup {id}, or its manifest {id}.json is missing; \
                 {list} shows the available backups"
            ),
            Self::UnknownSource(given) => {
                format!(
                    "{}: the backup store has no source {given:?}; {list} shows the available sources",
                    name(SOURCE, front)
                )
            }
            Self::NoSource(folders) => format!(
                "there are no backups here ({}): specify the path of an application's folder, such as \
                 etcd-3911cac5-0, or of its parent, and check that you can read it",
                name_folders(folders)
            ),
            Self::SeveralSources(all) => format!(
                "the backup store has several sources ({}): choose one with {source}NAME; {list} shows the \
                 backups in each",
                all.join(", ")
            ),
            Self::EmptyBackup { own, others } => format!(
                "the selected backup of this application has no keys: choose another application's backups \
                 with {} ({}), or confirm the empty backup with {source}{own}",
                source.trim_end(),
                if others.is_empty() { format!("see {list}") } else { others.join(", ") }
            ),
            Self::OnlyOtherSources(others) => format!(
                "this application has no backups: choose another application's backups with {} ({})",
                source.trim_end(),
                others.join(", ")
            ),
            Self::NoKeyForLog => {
                format!(
                    "the change log is encrypted: set {identity} to {place} that contains its private key"
                )
            }
            Self::NoKeyForBackup { object, recipients } => format!(
                "{object} is encrypted, and no private key for it was given: set {identity} to {place} that \
                 contains the key for {}",
                recipients.join(" or ").escape_debug()
            ),
        }
    }
}

/// Why the store does not have a state.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.in_words(Front::Charm))]
pub enum Unavailable {
    NoBackup,
    DamagedBackup(String),
    MissingBackup(String),
    SuspectBackup(Point),
    BackupTooLate { backup: Point, wanted: i64 },
    RevisionTooEarly(i64),
    LogEnds { folder: String, reached: i64, wanted: i64 },
    Hole { folder: String, reached: i64, end: i64 },
    AmbiguousRevision { revision: i64, timelines: [TimelineId; 2] },
    TimeTooEarly(Timestamp),
    TimelinesDiffer(Timestamp),
    TimelineMayHaveBegun { timeline: TimelineId, at: Timestamp },
    WrongClock(Timestamp),
    RecordedLate { at: Timestamp, certain: i64, possible: i64 },
    TimeAfterLog { at: Timestamp, last: Point },
    TimeInHole { at: Timestamp, before: i64, after: Option<i64> },
}

impl Unavailable {
    pub fn in_words(&self, front: Front) -> String {
        let revision = REVISION.of(front);
        let by_revision = format!("specify {} instead", revision.trim_end());
        let why = match self {
            Self::NoBackup => "there is no backup".to_owned(),
            Self::DamagedBackup(object) => format!("{object} is damaged"),
            Self::MissingBackup(object) => format!("{object} is missing"),
            Self::SuspectBackup(id) => format!(
                "{}, and the change log leads from no earlier backup; it is used only if {} names it",
                suspicion(*id),
                BACKUP.of(front).trim_end()
            ),
            Self::BackupTooLate { backup, wanted } => {
                format!("the backup {backup} is later than revision {wanted}")
            }
            Self::RevisionTooEarly(wanted) => {
                format!("there is no full backup at or before revision {wanted}")
            }
            Self::LogEnds { folder, reached, wanted } => {
                format!("the change log in {folder} ends at revision {reached}, before revision {wanted}")
            }
            Self::Hole { folder, reached, end } => format!(
                "the change log has a gap: the history that ends in {folder} has no intact object with \
                 revisions {} to {end}; {revision}{reached} is the last revision before the gap",
                reached + 1
            ),
            Self::AmbiguousRevision { revision, timelines: [earlier, later] } => format!(
                "revision {revision} has different data in the timelines {earlier} and {later}, which \
                 continue the same backup: specify {} instead; for a day after a revert, the health action \
                 shows the command that restores the lost writes",
                TIME.of(front).trim_end()
            ),
            Self::TimeTooEarly(at) => format!("there is no backup from or before {at}"),
            Self::TimelinesDiffer(at) => {
                format!("two timelines disagree about the state at {at}: {by_revision}")
            }
            Self::TimelineMayHaveBegun { timeline, at } => {
                format!("cannot determine whether the timeline {timeline} had begun by {at}: {by_revision}")
            }
            Self::WrongClock(at) => format!(
                "the timestamps around {at} are not in the same order as the revisions, so a clock was \
                 wrong: {by_revision}"
            ),
            Self::RecordedLate { at, certain, possible } => format!(
                "the change log was recorded with a delay around {at}: {revision}{certain} had been written \
                 by then, and {revision}{possible} may have been; choose one of these revisions"
            ),
            Self::TimeAfterLog { at, last } => format!(
                "the backup store may be missing writes made before {at}: {revision}{} at {} is the last \
                 revision that it has before that time",
                last.revision, last.at
            ),
            Self::TimeInHole { at, before, after } => {
                let mut why = format!(
                    "{at} is in a gap in the change log: {revision}{before} is the last revision before the \
                     gap"
                );
                why.extend(after.map(|after| format!(", and {revision}{after} is the first after it")));
                why
            }
        };
        format!("{why}; {}", see_list(front))
    }
}

fn suspicion(backup: Point) -> String {
    format!("the backup {backup} may have wrong values, because its member was later found to have diverged")
}

fn see_list(front: Front) -> String {
    format!("{} shows what can be restored", LIST.of(front))
}

/// Why a restored state may not be the one that the operator meant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Warning {
    ClusterIsAhead(i64),
    Unconfirmed,
    TimelineGoesFurther { timeline: TimelineId, revision: i64 },
    MayLackWrites,
    MayBeUndone(TimelineId),
    EarlierHistory,
    MemberIsBehind(i64),
    FailedDrill(Point),
    SuspectBackup(Point),
}

impl Warning {
    pub fn in_words(self, front: Front) -> String {
        match self {
            Self::ClusterIsAhead(revision) => {
                format!("the cluster had reached revision {revision}, which is not in the backup store")
            }
            Self::Unconfirmed => "the cluster could not confirm that this is its latest state".to_owned(),
            Self::TimelineGoesFurther { timeline, revision } => format!(
                "the timeline {timeline} had reached revision {revision}, which is not restored; {}",
                see_list(front)
            ),
            Self::MayLackWrites => {
                "this is the latest state in the backup store; writes made between this state and the \
                 requested time may be missing"
                    .to_owned()
            }
            Self::MayBeUndone(timeline) => format!(
                "this revision belongs to the timeline {timeline}; the cluster was later reverted to an \
                 earlier state, which may have undone this revision"
            ),
            Self::EarlierHistory => {
                "the cluster's current history has no backup yet: this backup belongs to an earlier history"
                    .to_owned()
            }
            Self::MemberIsBehind(revision) => format!(
                "this unit's member is only at revision {revision}: either the member is behind, or the \
                 cluster was reverted to an earlier state after this backup"
            ),
            Self::SuspectBackup(backup) => suspicion(backup),
            Self::FailedDrill(backup) => format!(
                "the drill of the backup {backup} has failed, so this may not be the data that the cluster \
                 had: check the data, or start from an earlier backup with {}",
                BACKUP.of(front).trim_end()
            ),
        }
    }
}
