//! `remove-old-data`: deletes the copies that were set aside when a member was removed, restored, replaced or
//! moved, and unused backups in the built-in store's directory. Never without the operator's consent, and only while a quorum serves the current data.

use std::path::Path;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::Version;
use etcd_charm_ports::host::directory;
use etcd_charm_rules::decide::backups::built_in;
use etcd_charm_rules::world::{KeptCopy, Membership};
use serde::{Deserialize, Serialize};

use super::call::Observed;
use super::report::{Report, Results};
use crate::observe::Local;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Parameters {
    confirm: bool,
}

pub(super) async fn run(observed: &Observed, parameters: &Parameters) -> Result<Report> {
    let mut look = observed.local().await?;
    // The copies may be what keeps this unit's member from starting or joining, so the other members are asked.
    let has_folders = look.host.daemons.built_in.folders.is_some();
    let may_have_copies = has_folders || !look.host.disk.kept.copies.is_empty();
    if may_have_copies && !matches!(look.etcd.membership, Membership::Confirmed(_)) {
        look = Local::from(observed.world()?);
    }
    // Without Juju, nothing says which backups are this application's.
    for path in observed.world().map(built_in::unused_paths).unwrap_or_default() {
        let bytes = directory::size(&path).with_context(|| format!("cannot read {path}"))?;
        look.host.disk.kept.copies.push(KeptCopy { path, bytes, is_near: false });
    }
    remove(&look, parameters)
}

fn remove(look: &Local, parameters: &Parameters) -> Result<Report> {
    let kept = &look.host.disk.kept;
    let mut results =
        Results::from([("copies".to_owned(), kept.paths()), ("mib".to_owned(), kept.mib().to_string())]);
    if kept.copies.is_empty() {
        results.insert("output".to_owned(), "this unit has no old data".to_owned());
        return Ok(Report::of(results));
    }
    if let Some(why) = why_needed(look) {
        return Ok(Report { results, failure: Some(format!("nothing was removed: {why}")) });
    }
    if !parameters.confirm {
        let next = "nothing was removed: to delete the listed copies permanently, run the action again with \
            confirm=true";
        results.insert("next".to_owned(), next.to_owned());
        return Ok(Report::of(results));
    }
    for copy in &kept.copies {
        directory::remove_if_exists(Path::new(&copy.path))
            .with_context(|| format!("cannot remove {}", copy.path))?;
        tracing::info!(path = copy.path, "removed an old copy of the data");
    }
    results.insert("removed".to_owned(), kept.copies.len().to_string());
    Ok(Report::of(results))
}

/// Why a copy may be the last usable one.
fn why_needed(look: &Local) -> Option<String> {
    if let Some(why) = look.host.why_half_done() {
        return Some(why);
    }
    let mut minors = look.etcd.versions.values().map(Version::minor_version);
    if minors.next().is_some_and(|first| minors.any(|other| other != first)) {
        return Some("the members run different minor versions: finish the upgrade first".to_owned());
    }
    let why = "no quorum is serving the current data: bring the members back online; to free disk space in \
        the meantime, move the copies to another disk";
    (!matches!(look.etcd.membership, Membership::Confirmed(_))).then(|| why.to_owned())
}

#[cfg(test)]
mod tests {
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::world::Kept;

    use super::*;

    fn with_copy(path: &Path) -> Local {
        let w = settled(0, &three());
        let mut look = Local::from(&w);
        let copy = KeptCopy { path: path.display().to_string(), bytes: 5 << 20, is_near: true };
        look.host.disk.kept = Kept { copies: vec![copy], percent: 1 };
        look
    }

    #[test]
    fn the_snapshot_from_before_an_upgrade_is_needed_until_its_end() {
        let w = settled(0, &three());
        let mut look = Local::from(&w);
        let versions = ["3.5.33", "3.4.23"].map(|version| version.parse().unwrap());
        look.etcd.versions = three().iter().map(|member| member.id).zip(versions).collect();
        assert!(why_needed(&look).unwrap().ends_with("finish the upgrade first"));
    }

    #[test]
    fn old_data_is_deleted_only_with_consent_and_when_not_needed() {
        let home = tempfile::tempdir().unwrap();
        let copy = home.path().join("member.removed-1");
        std::fs::create_dir(&copy).unwrap();
        let mut look = with_copy(&copy);
        let report = remove(&look, &Parameters::default()).unwrap();
        assert!(report.failure.is_none() && report.results["next"].ends_with("again with confirm=true"));
        assert_eq!((report.results["mib"].as_str(), copy.exists()), ("5", true));
        let confirm = Parameters { confirm: true };
        look.etcd.membership = Membership::NobodyToAsk;
        assert!(remove(&look, &confirm).unwrap().failure.unwrap().contains("no quorum is serving"));
        assert!(copy.exists());
        let report = remove(&with_copy(&copy), &confirm).unwrap();
        assert_eq!((report.failure, report.results["removed"].as_str()), (None, "1"));
        assert!(!copy.exists());
        assert_eq!(
            remove(&with_copy(&copy), &confirm).unwrap().failure,
            None,
            "somebody else removed it first"
        );
    }
}
