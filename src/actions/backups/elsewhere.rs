//! Says where history may be that this unit's backup store lacks: in another unit's own store, or still in etcd.

use std::path::Path;

use anyhow::{Error, Result, anyhow};
use etcd_charm_backups::catalog::folders::Folders as _;
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::catalog::{Source, history};
use etcd_charm_backups::restore::refusal::{BadRequest, Unavailable};
use etcd_charm_backups::service::state_file;
use etcd_charm_backups::undo::command::parameter;
use etcd_charm_backups::undo::detect::log_range::NoLog;
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::lists::abridged;
use etcd_charm_ports::paths::OPERATOR_HOME;
use etcd_charm_ports::paths::backups::{BUILT_IN, COPY_PREFIX, WORK};
use etcd_charm_rules::decide::backups::other_units;
use etcd_charm_rules::world::World;
use serde::Serialize;
use serde_json::Value;

use super::{NoStore, Opened, settings};
use crate::act::is_store_paused;
use crate::actions::report::WithNext;

/// Which part of the history this unit's store lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lack {
    /// What precedes its first backup, which only a unit that began earlier can have.
    Beginning,
    /// A gap or the end, which any other unit may have recorded.
    Later,
}

impl Lack {
    /// The lack that is the cause of this error, if one is.
    fn of(error: &Error) -> Option<Lack> {
        if let Some(refused) = error.downcast_ref::<WithOtherSources>() {
            return Lack::of_refusal(&refused.cause);
        }
        if let Some(refused) = error.downcast_ref::<Unavailable>() {
            return Lack::of_refusal(refused);
        }
        match (error.downcast_ref(), error.downcast_ref()) {
            (Some(BadRequest::OnlyOtherSources(_)), _) | (_, Some(NoLog::NoBackups)) => Some(Lack::Beginning),
            (Some(BadRequest::UnknownBackup(_)), _) | (_, Some(NoLog::OfPeriod(_))) => Some(Lack::Later),
            _ => None,
        }
    }

    fn of_refusal(refused: &Unavailable) -> Option<Lack> {
        use Unavailable::*;
        match refused {
            RevisionTooEarly(_) | TimeTooEarly(_) => Some(Lack::Beginning),
            NoBackup | DamagedBackup(_) | MissingBackup(_) | LogEnds { .. } | Hole { .. } => {
                Some(Lack::Later)
            }
            RecordedLate { .. } | TimeAfterLog { .. } | TimeInHole { .. } => Some(Lack::Later),
            BackupTooLate { .. } | TimelinesDiffer(_) | TimelineMayHaveBegun { .. } | WrongClock(_) => None,
            AmbiguousRevision { .. } => None,
        }
    }
}

/// A refusal for this application's backups, with advice about those of other applications in the same store.
#[derive(Debug, thiserror::Error)]
#[error("{cause}; {advice}")]
pub(crate) struct WithOtherSources {
    pub cause: Unavailable,
    pub advice: String,
}

/// The other units that may have what this unit's store lacks, the one that began first at the front.
pub(crate) struct Holders {
    units: Vec<UnitName>,
    lack: Lack,
}

impl Holders {
    /// `None` if there is no such unit. `source` is this application's folder in this unit's store.
    pub fn of(world: &World, source: &Source, lack: Lack) -> Option<Holders> {
        if settings(&world.host)?.source != source.name {
            return None;
        }
        let mut holders = other_units::holders(world, &source.members);
        holders.retain(|holder| holder.is_earlier || lack == Lack::Later);
        let units: Vec<UnitName> = holders.into_iter().map(|holder| holder.unit).collect();
        (!units.is_empty()).then_some(Holders { units, lack })
    }

    /// The units that may have what this error misses. `named` is the action's parameter `source`.
    async fn for_error(world: &World, named: &str, error: &Error) -> Option<Holders> {
        let lack = Lack::of(error)?;
        let Opened { settings, store } = Opened::for_report(&world.host, &world.unit).ok()?;
        settings.location.directory()?;
        let name = if named.is_empty() { &settings.source } else { named.trim_matches('/') };
        let source = store.outline(name).await.ok()?;
        // What has expired here may still be on a unit that began later, but has more space.
        let has_expired = !source.expiries.is_empty();
        Holders::of(world, &source, lack)
            .or_else(|| Holders::of(world, &source, Lack::Later).filter(|_| has_expired))
    }

    fn first(&self) -> &UnitName {
        &self.units[0]
    }

    /// The names of the units, and why they may have `what`.
    pub fn may_have(&self, what: &str) -> String {
        let units = abridged(&self.units);
        match self.lack {
            Lack::Beginning => format!("the backups on {units} began earlier, and may have {what}"),
            Lack::Later => {
                format!("each unit has a store of its own, and the backups on {units} may have {what}")
            }
        }
    }

    /// The command that runs the action on the first of the units. `words` are its parameters, each after a blank.
    pub fn command(&self, action: &str, words: &str) -> String {
        format!("juju run {} {action}{words} --wait=30m", self.first())
    }

