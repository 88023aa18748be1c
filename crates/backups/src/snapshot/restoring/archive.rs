//! What an operator attaches for a restore: a database or a data directory, under any name, plain or packed with
//! gzip, tar or zip.
//!
//! Nothing in it is trusted. [`search`] copies what looks like a part of etcd's data, at most as much as the disk
//! allows, and [`choice`] picks the backup among that. A database counts as complete if its digest matches. One
//! without a matching digest must be consistent, and the operator or the Python charm must vouch for it.

mod choice;
mod found;
mod gzip;
mod kind;
mod search;

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Error, Result, anyhow, ensure};
use etcd_charm_ports::etcd;
use etcd_charm_ports::host::directory::ScratchDir;

use self::choice::Backup;
use self::found::{CANNOT_UNPACK, Candidate, Digest, Directory, Found, Wrapping, check_size};

/// A database that can be restored.
#[derive(Debug, PartialEq, Eq)]
pub struct Database {
    /// Bytes.
    pub bytes: u64,
    /// It ends with a digest, and the digest matches.
    pub is_proved: bool,
    /// See [`Content::format`].
    pub format: String,
    /// See [`Content::warning`].
    pub warning: Option<String>,
    /// See [`Content::ignored`].
    pub ignored: Vec<String>,
    /// When the data was saved, if that is known (Unix time, in seconds).
    pub saved_s: Option<u64>,
}

/// What was taken.
#[derive(Debug, PartialEq, Eq)]
pub enum Content {
    /// [`DATABASE`] in the directory.
    Database(Database),
    /// [`V2_STORE`] in the directory: a member's files, as written by `etcdctl backup`.
    V2Store {
        /// Bytes of all files.
        bytes: u64,
        /// See [`Content::format`].
        format: String,
        /// See [`Content::ignored`].
        ignored: Vec<String>,
    },
}

impl Content {
    /// Size of what was taken.
    pub fn bytes(&self) -> u64 {
        match self {
            Content::Database(Database { bytes, .. }) | Content::V2Store { bytes, .. } => *bytes,
        }
    }

    /// Whether its own digest has proved it complete. Backups of the v2 store have none.
    pub fn is_proved(&self) -> bool {
        matches!(self, Content::Database(Database { is_proved: true, .. }))
    }

    /// What the attached file is, in words: `database in a tar.gz`.
    pub fn format(&self) -> &str {
        match self {
            Content::Database(Database { format, .. }) | Content::V2Store { format, .. } => format,
        }
    }

    /// The names of the archive's other files, which are not restored.
    pub fn ignored(&self) -> &[String] {
        match self {
            Content::Database(Database { ignored, .. }) | Content::V2Store { ignored, .. } => ignored,
        }
    }

    /// What the operator has to know about it, such as that it has no digest.
    pub fn warning(&self) -> Option<&str> {
        match self {
            Content::Database(database) => database.warning.as_deref(),
            Content::V2Store { .. } => None,
        }
    }
}

/// File name of an extracted database.
pub const DATABASE: &str = "snapshot.db";
/// Name of an extracted backup of the v2 store, which is a data directory.
pub const V2_STORE: &str = "v2";

const CANNOT_READ: &str = "cannot read the snapshot resource";
/// The largest content considered for the time limit.
const LARGEST: u64 = 32 << 30;

/// Extracts the backup in `source` into `folder`, readable only by root. `limit`: its maximum size in bytes; twice
/// as many may be used meanwhile. `may_lack_digest`: the operator vouches for a database without a matching one. An error says
/// what to do.
pub fn extract(source: &Path, folder: &Path, limit: u64, may_lack_digest: bool) -> Result<Content> {
    let file = File::open(source).context(CANNOT_READ)?;
    ensure!(
        file.metadata().context(CANNOT_READ)?.is_file(),
        "the snapshot resource is not a file; attach an archive from the snapshot action"
    );
    let copies = ScratchDir::open(folder.join("found")).context(CANNOT_UNPACK)?;
    let mut found = Found::new(copies.path(), limit);
    let patience = etcd::patience(limit.min(LARGEST));
    let searched = search::search(file, Instant::now() + patience, &mut found);
    // A folder full of backups may exceed a limit too, but more room would not help.
    let chosen = choice::choose(&found)?;
    searched?;
    let chosen = chosen.with_context(|| choice::why_none(&found))?;
    let ignored = choice::ignored(&found, chosen);
    match chosen {
        Backup::Database(candidate, directory) => {
            let database = judge(candidate, directory, may_lack_digest, ignored)?;
            fs::rename(&candidate.path, folder.join(DATABASE)).context(CANNOT_UNPACK)?;
            Ok(Content::Database(database))
        }
        Backup::V2Store(directory, database) => {
            let bytes = directory.bytes + database.map_or(0, |database| database.bytes);
            check_size(bytes, limit)?;
            if let Some(database) = database {
                fs::rename(&database.path, directory.path.join("member/snap/db")).context(CANNOT_UNPACK)?;
            }
            fs::rename(&directory.path, folder.join(V2_STORE)).context(CANNOT_UNPACK)?;
            Ok(Content::V2Store { bytes, format: directory.place.format("backup of v2 keys"), ignored })
        }
    }
}

