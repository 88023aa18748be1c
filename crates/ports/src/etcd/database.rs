//! Reads from a database file which etcd it was written for, what its cluster has agreed on, whom it lists as
//! removed, whether users and roles are on, its alarms, and how much of the log it contains. The file is not
//! trusted. Reading can fail while etcd writes to the file.
//!
//! Source: etcd's `server/storage/schema` (`storageVersion` and `consistent_index` in bucket `meta`,
//! `clusterVersion` in bucket `cluster`, `authEnabled` in bucket `auth`, and the buckets `members_removed` and
//! `alarm`).

mod accounts;
#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;
#[cfg(any(test, feature = "testing"))]
pub mod fixtures;
mod keys;
mod order;
mod pages;
mod rebuild;
mod revisions;
mod roster;
mod usage;
mod writer;

pub(super) use accounts::decode_user;
pub use accounts::{Accounts, accounts};
pub use keys::{count_keys, each_batch, inspect_keys, verify};
pub use order::ByteOrder;
pub use pages::starts_like_database;
pub use rebuild::{Rebuilt, Survey};
pub use revisions::raise_revision;
pub use roster::{Roster, roster};
pub use usage::{Share, Usage, usage};

use std::io;
use std::path::Path;

use self::pages::{Pages, damaged};
use super::member::{Alarm, AlarmKind, MemberId};
use super::records::{Numbers, decode};
use super::version::{Minor, Version};

const ALARMS: &[u8] = b"alarm";
/// A member has at most one alarm of each kind, and no cluster has had nearly this many members.
const ALARMS_MAX: usize = 10_000;

/// What a database brings with it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    /// The minor version for which it was written, if it says so.
    pub version: Option<Minor>,
    /// The key-value revision that etcd would serve.
    pub revision: i64,
    /// The last revision of which it has a record; 0 if it has none. A compaction may have gone beyond it.
    pub last_key_revision: i64,
    /// etcd's users and roles are on.
    pub has_users: bool,
    /// The alarms that are raised, in a fixed order.
    pub alarms: Vec<Alarm>,
}

/// Reads only a few pages, whatever the size of the database.
pub fn describe(database: &Path) -> io::Result<Contents> {
    let pages = Pages::open(database)?;
    let last_key_revision = revisions::of_last_key(&pages)?;
    Ok(Contents {
        version: storage_version(database)?,
        // An empty store is at revision 1.
        revision: last_key_revision.max(revisions::compacted(&pages)?).max(1),
        last_key_revision,
        has_users: has_users(database)?,
        alarms: alarms(&pages)?,
    })
}

/// The byte order of a database. etcd opens only files in the order of its own machine.
pub fn byte_order(database: &Path) -> io::Result<ByteOrder> {
    Ok(Pages::open(database)?.order)
}

/// Whether this file of bbolt is one in which etcd keeps v3 keys, even if there are none yet.
pub fn has_v3_store(database: &Path) -> io::Result<bool> {
    Ok(Pages::open(database)?.bucket(revisions::RECORDS)?.is_some())
}

/// Each key of the bucket is an `AlarmMember` of etcd's `rpc.proto`. Returns `None` for an unknown kind of alarm.
fn alarm(key: &[u8]) -> io::Result<Option<Alarm>> {
    let Numbers { first: member, second: kind } =
        decode(key).map_err(|_| damaged("an alarm cannot be read"))?;
    let kind = match kind {
        1 => AlarmKind::NoSpace,
        2 => AlarmKind::Corrupt,
        _ => return Ok(None),
    };
    Ok(Some(Alarm { member: Some(member).filter(|id| *id != 0).map(MemberId), kind }))
}

fn alarms(pages: &Pages) -> io::Result<Vec<Alarm>> {
    let mut alarms = Vec::new();
    pages.walk_bucket(ALARMS, &mut |item| {
        alarms.extend(alarm(item.key)?);
        if alarms.len() > ALARMS_MAX { Err(damaged("it has too many alarms")) } else { Ok(()) }
    })?;
    alarms.sort();
    Ok(alarms)
}

/// The minor version for which the file was written. From 3.6 on etcd records that separately, but only a
/// moment after the cluster's version has changed, and a server refuses the file if either is newer than itself.
pub fn storage_version(database: &Path) -> io::Result<Option<Minor>> {
    let own =
        value(database, b"meta", b"storageVersion")?.map(|own| String::from_utf8_lossy(&own).into_owned());
    let both: Result<Vec<Version>, _> =
        own.into_iter().chain(cluster_version(database)?).map(|one| one.parse::<Version>()).collect();
    Ok(both.map_err(|error| damaged(&error.to_string()))?.iter().map(Version::minor_version).max())
}

/// One of these members that the file lists as removed. Its server may be running.
pub fn removed_member(database: &Path, members: &[MemberId]) -> io::Result<Option<MemberId>> {
    for member in members {
        if value(database, b"members_removed", member.to_string().as_bytes())?.is_some() {
            return Ok(Some(*member));
        }
    }
    Ok(None)
}

/// Whether etcd's users and roles are on. Its server may be running.
pub fn has_users(database: &Path) -> io::Result<bool> {
    Ok(value(database, b"auth", b"authEnabled")?.is_some_and(|flag| flag == [1]))
}

/// Whether it has any lease.
pub fn has_leases(database: &Path) -> io::Result<bool> {
    Ok(Pages::open(database)?.last_key(b"lease")?.is_some())
}

