//! Which devices get a file system. Any signature protects a device, and so does any doubt.
//!
//! A new volume reads as zeros or, if its cloud encrypts it, as random bytes. So does a used one that is read
//! with the wrong key: random bytes count as empty only on storage that this machine has never mounted.

use etcd_charm_ports::host::volume::Content;

use crate::world::World;

/// Whether nothing is lost if the storage with this id is formatted. etcd's data must be elsewhere.
pub(super) fn is_free(w: &World, id: &str, content: &Content) -> bool {
    let (volume, mark) = (&w.host.disk.volume, w.storage_mark(id));
    // Found empty by an earlier run that was killed while formatting.
    let is_begun = volume.formatting.as_ref() == Some(&mark);
    // Earlier revisions of the charm have left no other trace than the mount unit.
    let is_new = !volume.used.contains(&mark) && volume.unit.is_none();
    match content {
        Content::Blank => true,
        Content::Noise => is_new || is_begun,
        Content::Unrecognized => is_begun,
        Content::FileSystem { .. } | Content::Other(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::attach;
    use super::*;
    use crate::decide::{Next, next};
    use crate::rig::worlds::{done, ready, settled, three};
    use crate::step::Step;

    #[test]
    fn random_bytes_are_formatted_only_on_storage_that_was_never_mounted_here() {
        let format = Next::Do(Step::FormatStorage { id: "data/0".into(), device: "/dev/sdb".into() });
        for mut w in [ready(0), settled(0, &three())] {
            attach(&mut w, Content::Noise);
            w.host.disk.volume.used = ["data/9 m", "data/0 n"].map(str::to_owned).into();
            assert_eq!(next(&w), format);
            w.host.disk.volume.used.insert("data/0 m".into());
            let told = done(next(&w)).to_string();
            assert!(
                told.contains("storage data/0 (/dev/sdb) holds unknown data and was not touched"),
                "{told}"
            );
            w.host.disk.volume.used.clear();
            w.host.disk.volume.unit = Some("[Mount]\n".into());
            assert_ne!(next(&w), format);
        }
    }
}