fn judge(
    candidate: &Candidate,
    directory: Option<&Directory>,
    may_lack_digest: bool,
    ignored: Vec<String>,
) -> Result<Database> {
    let Candidate { place, bytes, digest, .. } = candidate;
    let warning = match digest {
        Digest::Matches => None,
        Digest::Differs | Digest::Missing => Some(judge_unproved(candidate, directory, may_lack_digest)?),
    };
    let format = place.format(if directory.is_some() { "data directory" } else { "database" });
    Ok(Database {
        bytes: *bytes,
        is_proved: *digest == Digest::Matches,
        format,
        warning,
        ignored,
        saved_s: place.modified_s,
    })
}

/// Checks the structure of a database whose digest is missing or wrong, and returns the warning.
fn judge_unproved(candidate: &Candidate, directory: Option<&Directory>, is_vouched: bool) -> Result<String> {
    let gap = etcd::verify(&candidate.path).map_err(|error| match error.kind() {
        ErrorKind::InvalidData => anyhow!(
            "{error}; the copy is incomplete, or was made while etcd was writing to the database: copy it \
             again, or use another snapshot"
        ),
        _ => Error::new(error).context(CANNOT_READ),
    })?;
    let gap = gap.map(|revision| {
        format!("; it is missing revision {revision}, so it was copied while etcd was writing to it")
    });
    let doubts = gap.into_iter().chain(directory.and_then(|directory| about_log(candidate, directory)));
    let doubts: String = doubts.collect();
    // The Python charm packed a copy of the member's file in this way, and its own restore asked for no more.
    let is_earlier_charms = (candidate.place.name == "./db" || candidate.place.name.ends_with("/./db"))
        && candidate.place.wrappings.ends_with(&[Wrapping::Gzip, Wrapping::Tar]);
    let is_missing = candidate.digest == Digest::Missing;
    let (flaw, cause) = if is_missing {
        ("has no digest at its end", "it was copied from a member's disk instead of saved as a snapshot")
    } else {
        (
            "does not match its digest",
            "it is damaged, or was changed by a tool such as etcdutl hashkv, so use another snapshot if you have one",
        )
    };
    ensure!(
        is_vouched || (is_earlier_charms && is_missing && doubts.is_empty()),
        "the database {flaw}: {cause}{doubts}; to restore it anyway, run restore with skip-hash-check=true"
    );
    Ok(format!(
        "the database {flaw}, so only its structure was checked: check the data before you rely on it{doubts}"
    ))
}

/// etcd acknowledges a write once it is in the log; the database follows later. Only the database is restored.
fn about_log(candidate: &Candidate, directory: &Directory) -> Option<String> {
    let end = etcd::log_end(&directory.path.join("member/wal"));
    let state =
        match end.and_then(|end| Ok(end.index.saturating_sub(etcd::consistent_index(&candidate.path)?))) {
            Ok(0) => return None,
            Ok(1) => "is one entry ahead of it".to_owned(),
            Ok(entries) => format!("is {entries} entries ahead of it"),
            Err(_) => "cannot be read".to_owned(),
        };
    Some(format!(
        "; the WAL next to the database {state} and is not restored, so the last writes may be missing (to \
         keep them, start etcd with --force-new-cluster on a copy of the directory, and save a snapshot)"
    ))
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;
#[cfg(test)]
mod tests;
