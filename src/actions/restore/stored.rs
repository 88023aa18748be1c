//! A restore from the store: reads which state the operator asks for, and rebuilds that as a snapshot in the scratch
//! directory.

use std::path::Path;

use anyhow::{Context as _, Error, Result, anyhow, bail, ensure};
use etcd_charm_backups::catalog::Source;
use etcd_charm_backups::catalog::history::{self, History};
use etcd_charm_backups::catalog::listing::{self, Depth};
use etcd_charm_backups::coordinator::lineage::Lineage;
use etcd_charm_backups::format::codec::Keys;
use etcd_charm_backups::front::Front;
use etcd_charm_backups::member;
use etcd_charm_backups::progress::Progress;
use etcd_charm_backups::restore::plan::Plan;
use etcd_charm_backups::restore::rebuild::{Rebuild, is_full_backup_unsound};
use etcd_charm_backups::restore::refusal::Unavailable;
use etcd_charm_backups::restore::request::{self, Whose};
use etcd_charm_backups::restore::target::{Choice, LATEST, Living, Target, Until, backup_id};
use etcd_charm_backups::time::Timestamp;
use etcd_charm_backups::undo::keys::counts::Tally;
use etcd_charm_backups::undo::keys::selection::Selection;
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::paths::backups::COPY_PREFIX;
use etcd_charm_ports::plural::counted;
use etcd_charm_ports::{clock, etcd, host};
use etcd_charm_rules::decide::backups::notices;
use etcd_charm_rules::decide::backups::other_units::Need;
use etcd_charm_rules::world::World;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::subject::Subject;
use crate::actions::backups::Opened;
use crate::actions::backups::elsewhere::{self, WithOtherSources};
use crate::actions::compact;
use crate::actions::snapshot::target::telling;

/// The parameters that name something in the store.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct StoredState {
    backup_id: String,
    revision: Value,
    time: String,
    pub source: String,
    identity: String,
}

impl Default for StoredState {
    fn default() -> StoredState {
        let (backup_id, time, source, identity) = Default::default();
        StoredState { backup_id, revision: "".into(), time, source, identity }
    }
}

/// What the action reports and needs to know about a rebuilt snapshot.
pub(crate) struct Rebuilt {
    pub subject: Subject,
    /// Result keys and their values.
    pub facts: Vec<(&'static str, String)>,
    /// The parameters that restore exactly this state, also later; each after a blank.
    pub parameters: String,
    pub warning: Option<String>,
    /// What the cluster has changed since the rebuilt revision, in words, if it is the cluster of these backups.
    pub given_up: Option<String>,
    /// The public keys that this application's backups have to inherit.
    pub recipients: Vec<String>,
    /// The users and roles of the next full backup, if they may already have been those of the rebuilt state.
    pub next_users: Option<etcd::UsersVersion>,
    /// The highest revision that the store has of this source, which clients may have seen.
    pub highest_revision: i64,
}

/// Where some rebuilt keys have come from.
pub(crate) struct Provenance {
    pub source: Source,
    pub plan: Plan,
    /// The state of the running cluster, if these are its backups.
    pub living: Option<Living>,
    /// Why the plan's revision may not be what the operator meant.
    pub warning: Option<String>,
}

impl StoredState {
    /// Whether the parameters name a state in the store; otherwise the attached file is meant. Fails if they give only
    /// `source` or `identity`.
    pub fn is_given(&self) -> Result<bool> {
        let is_given = self.names_a_state()?;
        ensure!(
            is_given || (self.source.is_empty() && self.identity.is_empty()),
            "also specify what to restore from the backup store: backup-id=, revision=, time=, or \
             revision=latest"
        );
        Ok(is_given)
    }

    /// The parameters for the last state of `source` in the store, or of this application if `source` is empty.
    pub fn latest(source: &str) -> StoredState {
        StoredState { revision: LATEST.into(), source: source.to_owned(), ..StoredState::default() }
    }

