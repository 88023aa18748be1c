//! Says where history may be that this unit's backup store lacks: in another unit's own store, or still in etcd.

mod copy;
mod restoring;
mod words;

use std::path::Path;

use anyhow::{Error, Result};
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::catalog::{Source, history};
use etcd_charm_backups::restore::refusal::{BadRequest, Unavailable};
use etcd_charm_backups::service::state_file;
use etcd_charm_backups::undo::detect::log_range::NoLog;
use etcd_charm_ports::paths::backups::{BUILT_IN, WORK};
use etcd_charm_rules::decide::backups::other_units::{self, Need, OwnStore, Referral};
use etcd_charm_rules::world::World;

pub(crate) use self::words::Words;
use super::{NoStore, Opened, settings};
use crate::act::is_store_paused;
use crate::actions::report::WithNext;
use crate::actions::restore::stored::StoredState;

/// The need for something that precedes the first backup in this unit's store.
const BEGINNING: Need = Need::Since(0);

/// A refusal for this application's backups, with advice about those of other applications in the same store.
#[derive(Debug, thiserror::Error)]
#[error("{cause}; {advice}")]
pub(crate) struct WithOtherSources {
    pub cause: Unavailable,
    pub advice: String,
}

fn refusal(error: &Error) -> Option<&Unavailable> {
    error.downcast_ref::<WithOtherSources>().map(|refused| &refused.cause).or(error.downcast_ref())
}

/// What this unit's store lacks, if that is the cause of this error.
fn need_of(error: &Error) -> Option<Need> {
    use Unavailable::*;
    if let Some(refused) = refusal(error) {
        return match refused {
            RevisionTooEarly(_) | TimeTooEarly(_) => Some(BEGINNING),
            NoBackup | DamagedBackup(_) | MissingBackup(_) | SuspectBackup(_) => Some(Need::Missing),
            LogEnds { .. } | Hole { .. } | RecordedLate { .. } => Some(Need::Missing),
            TimeAfterLog { .. } | TimeInHole { .. } => Some(Need::Missing),
            BackupTooLate { .. } | TimelinesDiffer(_) | TimelineMayHaveBegun { .. } | WrongClock(_) => None,
            AmbiguousRevision { .. } => None,
        };
    }
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(BadRequest::OnlyOtherSources(_)), _) | (_, Some(NoLog::NoBackups)) => Some(BEGINNING),
        (Some(BadRequest::UnknownBackup(id)), _) => {
            Some(Need::Backup { revision: id.revision, at_ms: id.at.as_millis() })
        }
        (_, Some(NoLog::OfPeriod(_))) => Some(Need::Missing),
        _ => None,
    }
}

/// The other units that may meet this need, if `source` is this application's folder in this unit's store.
pub(crate) fn refer(world: &World, source: &Source, need: Need) -> Option<Referral> {
    if settings(&world.host)?.source != source.name {
        return None;
    }
    other_units::refer(world, &own_store(source), need)
}

fn own_store(source: &Source) -> OwnStore {
    let histories = history::all(source);
    let newest_backup = histories.iter().find_map(|history| history.whole_fulls().next_back());
    OwnStore {
        sharers: source.members.clone(),
        first_s: source.fulls().map(|full| full.id.at.as_secs()).min(),
        newest_backup: newest_backup.map(|full| full.id.published(full.timeline)),
        end: history::end(&histories),
        was_paused: was_paused(),
    }
}

/// Whether this unit's built-in store lacks recent writes because it was paused.
pub(crate) fn was_paused() -> bool {
    is_store_paused() || state_file::read(Path::new(WORK)).was_paused()
}

/// What an action on the backup store was asked for.
pub(crate) struct Request<'a> {
    pub world: &'a World,
    /// The parameter `source`.
    pub source: &'a str,
    pub words: Option<Words>,
}

impl Request<'_> {
    /// Completes the refusal of `list-changes` or `restore-keys`, which work on any unit. `ending` follows the error.
    pub async fn advise_undo(&self, action: &str, error: Error, ending: &str) -> Error {
        let clauses = self.retired_store(&error) + &self.despite_suspicion(action, "", &error);
        let mut why = format!("{error:#}{ending}{clauses}");
        let precedes_backups = need_of(&error) == Some(BEGINNING) || error.is::<NoLog>();
        let has_no_backup = error.is::<NoStore>() || error.downcast_ref() == Some(&Unavailable::NoBackup);
        let is_running = self.world.own_status().is_some();
        if is_running && self.source.is_empty() && (precedes_backups || has_no_backup) {
            why = format!(
                "etcd may still have the keys until its next compaction, which Kubernetes runs within ten minutes: \
                 first save them with juju run {} snapshot --wait=30m, and read them on that unit with etcdctl get \
                 --rev=REVISION --prefix PREFIX; {why}",
                self.world.unit
            );
        }
        let referral = self.referral_for(&error).await;
        let Some((referral, words)) = referral.zip(self.words.as_ref()) else { return Error::msg(why) };
        let next = referral.command(action, &words.to_string());
        WithNext { why: format!("{why}; {}: {next}", referral.may_have("the keys")), next }.into()
    }

    /// The units that may have what this error misses.
    async fn referral_for(&self, error: &Error) -> Option<Referral> {
        let need = need_of(error)?;
        let source = self.list_own_directory(Depth::LATEST).await.ok()??;
        refer(self.world, &source, need)
    }

    /// Lists this application's backups; `None` unless they are meant, and other units may have a store of their own.
    async fn list_own_directory(&self, depth: Depth) -> Result<Option<Source>> {
        let Some(own) = settings(&self.world.host) else { return Ok(None) };
        let is_meant = ["", own.source.as_str()].contains(&self.source.trim_matches('/'));
        if !is_meant || own.location.directory().is_none() {
            return Ok(None);
        }
        let opened = Opened::for_report(&self.world.host, &self.world.unit)?;
        listing::source(&opened.store, &own.source, depth).await.map(Some)
    }

    /// The clause that names the built-in store, if another store has replaced it and lacks the time before that.
    fn retired_store(&self, error: &Error) -> String {
        let host = &self.world.host;
        let is_kept = settings(host)
            .is_some_and(|own| !own.location.is_built_in() && host.daemons.built_in.has(&own.source));
        if !is_kept || !self.source.is_empty() || need_of(error) != Some(BEGINNING) {
            return String::new();
        }
        format!(
            "; this unit still has its earlier built-in store in {BUILT_IN}, which etcd-backupctl can read"
        )
    }

    /// The clause with the request that uses a suspect backup all the same. `preview` keeps it from changing anything.
    fn despite_suspicion(&self, action: &str, preview: &str, error: &Error) -> String {
        let (Some(Unavailable::SuspectBackup(id)), Some(words)) = (refusal(error), &self.words) else {
            return String::new();
        };
        format!(
            "; to use that backup anyway: juju run {} {action}{}{} backup-id={id}{preview} --wait=30m",
            self.world.unit,
            words.without(&["backup-id"]),
            StoredState::words(self.source, "")
        )
    }
}
