//! A file system of the ext family whose device has been enlarged.

use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};

use super::{MKFS_TIMEOUT, Mounted, number};
use crate::process::Run;

// Where the superblock and its fields are. Source: the kernel's `struct ext4_super_block`.
const SUPERBLOCK: u64 = 1024;
const BLOCKS_LOW: u64 = 0x4;
const LOG_BLOCK_SIZE: u64 = 0x18;
const MAGIC: u64 = 0x38;
const INCOMPATIBLE_FEATURES: u64 = 0x60;
const BLOCKS_HIGH: u64 = 0x150;

const EXT_MAGIC: u32 = 0xef53;
const FEATURE_64_BIT: u32 = 0x80;

/// The bytes of its device beyond the end of this file system; `None` unless it is known to be of the ext family.
/// Every regular check asks this, so it starts no program.
pub fn unused_bytes(mounted: &Mounted) -> Option<u64> {
    let node = std::fs::metadata(&mounted.source).ok()?;
    if number(&node) != mounted.number {
        return None;
    }
    let mut device = File::open(&mounted.source).ok()?;
    device.seek(SeekFrom::End(0)).ok()?.checked_sub(size(&device)?)
}

/// The size by the superblock: `statvfs` leaves out what the file system needs for itself.
fn size(device: &File) -> Option<u64> {
    let field = |offset: u64| {
        let mut bytes = [0; 4];
        device.read_exact_at(&mut bytes, SUPERBLOCK + offset).ok()?;
        Some(u32::from_le_bytes(bytes))
    };
    if field(MAGIC)? & 0xffff != EXT_MAGIC {
        return None;
    }
    let mut blocks = u64::from(field(BLOCKS_LOW)?);
    if field(INCOMPATIBLE_FEATURES)? & FEATURE_64_BIT != 0 {
        blocks |= u64::from(field(BLOCKS_HIGH)?) << 32;
    }
    blocks.checked_mul(1024_u64.checked_shl(field(LOG_BLOCK_SIZE)?)?)
}

/// Grows a mounted file system to the size of its device. The kernel does that through its journal, so a power cut
/// is harmless; on one that is not mounted it would not be.
pub async fn grow(device: &Path) -> Result<()> {
    let run = Run::new("resize2fs").arg("--").arg(device).timeout(MKFS_TIMEOUT);
    run.output().await.map(drop).context("cannot grow the file system")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs mkfs.ext4 and resize2fs"]
    async fn a_file_system_keeps_its_size_until_it_is_grown() {
        let image = tempfile::NamedTempFile::new().unwrap();
        image.as_file().set_len(600 << 20).unwrap();
        assert_eq!(size(image.as_file()), None);
        crate::host::volume::format(image.path(), "data").await.unwrap();
        image.as_file().set_len(1 << 30).unwrap();
        assert_eq!(size(image.as_file()), Some(600 << 20));
        grow(image.path()).await.unwrap();
        assert_eq!(size(image.as_file()), Some(1 << 30));
    }
}