    /// The parameters for this revision of this application, with the same `identity` as these.
    pub fn of_this_cluster(&self, revision: i64) -> StoredState {
        StoredState { revision: revision.into(), identity: self.identity.clone(), ..StoredState::default() }
    }

    /// Whether the parameters ask for the last revision in the store.
    fn is_latest(&self) -> bool {
        self.until().is_ok_and(|until| until == Until::End)
    }

    /// Whether `backup-id`, `revision` or `time` is given. Fails if the revision or the time is invalid.
    pub fn names_a_state(&self) -> Result<bool> {
        Ok(self.until()? != Until::Backup || !self.backup_id.is_empty())
    }

    /// The parameters `source` and `identity` as text to append to a suggested command; empty ones are left out.
    pub fn words(source: &str, identity: &str) -> String {
        let word = |(name, value): (&str, &str)| Some(format!(" {name}={}", shlex::try_quote(value).ok()?));
        [("source", source), ("identity", identity)]
            .into_iter()
            .filter(|it| !it.1.is_empty())
            .filter_map(word)
            .collect()
    }

    /// The parameter `identity` as text to append to a command for this application's own backups. The key of another
    /// `source` is left out, because it would replace the key in `backup_identity`.
    pub fn identity_for_own_backups(&self) -> String {
        if self.source.is_empty() { StoredState::words("", &self.identity) } else { String::new() }
    }

    /// The private keys that open these backups.
    pub async fn keys(&self, opened: &Opened<'_>, world: &World, tools: &Tools) -> Result<Keys> {
        opened.keys(&self.identity, &world.unit, Some(world), tools).await
    }

    /// The given `source`, `identity` and `backup-id` as text to append to a suggested command.
    pub fn as_arguments(&self) -> String {
        let backup = backup_id(&self.backup_id).ok().flatten().map(|id| format!(" backup-id={id}"));
        StoredState::words(&self.source, &self.identity) + &backup.unwrap_or_default()
    }

    /// How far the log is to be replayed, by `revision` or `time`.
    fn until(&self) -> Result<Until> {
        if !self.time.is_empty() {
            ensure!(self.revision == "", "specify either revision= or time=, not both");
            return Ok(Until::time(&self.time, Timestamp::from_millis(clock::now_ms()))?);
        }
        if self.revision.as_str().is_some_and(|text| text.eq_ignore_ascii_case(LATEST)) {
            return Ok(Until::End);
        }
        Ok(compact::revision(&self.revision)?.map_or(Until::Backup, Until::Revision))
    }

    /// The state that the parameters ask for.
    pub fn target(&self) -> Result<Target> {
        Ok(Target { until: self.until()?, backup: backup_id(&self.backup_id)? })
    }

    fn whose<'a>(&'a self, opened: &Opened<'a>) -> Whose<'a> {
        if self.source.trim_matches('/').is_empty() {
            Whose::Own(&opened.settings.source)
        } else {
            Whose::Named(&self.source)
        }
    }

    /// What the store has of the application that is meant, and the state of the running cluster, if these are its
    /// backups and this unit's member answers.
    pub async fn source(
        &self,
        opened: &Opened<'_>,
        world: &World,
        depth: Depth,
    ) -> Result<(Source, Option<Living>)> {
        let mut source =
            request::find(&opened.store, self.whose(opened), backup_id(&self.backup_id)?, depth).await?;
        let is_unnamed_copy = self.source.is_empty() && source.name.starts_with(COPY_PREFIX);
        ensure!(
            !(is_unnamed_copy && self.is_latest()),
            "that backup is only in a copy of another unit's store, which lacks all writes since it was made: leave out \
             backup-id for the cluster's latest revision, or add source={} for the last one in that copy",
            source.name
        );
        let living = living(opened, &mut source, self.until()?, depth, world).await?;
        Ok((source, living))
    }