/// The version that its cluster had agreed on when it was written, as text.
pub(super) fn cluster_version(database: &Path) -> io::Result<Option<String>> {
    let version = value(database, b"cluster", b"clusterVersion")?;
    Ok(version.map(|version| String::from_utf8_lossy(&version).into_owned()))
}

/// The last entry of the log whose effect the database contains.
pub fn consistent_index(database: &Path) -> io::Result<u64> {
    let index = value(database, b"meta", b"consistent_index")?.unwrap_or_default();
    index.try_into().map(u64::from_be_bytes).map_err(|_| damaged("it has no index"))
}

/// The value of a key in one of etcd's buckets.
pub(super) fn value(database: &Path, bucket: &[u8], key: &[u8]) -> io::Result<Option<Vec<u8>>> {
    Ok(Pages::open(database)?.value(bucket, key)?.map(|value| value.bytes))
}

#[cfg(any(test, feature = "testing"))]
pub(super) mod tests {
    use super::*;

    fn file(version: &str) -> Vec<u8> {
        file_with("meta", "storageVersion", version)
    }

    /// A database with one small bucket.
    pub(in crate::etcd) fn file_with(name: &str, key: &str, text: &str) -> Vec<u8> {
        fixtures::file(&[(name, vec![(key.into(), text.into())])])
    }

    fn read(file: &[u8]) -> io::Result<Option<Minor>> {
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join("db"), file).unwrap();
        storage_version(&home.path().join("db"))
    }

    #[test]
    fn the_version_is_found_even_if_one_of_the_first_pages_is_damaged() {
        assert_eq!(read(&file("3.7.0")).unwrap(), "3.7".parse().ok());
        for damaged in [40, 4096 + 40] {
            let mut file = file("3.6.0");
            file[damaged] ^= 1;
            assert_eq!(read(&file).unwrap(), "3.6".parse().ok(), "{damaged}");
        }
    }

    /// The start of each part is spelled out, as bbolt lays it out on s390x.
    #[test]
    fn a_big_endian_file_is_read() {
        let description = [
            &b"\xed\x0c\xda\xed\0\0\0\x02\0\0\x10\0\0\0\0\0"[..],
            [2_u64, 0, 0, 3, 1].map(u64::to_be_bytes).as_flattened(),
        ]
        .concat();
        let sum = pages::checksum(&description).to_be_bytes();
        let leaf = |number: u64, key: &[u8], value: &[u8]| {
            let element = [0, 16, key.len() as u32, value.len() as u32].map(u32::to_be_bytes);
            [&number.to_be_bytes()[..], b"\0\x02\0\x01\0\0\0\0", element.as_flattened(), key, value].concat()
        };
        let bucket = [vec![0; 16], leaf(0, b"storageVersion", b"3.6.0")].concat();
        let mut file = [&[0; 16][..], &description, &sum].concat();
        file.resize(2 * 4096, 0);
        file.extend(leaf(2, b"meta", &bucket));
        file.resize(3 * 4096, 0);
        assert!(starts_like_database(&file));
        assert_eq!(read(&file).unwrap(), "3.6".parse().ok());
    }

    #[test]
    fn a_member_that_is_listed_as_removed_is_found() {
        let home = tempfile::tempdir().unwrap();
        let database = home.path().join("db");
        let members = [MemberId(0xc), MemberId(0x8e9e_05c5_2164_694d)];
        for (listed, found) in [("8e9e05c52164694d", Some(members[1])), ("8e9e05c52164694e", None)] {
            std::fs::write(&database, file_with("members_removed", listed, "removed")).unwrap();
            assert_eq!(removed_member(&database, &members).unwrap(), found);
        }
        std::fs::write(&database, file("3.6.0")).unwrap();
        assert_eq!(removed_member(&database, &members).unwrap(), None, "nobody was ever removed");
    }

    #[test]
    fn users_and_roles_count_only_while_they_are_on() {
        let home = tempfile::tempdir().unwrap();
        let database = home.path().join("db");
        for (flag, is_on) in [("\u{1}", true), ("\u{0}", false)] {
            std::fs::write(&database, file_with("auth", "authEnabled", flag)).unwrap();
            assert_eq!(has_users(&database).unwrap(), is_on);
        }
        std::fs::write(&database, file("3.6.0")).unwrap();
        assert!(!has_users(&database).unwrap(), "they were never on");
    }

    #[test]
    fn a_damaged_user_is_reported_as_damage_of_the_database() {
        let home = tempfile::tempdir().unwrap();
        let database = home.path().join("db");
        std::fs::write(&database, file_with("authUsers", "root", "\u{7f}")).unwrap();
        let error = crate::etcd::is_root(&database, "root").unwrap_err().to_string();
        assert_eq!(error, damaged("a user cannot be read").to_string());
    }

    /// Whatever a single byte contains, the result is an answer or an error, without a panic or a hang.
    #[test]
    fn damaged_files_are_handled() {
        let whole = file("3.7.0");
        assert!(read(&[]).is_err() && read(&vec![0; 9000]).is_err() && read(&whole[..8192]).is_err());
        for at in (0..120).chain(8192..8300) {
            for byte in [0, 1, 0x7f, 0xff] {
                let mut file = whole.clone();
                file[at] = byte;
                drop(read(&file));
            }
        }
    }
}
