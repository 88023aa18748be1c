//! The attached device and its mounted file system. An unreadable file system is reported, and never counts
//! as empty.

use anyhow::{Context as _, Result};
use etcd_charm_ports::host::etcd_service;
use etcd_charm_ports::host::record::text;
use etcd_charm_ports::host::volume::{self, MountUnit};
use etcd_charm_ports::paths::{STORAGE, STORAGE_DATA, STORAGE_OWNER, STORAGE_RULES};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::world::{
    Attached, AttachedDevice, Data, Inside, Mounted, Owner, Place, Reading, Volume,
};

use super::juju::ListedStorage;
use super::place;

pub(super) async fn attached(listed: Option<&ListedStorage>) -> Option<Attached> {
    let ListedStorage { id, location } = listed?;
    let device = match location {
        Reading::Known(Some(path)) => match volume::probe(path).await {
            Ok(device) => AttachedDevice::Known(device),
            Err(error) => AttachedDevice::Unknown(format!("{error:#}")),
        },
        Reading::Known(None) => AttachedDevice::NotProvisioned,
        Reading::Unknown(why) => AttachedDevice::Unknown(why.clone()),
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
