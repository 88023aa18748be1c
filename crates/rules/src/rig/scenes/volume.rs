//! Storage `data` of a scene, and what is on it.

use std::path::PathBuf;

use etcd_charm_ports::host::volume::{Content, Device, MountUnit};
use etcd_charm_ports::paths::{self, STORAGE, STORAGE_LABEL};
use proptest::prelude::*;
use proptest::sample::select;

use super::choices::{Machine, Scene, Volume};
use crate::rig::worlds::CLUSTER;
use crate::world::{Attached, AttachedDevice, Data, Inside, Mounted, Owner, Place, Reading, World};

const UUID: &str = "7e6d-1";
const RULES: &str = include_str!("../../../../../templates/storage.conf");
const UNIT: &str = include_str!("../../../../../templates/media-etcd.mount");

pub(super) fn volume() -> impl Strategy<Value = Volume> {
    use Volume::{
        Attaching, Begun, Beside, Blank, Foreign, MountedUnreadable, Noise, OfAnother, Own, Taken, Unclaimed,
        Unmounted, Unreadable, Vanished,
    };
    let attached = vec![
        Blank,
        Begun,
        Noise(false),
        Noise(true),
        Foreign,
        Unreadable,
        Unmounted,
        Beside,
        Unclaimed,
        Own,
        Own,
        OfAnother(1),
        OfAnother(3),
        MountedUnreadable,
        Taken,
        Attaching,
        Vanished,
    ];
    prop_oneof![3 => Just(Volume::None), 1 => select(attached)]
}

impl Machine {
    pub(super) fn place_data(&self, w: &mut World, scene: &Scene) {
        w.host.disk.data = self.disk_under(&w.etcd.own_server).data();
        if !self.is_on_storage() {
            w.host.disk.root_data = w.host.disk.data.clone();
        } else {
            (w.host.disk.place, w.host.disk.root_data) =
                (Place::whole(paths::STORAGE_DATA), self.root.data());
        }
        let owner = |unit: String, voters: usize| Owner {
            unit,
            model: "m".into(),
            cluster: Some(CLUSTER),
            voters: Some(voters),
            ..Owner::default()
        };
        let own = Owner {
            relation: w.peers.relation.clone(),
            ..owner(format!("etcd/{}", scene.own), scene.others.len() + 1)
        };
        let ours =
            || Content::FileSystem { kind: "ext4".into(), label: STORAGE_LABEL.into(), uuid: UUID.into() };
        let inside = self.disk_under(&w.etcd.own_server).data();
        let content = match self.volume {
            Volume::None | Volume::Taken => None,
            Volume::Blank => Some(Content::Blank),
            Volume::Begun => Some(Content::Unrecognized),
            Volume::Noise(_) => Some(Content::Noise),
            Volume::Foreign => Some(Content::Other("LVM2_member".into())),
            _ => Some(ours()),
        };
        let path = PathBuf::from("/dev/sdb");
        w.storage = content.map(|content| Attached {
            id: "data/0".into(),
            device: match self.volume {
                Volume::Unreadable => AttachedDevice::Unknown("cannot find /dev/sdb".into()),
                Volume::Attaching | Volume::Vanished => AttachedDevice::NotProvisioned,
                _ => AttachedDevice::Known(Device { path, number: (8, 16), content }),
            },
        });
        w.host.disk.volume.formatting = (self.volume == Volume::Begun).then(|| w.storage_mark("data/0"));
        w.host.disk.volume.used =
            (self.volume == Volume::Noise(true)).then(|| w.storage_mark("data/0")).into_iter().collect();
        let known = |data: Data, owner: Option<Owner>| Reading::Known(Inside { data, owner });
        let inside = match self.volume {
            Volume::Beside => Some(known(Data::Empty, Some(own))),
            Volume::Unclaimed => Some(known(inside, None)),
            Volume::Own => Some(known(inside, Some(own))),
            Volume::OfAnother(voters) => Some(known(inside, Some(owner("etcd/8".into(), voters)))),
            Volume::MountedUnreadable => Some(Reading::Unknown("input/output error".into())),
            _ => None,
        };
        let is_set_up =
            inside.is_some() || matches!(self.volume, Volume::Taken | Volume::Unmounted | Volume::Vanished);
        w.host.disk.volume.mounted =
            inside.map(|inside| Mounted { number: (8, 16), source: "/dev/sdb".into(), inside });
        w.host.disk.volume.unit = is_set_up.then(|| MountUnit::new(STORAGE).text(UNIT, UUID));
        w.host.disk.volume.rules = is_set_up.then(|| RULES.into());
        match self.volume {
            Volume::Taken | Volume::Unmounted | Volume::Vanished => w.host.disk.data = Data::Empty,
            Volume::MountedUnreadable => w.host.disk.data = Data::Partial("a readable storage"),
            _ => {}
        }
    }
}
