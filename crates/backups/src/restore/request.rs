//! Finds in a store what the operator asks for: the source, and the plan for the target.

use anyhow::{Result, bail, ensure};
use etcd_charm_ports::etcd::{self, UsersVersion};
use etcd_charm_ports::lists::abridged;

use super::ambiguity::{self, Digests};
use super::by_time::{self, Read};
use super::log_reader::Reader;
use super::plan::Plan;
use super::rebuild::ReadableUpTo;
use super::refusal::BadRequest;
use super::target::{self, Choice, Living, Target, Until};
use crate::catalog::Source;
use crate::catalog::folders::Folders as _;
use crate::catalog::history::History;
use crate::catalog::listing::{self, Depth};
use crate::format::names::{self, Point};
use crate::snapshot::restoring::archive::DATABASE;
use crate::store::Store;

/// Whose backups are meant.
#[derive(Debug, Clone, Copy)]
pub enum Whose<'a> {
    /// Those of the source that the operator has named.
    Named(&'a str),
    /// Those of the application that asks, unless only another has the named backup.
    Own(&'a str),
    /// Those of the only source, or of the one with the named backup. Among several none is guessed: after a disaster
    /// the newest has no keys.
    Only,
}

/// Lists the source that is meant, which must have `backup` if one is named.
pub async fn find(store: &Store, whose: Whose<'_>, backup: Option<Point>, depth: Depth) -> Result<Source> {
    store.progress().say("listing the backup store");
    let source = match (whose, backup) {
        (Whose::Named(name), _) => named(store, name.trim_matches('/'), depth).await?,
        (Whose::Own(name), _) => listing::source(store, name, depth).await?,
        (Whose::Only, Some(id)) => with_backup(store, id, depth).await?,
        (Whose::Only, None) => listing::source(store, &only(store).await?, depth).await?,
    };
    match (whose, backup.filter(|id| !has_backup(&source, *id))) {
        (_, None) => Ok(source),
        (Whose::Own(_), Some(id)) => with_backup(store, id, depth).await,
        (_, Some(id)) => bail!(BadRequest::UnknownBackup(id)),
    }
}

async fn named(store: &Store, name: &str, depth: Depth) -> Result<Source> {
    let unknown = BadRequest::UnknownSource(name.to_owned());
    ensure!(names::is_source(name), unknown);
    let source = listing::source(store, name, depth).await?;
    ensure!(!source.timelines.is_empty(), unknown);
    Ok(source)
}

async fn only(store: &Store) -> Result<String> {
    let mut found = Vec::new();
    for name in listing::sources(store).await? {
        // A folder that cannot be read may well have backups.
        if !store.outline(&name).await.is_ok_and(|source| source.timelines.is_empty()) {
            found.push(name);
        }
    }
    ensure!(found.len() < 2, BadRequest::SeveralSources(found));
    let Some(name) = found.pop() else { bail!(no_source(store).await?) };
    Ok(name)
}

/// The error for a store without backups.
pub(crate) async fn no_source(store: &Store) -> Result<BadRequest> {
    let (folders, _) = store.children("").await?;
    Ok(BadRequest::NoSource(folders))
}

async fn with_backup(store: &Store, id: Point, depth: Depth) -> Result<Source> {
    let mut why_not = BadRequest::UnknownBackup(id).into();
    for name in listing::sources(store).await? {
        match listing::source(store, &name, depth).await {
            Ok(source) if has_backup(&source, id) => return Ok(source),
            Ok(_) => {}
            Err(error) => why_not = error.context(format!("the backup {id} is not in any readable source")),
        }
    }
    Err(why_not)
}

fn has_backup(source: &Source, id: Point) -> bool {
    source.timelines.iter().flat_map(|timeline| &timeline.fulls).any(|full| full.id == id)
}

/// Chooses the objects that lead to the target. For a time it reads the segments around that time.
pub async fn plan(
    reader: Reader<'_>,
    source: &Source,
    target: Target,
    living: Option<Living>,
) -> Result<Choice> {
    let histories = target.histories(source);
    let mut read = Read::new();
    if let Until::Time(at) = target.until {
        for segment in by_time::to_read(&histories, at) {
            let times = reader.times(&source.name, &segment).await;
            read.insert(
                segment,
                times.map_err(|error| ReadableUpTo(segment.first.revision - 1).explain(error))?,
            );
        }
    }
    Ok(target::choose(&histories, target, living, &read)?)
}

/// Fails if the target is a revision that has [two meanings](ambiguity).
pub async fn refuse_ambiguous(
    reader: Reader<'_>,
    source: &Source,
    target: Target,
    plan: &Plan,
) -> Result<()> {
    if !matches!(target.until, Until::Revision(_)) {
        return Ok(());
    }
    let histories = target.histories(source);
    let mut digests = Digests::new();
    for segment in ambiguity::to_read(&histories, plan) {
        match reader.digests(&source.name, &segment).await {
            Ok(read) => drop(digests.insert(segment, read)),
            // An unreadable segment of another timeline must not prevent a restore that does not need it.
            Err(error) => {
                tracing::warn!("cannot compare two timelines at revision {}: {error:#}", plan.revision)
            }
        }
    }
    Ok(ambiguity::check(&histories, plan, &digests)?)
}

/// Fails with the names of the other sources if this application has no backups, as with read-only credentials.
pub async fn suggest_other_sources(store: &Store, whose: Whose<'_>, source: &Source) -> Result<()> {
    let Whose::Own(own) = whose else { return Ok(()) };
    if source.timelines.iter().any(|timeline| !timeline.fulls.is_empty()) {
        return Ok(());
    }
    let mut others = listing::sources(store).await?;
    others.retain(|name| name != own);
    ensure!(others.is_empty(), BadRequest::OnlyOtherSources(others));
    Ok(())
}

/// Advice that names the other applications whose full backups all precede this application's. After a lost model,
/// the operator probably means one of those, even if clients have already written to the new cluster.
pub async fn earlier_sources(
    store: &Store,
    whose: Whose<'_>,
    target: Target,
    source: &Source,
) -> Option<String> {
    if !matches!(whose, Whose::Own(_)) || target.backup.is_some() {
        return None;
    }
    let first = source.fulls().map(|full| full.id.at).min()?;
    // The credentials may allow only this application's folder.
    let names = listing::sources(store).await.ok()?;
    let mut earlier = Vec::new();
    for name in names.iter().filter(|name| **name != source.name) {
        if last_backup(store, name).await.is_ok_and(|last| last.is_some_and(|last| last.at < first)) {
            earlier.push(format!("source={name}"));
        }
    }
    if earlier.is_empty() {
        return None;
    }
    Some(format!(
        "this application's backups begin at {first}; to restore those of an earlier application, add one of: {}",
        abridged(&earlier)
    ))
}

/// The id of a source's last full backup, found without listing its change log.
pub async fn last_backup(store: &Store, name: &str) -> Result<Option<Point>> {
    for mut timeline in store.outline(name).await?.timelines.into_iter().rev() {
        store.list_fulls(name, &mut timeline).await?;
        if let Some(full) = timeline.fulls.iter().rfind(|full| full.is_whole()) {
            return Ok(Some(full.id));
        }
    }
    Ok(None)
}

/// Fails if the database in the scratch directory has no keys, and the operator may have meant another source. After a
/// disaster the new application soon has backups of its own, which are the latest.
pub async fn refuse_empty(reader: Reader<'_>, whose: Whose<'_>, target: Target) -> Result<()> {
    let Whose::Own(own) = whose else { return Ok(()) };
    if target.backup.is_some() || etcd::count_keys(&reader.scratch_dir.join(DATABASE))? > 0 {
        return Ok(());
    }
    let listed = listing::sources(reader.store).await;
    let others: Vec<String> = listed.iter().flatten().filter(|name| *name != own).cloned().collect();
    ensure!(listed.is_ok() && others.is_empty(), BadRequest::EmptyBackup { own: own.to_owned(), others });
    Ok(())
}

/// The users and roles in the full backup after the plan's, if they may already have been those of the target. A
/// manifest that the restore does not need cannot fail it.
pub async fn next_users(store: &Store, source: &Source, target: Target, plan: &Plan) -> Option<UsersVersion> {
    if target.until == Until::Backup {
        return None;
    }
    let history = History::of(source, source.timeline(plan.timeline)?);
    let next = history.full_after(plan.full.id)?;
    listing::manifest(store, &source.name, next).await.ok()?.ok()?.users
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use etcd_charm_ports::etcd::{Change, Recorded, Revision};
    use etcd_charm_rules::world::backups::Location;
    use prost::Message as _;

    use super::*;
    use crate::catalog::Timeline;
    use crate::catalog::tests::{continuing, id, point, source, timeline};
    use crate::format::codec::Keys;
    use crate::format::segment::Open;

    /// Writes one segment from revision 6 on, in which each revision puts one of these values.
    fn record(store: &Path, timeline: &mut Timeline, values: &[u8]) {
        let lease_ttl_s = timeline.id.number.into();
        let mut revisions = (6..).zip(values).map(|(number, value)| {
            let change = Change { key: b"key".to_vec(), value: Some(vec![*value]), lease: 7, lease_ttl_s };
            let changes = Revision { changes: vec![change], ..Revision::default() }.encode_to_vec();
            let at = point(number + lease_ttl_s).at;
            Open::new(Recorded { number, fingerprint: u64::from(*value), changes }, at, at)
        });
        let mut open = revisions.next().unwrap();
        revisions.for_each(|next| assert!(open.append(next).is_none()));
        let (segment, object) = open.close(timeline.id, &[]).unwrap();
        let path = store.join("etcd-1").join(segment.object());
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, object).unwrap();
        timeline.segments.push(segment);
    }

    #[tokio::test]
    async fn two_recordings_of_a_revision_are_compared_by_their_keys_and_values() {
        let directory = tempfile::tempdir().unwrap();
        let mut earlier = timeline(id(1), &[5], &[]);
        let mut later = continuing(5, timeline(id(2), &[], &[]));
        record(directory.path(), &mut earlier, b"abc");
        record(directory.path(), &mut later, b"abXY");
        let lost_object = directory.path().join("etcd-1").join(earlier.segments[0].object());
        let source = source([earlier, later]);

        let location = Location::Directory(directory.path().display().to_string());
        let store = Store::open(&location, &Default::default()).unwrap();
        let scratch = tempfile::tempdir().unwrap();
        let keys = Keys::default();
        let reader =
            Reader { store: &store, keys: &keys, scratch_dir: scratch.path(), progress: store.progress() };
        let refusal = async |until| {
            let target = Target { until, backup: Some(point(5)) };
            let choice = plan(reader, &source, target, None).await.unwrap();
            refuse_ambiguous(reader, &source, target, &choice.plan).await.err().map(|error| error.to_string())
        };
        for until in [Until::Revision(7), Until::Revision(9), Until::End] {
            assert_eq!(refusal(until).await, None, "{until:?}");
        }
        let told = refusal(Until::Revision(8)).await.unwrap();
        assert!(
            told.contains("specify time= instead; for a day after a revert, the health action"),
            "{told}"
        );
        std::fs::remove_file(lost_object).unwrap();
        assert_eq!(refusal(Until::Revision(8)).await, None, "the timelines are not known to differ");
    }
}
