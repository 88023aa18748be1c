//! The attached device and its mounted file system. An unreadable file system is reported, and never counts
//! as empty.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::etcd_service;
use etcd_charm_ports::host::record::text;
use etcd_charm_ports::host::volume::{self, MountUnit};
use etcd_charm_ports::paths::{STORAGE, STORAGE_DATA, STORAGE_OWNER, STORAGE_RULES};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::{Attached, Data, Inside, Mounted, Owner, Place, Reading, Volume};

use super::place;

pub(super) async fn attached(known: Option<&(String, Reading<PathBuf>)>) -> Option<Attached> {
    let (id, device) = known?;
    let device = match device {
        Reading::Known(path) => volume::probe(path).await.into(),
        Reading::Unknown(why) => Reading::Unknown(why.clone()),
    };
    Some(Attached { id: id.clone(), device })
}

pub(super) fn volume() -> Result<Volume> {
    let mounted = volume::mounted_at(STORAGE)?;
    let unused_bytes = mounted.as_ref().and_then(volume::unused_bytes);
    let mounted =
        mounted.map(|mount| Mounted { number: mount.number, source: mount.source, inside: inside().into() });
    Ok(Volume {
        mounted,
        unused_bytes,
        unit: text(MountUnit::new(STORAGE).service().path())?,
        rules: text(etcd_service().dropin_path(STORAGE_RULES))?,
        adopted: StateFile::AdoptedVolumes.lines()?,
        used: StateFile::UsedVolumes.lines()?,
        formatting: StateFile::Formatting.text()?,
    })
}

fn inside() -> Result<Inside> {
    let owner = text(STORAGE_OWNER).context("cannot tell who owns the storage")?;
    Ok(Inside { data: place::data(&Place::whole(STORAGE_DATA)), owner: owner.as_deref().map(Owner::parse) })
}

/// The member's data on the storage; empty if the storage is not mounted, in which case no rule starts etcd
/// either.
pub(super) fn data(volume: &Volume) -> Data {
    match volume.mounted.as_ref().map(|mounted| &mounted.inside) {
        Some(Reading::Known(inside)) => inside.data.clone(),
        Some(Reading::Unknown(why)) => Data::Unreadable(why.clone()),
        None => Data::Empty,
    }
}