    /// Chooses the objects to rebuild from. If `source` lacks the state, the error names the sources that may have it.
    async fn plan(
        &self,
        opened: &Opened<'_>,
        rebuild: &Rebuild<'_>,
        source: &Source,
        living: Option<Living>,
    ) -> Result<Choice> {
        let whose = self.whose(opened);
        let target = self.target()?;
        request::suggest_other_sources(&opened.store, whose, source).await?;
        let choice = request::plan(rebuild.reader(), source, target, living).await;
        if let Err(error) = &choice
            && let Some(cause) = error.downcast_ref::<Unavailable>()
            && let Some(advice) = request::earlier_sources(&opened.store, whose, target, source).await
        {
            bail!(WithOtherSources { cause: cause.clone(), advice });
        }
        choice
    }

    /// After a revert, `latest` selects the cluster's present history, which lacks the writes that the status reports.
    fn lost_writes_warning(&self, source: &Source, opened: &Opened<'_>, world: &World) -> Option<String> {
        let asks_for_latest = self.until().ok()? == Until::End || self.backup_id.eq_ignore_ascii_case(LATEST);
        if !asks_for_latest || source.name != opened.settings.source {
            return None;
        }
        Some(format!("latest may not bring back lost writes: {}", notices::lost_writes(world)?))
    }

    /// A unit's own store ends where its member stopped, which may be long before the others did.
    fn later_writes_warning(&self, source: &Source, living: Option<Living>, world: &World) -> Option<String> {
        if !self.is_latest() || living.is_some_and(|living| living.is_proved) {
            return None;
        }
        let referral = elsewhere::refer(world, source, Need::Missing)?;
        Some(format!(
            "{}: compare with {}",
            referral.may_have("later writes"),
            referral.command("list-backups", "")
        ))
    }

    /// Rebuilds a database with only the selected keys in the scratch directory.
    pub async fn rebuild_keys(
        &self,
        world: &World,
        selection: &Selection,
        scratch_dir: &Path,
        progress: &Progress,
        tools: &Tools,
    ) -> Result<Provenance> {
        let opened = Opened::of(&world.host, &world.unit)?;
        let version = &installed(world)?;
        let keys = &self.keys(&opened, world, tools).await?;
        let programs = &host::etcd_programs();
        let rebuild = Rebuild { store: &opened.store, keys, programs, version, scratch_dir, progress };
        let target = self.target()?;
        let (source, living) = self.source(&opened, world, target.depth()).await?;
        let choice = self.plan(&opened, &rebuild, &source, living).await?;
        // Without a backup's ID, the revision is one from list-changes, which shows only the newest history.
        if target.backup.is_some() {
            request::refuse_ambiguous(rebuild.reader(), &source, target, &choice.plan).await?;
        }
        rebuild.write(&choice.plan, choice.plan.revision, selection).await.map_err(with_next_step)?;
        Ok(Provenance { source, living, warning: choice.warning(Front::Charm), plan: choice.plan })
    }

