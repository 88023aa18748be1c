//! Removes the snap's inactive revisions, and rescues newer data from them before snapd removes them itself.

use std::path::Path;

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::host::{Snap, files};
use etcd_charm_ports::paths::REVISIONS;
use etcd_charm_rules::state;
use etcd_charm_rules::world::{Reading, World};

pub(super) async fn remove(numbers: &[String]) -> Result<()> {
    for number in numbers {
        let removed = Snap::new("etcd").remove_revision(number).await;
        removed.with_context(|| format!("cannot remove revision {number} of the etcd snap"))?;
    }
    Ok(())
}

/// After `snap revert`, an inactive revision may have the only copy of some writes. The snap's next refresh
/// would delete them, so this moves them to the other copies of earlier data.
pub(super) fn rescue_newer_data(world: &World) -> Result<()> {
    let inactive = match &world.host.software.inactive_revisions {
        Reading::Known(inactive) => inactive,
        Reading::Unknown(why) => bail!("cannot list {REVISIONS}: {why}"),
    };
    let home = state::kept();
    for revision in inactive.iter().filter(|revision| revision.may_be_newer) {
        let member = Path::new(REVISIONS).join(&revision.number).join("member");
        if !member.try_exists()? {
            continue;
        }
        files::make_dir(&home, 0o700).with_context(|| format!("cannot create {home}"))?;
        let name = format!("member.snap-revision-{}", revision.number);
        let kept = files::publish_beside(&member, Path::new(&home), &name).with_context(|| {
            format!("{} may have newer data, which snapd would delete; move it elsewhere", member.display())
        })?;
        tracing::warn!(kept = %kept.display(), "kept the data of an inactive snap revision, which may be newer");
    }
    Ok(())
}