    /// The commands that copy the first unit's backups to this unit, and check their restore. The two folders must not be
    /// merged, since their timelines do not continue each other.
    fn copy_commands(&self, world: &World, words: &str) -> Option<String> {
        let settings = settings(&world.host)?;
        let directory = settings.location.directory()?;
        let (from, to) = (self.first(), &world.unit);
        let copy = format!("{COPY_PREFIX}{}-{}", from.member_name(), settings.source);
        let archive = format!("{OPERATOR_HOME}/{copy}.tar");
        let own = &settings.source;
        // The path has no quotes or backslashes, but it may have blanks and dollar signs.
        let enter = format!("cd {}", shlex::try_quote(directory).ok()?);
        let exec = |unit: &UnitName, script: String| {
            Some(format!("juju exec --unit {unit} --wait=30m -- {}", shlex::try_quote(&script).ok()?))
        };
        // tar exits with 1 if a directory has changed meanwhile, which the change log does every few seconds.
        let pack = format!(
            "umask 077 && {enter} && rm -f {archive} && {{ flock -s . tar -C {own} -cf {archive} . || [ $? = 1 ]; }} && \
             chown -h ubuntu {archive}"
        );
        let unpack =
            format!("{enter} && mkdir -p -m 700 {copy} && tar -C {copy} -xf {archive} && rm {archive}");
        let commands = [
            exec(from, pack)?,
            format!("juju scp {from}:{archive} ."),
            exec(from, format!("rm {archive}"))?,
            format!("juju scp {copy}.tar {to}:{archive}"),
            format!("rm {copy}.tar"),
            exec(to, unpack)?,
            format!("juju run {to} restore{words} source={copy} check=true --wait=30m"),
        ];
        Some(commands.join(" &&\n"))
    }
}

/// Whether this unit's built-in store lacks recent writes because it was paused.
pub(crate) fn was_paused() -> bool {
    is_store_paused() || state_file::read(Path::new(WORK)).was_paused()
}

/// The parameters that differ from their defaults, each after a blank; `None` if nobody could type one of them. The
/// parameters that choose the source or confirm a change are left out, so that a printed command begins with a preview.
pub(crate) fn repeated<P: Serialize + Default>(given: &P) -> Option<String> {
    const LEFT_OUT: [&str; 3] = ["check", "confirm", "source"];
    let defaults = serde_json::to_value(P::default()).ok()?;
    let mut words = String::new();
    for (name, value) in serde_json::to_value(given).ok()?.as_object()? {
        if *value == defaults[name] || LEFT_OUT.contains(&name.as_str()) {
            continue;
        }
        words += &match value {
            Value::String(text) => parameter(name, text.as_bytes())?,
            other => format!(" {name}={other}"),
        };
    }
    Some(words)
}

/// What an action on the backup store was asked for.
pub(crate) struct Request<'a> {
    pub world: &'a World,
    /// The parameter `source`.
    pub source: &'a str,
    /// The result of [`repeated`].
    pub words: Option<String>,
}

impl Request<'_> {
    /// Completes the refusal of `list-changes` or `restore-keys`, which work on any unit. `ending` follows the error.
    pub async fn advise_undo(&self, action: &str, error: Error, ending: &str) -> Error {
        let mut why = format!("{error:#}{ending}{}", self.retired_store(&error));
        let precedes_backups = Lack::of(&error) == Some(Lack::Beginning) || error.is::<NoLog>();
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
        let holders = Holders::for_error(self.world, self.source, &error).await;
        let Some((holders, words)) = holders.zip(self.words.as_ref()) else { return Error::msg(why) };
        let next = holders.command(action, words);
        WithNext { why: format!("{why}; {}: {next}", holders.may_have("the keys")), next }.into()
    }

    /// Completes the refusal of `restore`, which works only on the leader.
    pub async fn advise_restore(&self, error: Error) -> Error {
        let retired_store = self.retired_store(&error);
        let why = format!("{error:#}{retired_store}");
        match Holders::for_error(self.world, self.source, &error).await {
            Some(holders) => self.with_copy(why, &holders, "that state"),
            None if retired_store.is_empty() => error,
            None => anyhow!(why),
        }
    }

    /// The clause that names the built-in store, if another store has replaced it and lacks the time before that.
    fn retired_store(&self, error: &Error) -> String {
        let host = &self.world.host;
        let is_kept = settings(host)
            .is_some_and(|own| !own.location.is_built_in() && host.daemons.built_in.has(&own.source));
        if !is_kept || !self.source.is_empty() || Lack::of(error) != Some(Lack::Beginning) {
            return String::new();
        }
        format!(
            "; this unit still has its earlier built-in store in {BUILT_IN}, which etcd-backupctl can read"
        )
    }

    /// Fails if the latest revision of this unit's built-in store dates from before a pause, while other units may have
    /// gone on. `pinned` gives the parameters that restore a revision.
    pub async fn refuse_paused_latest(&self, pinned: impl Fn(i64) -> Option<String>) -> Result<()> {
        let world = self.world;
        if !was_paused() {
            return Ok(());
        }
        let Opened { settings, store } = Opened::of(&world.host, &world.unit)?;
        if !["", settings.source.as_str()].contains(&self.source.trim_matches('/')) {
            return Ok(());
        }
        let source = listing::source(&store, &settings.source, Depth::LATEST).await?;
        let Some(holders) = Holders::of(world, &source, Lack::Later) else { return Ok(()) };
        let mut why =
            "nothing was changed: this unit's built-in store was paused for lack of space".to_owned();
        let last =
            history::all(&source).iter().map(|history| history.last_restorable()).find(|last| *last > 0);
        if let Some(words) = last.and_then(pinned) {
            why += &format!(
                "; to restore its last revision anyway: juju run {} restore{words} check=true --wait=30m",
                world.unit
            );
        }
        Err(self.with_copy(why, &holders, "later writes"))
    }

    fn with_copy(&self, why: String, holders: &Holders, what: &str) -> Error {
        let why = format!("{why}; {}", holders.may_have(what));
        let Some(next) = self.words.as_ref().and_then(|words| holders.copy_commands(self.world, words))
        else {
            return anyhow!(why);
        };
        let from = holders.first();
        let why =
            format!("{why}: the commands in next copy those on {from} to this unit, and check their restore");
        WithNext { why, next }.into()
    }
}