    /// Rebuilds the state asked for as a snapshot in the scratch directory. A check also reads the later log,
    /// to count the changes that a restore would give up.
    pub async fn rebuild(
        &self,
        world: &World,
        scratch_dir: &Path,
        is_check: bool,
        tools: &Tools,
    ) -> Result<Rebuilt> {
        let opened = Opened::of(&world.host, &world.unit)?;
        let version = &installed(world)?;
        let progress = opened.store.progress();
        let keys = &self.keys(&opened, world, tools).await?;
        let programs = &host::etcd_programs();
        let rebuild = Rebuild { store: &opened.store, keys, programs, version, scratch_dir, progress };
        let target = self.target()?;
        let (source, living) = telling(self.source(&opened, world, target.depth()), progress, tools).await?;
        let choice = self.plan(&opened, &rebuild, &source, living).await?;
        request::refuse_ambiguous(rebuild.reader(), &source, target, &choice.plan).await?;
        let earlier = request::earlier_sources(&opened.store, self.whose(&opened), target, &source).await;
        let lost_writes = self.lost_writes_warning(&source, &opened, world);
        if let Some(warning) = &lost_writes {
            tools.progress(warning).await;
        }
        let warning = lost_writes
            .into_iter()
            .chain(earlier)
            .chain(choice.warning(Front::Charm))
            .chain(self.later_writes_warning(&source, living, world))
            .reduce(|all, next| format!("{all}; {next}"));
        let plan = choice.plan;
        // A segment covers only a few seconds, so its end dates the revision well enough.
        let at = plan.segments.last().map_or(plan.full.id.at, |segment| segment.last.at);
        let subject = Subject {
            source: Some(plan.source.clone()),
            revision: Some(plan.revision),
            at_s: Some(at.as_secs()),
        };
        tools.progress(&subject.announcement(is_check)).await;
        let reached = telling(rebuild.snapshot(&plan), progress, tools).await.map_err(with_next_step)?;
        let given_up = match living {
            Some(living) => {
                telling(given_up(&rebuild, &source, &plan, living, is_check), progress, tools).await
            }
            None => None,
        };
        request::refuse_empty(rebuild.reader(), self.whose(&opened), target).await?;
        let facts = vec![
            ("source", plan.source.clone()),
            ("backup-id", plan.full.id.to_string()),
            ("replayed-revisions", (plan.revision - plan.full.id.revision).to_string()),
            ("source-revision", reached.revision.to_string()),
            ("source-time", reached.at.to_string()),
        ];
        let recipients = inherited(&rebuild, &plan, world).await?;
        let next_users = request::next_users(&opened.store, &source, target, &plan).await;
        let pinned = target.pinned(&source, &plan).in_words(Front::Charm);
        let parameters = pinned + &StoredState::words(&self.source, &self.identity);
        let highest_revision = source.highest_revision();
        Ok(Rebuilt {
            subject,
            facts,
            parameters,
            warning,
            given_up,
            recipients,
            next_users,
            highest_revision,
        })
    }
}

/// Drills share the error about a damaged full backup, but only an operator can choose another one.
fn with_next_step(error: Error) -> Error {
    if !is_full_backup_unsound(&error) {
        return error;
    }
    anyhow!(
        "{error:#}; to start from an earlier full backup, add its backup-id= beside revision= or time=; the \
         list-backups action shows the IDs"
    )
}

fn installed(world: &World) -> Result<etcd::Version> {
    world.installed_version().context("etcd is not installed on this unit yet")
}

/// The changes that a restore to the plan's revision gives up, in words; `None` unless the running cluster has gone on
/// from that revision. They are counted and located only if `is_counted`, since that reads the rest of the log. A
/// failure to count them is no reason to refuse a restore.
async fn given_up(
    rebuild: &Rebuild<'_>,
    source: &Source,
    plan: &Plan,
    living: Living,
    is_counted: bool,
) -> Option<String> {
    let is_ancestor = |history: &History<'_>| history.has(plan.timeline, plan.revision);
    let mut source = source.clone();
    history::newest(&source).filter(is_ancestor).filter(|_| plan.timeline.cluster == living.cluster)?;
    if living.revision <= plan.revision {
        // A cluster that was reverted may have other writes under the same revision numbers.
        let is_same = living.is_proved && living.revision == plan.revision;
        return is_same.then(|| format!("nothing, unless clients write after revision {}", plan.revision));
    }
    let later = counted(living.revision - plan.revision, "revision", "revisions");
    let revisions = format!("at least {later} after revision {}", plan.revision);
    if !is_counted {
        return Some(revisions);
    }
    let mut places = Tally::default();
    let mut reached = plan.revision;
    let count = async {
        if plan.timeline.is_proved() {
            listing::await_revision(
                rebuild.store,
                &mut source,
                living.revision,
                Depth::since_revision(plan.revision),
                listing::CATCHING_UP,
            )
            .await?;
        }
        let later: Vec<_> = history::newest(&source).iter().flat_map(|it| it.chain(plan.revision)).collect();
        let take = |revision: etcd::Revision| {
            for change in revision.changes.iter().filter(|_| revision.number > plan.revision) {
                places.add(Selection::around(&change.key).to_string(), 1);
                reached = revision.number;
            }
        };
        rebuild.reader().each_revision(&source.name, &later, take).await
    };
    let outcome = count.await;
    let changes = counted(places.total, "change", "changes");
    Some(match outcome {
        Err(error) => format!("{revisions}, whose changes cannot be counted: {error:#}"),
        Ok(()) if reached == plan.revision => format!("{revisions}, which are not in the change log"),
        Ok(()) if reached < living.revision => {
            format!("{revisions}; those up to revision {reached} contain {changes}: {places}")
        }
        Ok(()) => format!("{changes} after revision {}: {places}", plan.revision),
    })
}

/// The state of the running cluster, if `source` has its backups and this unit's member answers. The cluster's last
/// seconds may still be on their way to the store, so this waits for them if they are needed, and updates `source`.
async fn living(
    opened: &Opened<'_>,
    source: &mut Source,
    until: Until,
    depth: Depth,
    world: &World,
) -> Result<Option<Living>> {
    let Opened { settings, store } = opened;
    let Some(own) = world.own_status().filter(|_| source.name == settings.source) else { return Ok(None) };
    let confirmed = async {
        let client = opened.client().await?;
        anyhow::Ok((client.confirm_quorum().await?, client))
    };
    let confirmed = confirmed.await.ok();
    let revision = confirmed.as_ref().map_or(own.revision, |(revision, _)| *revision);
    let newest = source.timelines.last();
    // After a restore the newest timeline begins above all earlier revisions, and may have no backup yet.
    let is_past = |wanted| {
        source.fulls().any(|full| full.id.revision >= wanted)
            || newest.and_then(|it| it.origin).is_some_and(|origin| origin.tip.revision >= wanted)
    };
    let wanted = match until {
        Until::Revision(wanted) if is_past(wanted) => None,
        Until::Revision(wanted) => Some(wanted.min(revision)),
        Until::Time(at) if newest.is_some_and(|it| it.segments.iter().any(|it| it.last.at > at)) => None,
        Until::Time(_) | Until::End => Some(revision),
        Until::Backup => None,
    };
    if let Some(wanted) = wanted.filter(|_| opened.is_recording()) {
        listing::await_revision(store, source, wanted, depth, listing::CATCHING_UP).await?;
    }
    let needs_proof = matches!(until, Until::Time(_) | Until::End) || source.highest_revision() == revision;
    let is_proved = match confirmed.filter(|_| needs_proof) {
        Some((_, client)) => {
            matches!(member::lineage(&client, source, settings, 0).await, Ok(Lineage::Proved))
        }
        None => false,
    };
    Ok(Some(Living { cluster: own.cluster, revision, is_proved }))
}

/// The public keys to which this application has to encrypt its backups after this restore. Data that came encrypted
/// must not reach a store in plain, unless the operator says so in `backup_recipients`. Only the public halves of the
/// operator's private keys count, since a manifest may name anybody's.
async fn inherited(rebuild: &Rebuild<'_>, plan: &Plan, world: &World) -> Result<Vec<String>> {
    let is_said =
        world.options.as_ref().is_ok_and(|it| it.backups.wants_plain || !it.backups.recipients.is_empty());
    if is_said || !plan.full.is_encrypted && !plan.segments.iter().any(|segment| segment.is_encrypted) {
        return Ok(Vec::new());
    }
    let mut keys =
        rebuild.keys.public(&listing::manifest(rebuild.store, &plan.source, &plan.full).await??.recipients);
    keys.sort();
    keys.dedup();
    Ok(keys)
}
