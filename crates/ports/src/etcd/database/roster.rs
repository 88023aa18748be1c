//! Which members a database has heard of. etcd records every member that it removes, so a member that is
//! neither listed nor removed was added after the database was written.
//!
//! Source: etcd's `server/storage/schema` (buckets `members` and `members_removed`), the same from 3.4 to 3.7.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use serde::Deserialize;

use super::pages::{Pages, damaged};
use crate::etcd::member::MemberId;

/// The members that a database has heard of.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Roster {
    /// Those that vote. Before 3.5.20 etcd 3.5 did not record promotions here, so some may be missing.
    pub voters: BTreeSet<MemberId>,
    /// All that were ever added: voters, learners, and removed members.
    pub known: BTreeSet<MemberId>,
    /// Those that were removed.
    pub removed: BTreeSet<MemberId>,
}

#[derive(Deserialize)]
struct Stored {
    #[serde(default, rename = "isLearner")]
    is_learner: bool,
}

/// Reads it from a database whose server may be running.
pub fn roster(database: &Path) -> io::Result<Roster> {
    let id = |key: &[u8]| String::from_utf8_lossy(key).parse::<MemberId>().map_err(io::Error::other);
    let (pages, mut roster) = (Pages::open(database)?, Roster::default());
    let members = pages.bucket(b"members")?.ok_or_else(|| damaged("it lists no members"))?;
    pages.walk(&members, &mut |item| {
        roster.known.insert(id(item.key)?);
        if !serde_json::from_slice::<Stored>(item.value)?.is_learner {
            roster.voters.insert(id(item.key)?);
        }
        Ok(())
    })?;
    pages.walk_bucket(b"members_removed", &mut |item| {
        roster.known.insert(id(item.key)?);
        roster.removed.insert(id(item.key)?);
        Ok(())
    })?;
    Ok(roster)
}

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd {
    use super::*;
    use crate::etcd::test_server::{Pki, Server, binaries, free_url};

    #[tokio::test]
    async fn a_database_remembers_every_member_that_was_ever_added() {
        let pki = Pki::new();
        for binaries in binaries() {
            let server = Server::alone(&binaries, &pki).await;
            let own = server.client.status().await.unwrap().member;
            let mut wanted = Roster { voters: [own].into(), known: [own].into(), ..Roster::default() };
            for is_removed in [true, false] {
                let (learner, _) = server.client.add_learner(&free_url()).await.unwrap();
                if is_removed {
                    server.client.remove(learner).await.unwrap();
                    wanted.removed.insert(learner);
                }
                wanted.known.insert(learner);
            }
            // Defragmenting makes etcd write what it has applied.
            server.client.defragment(std::time::Duration::from_secs(30)).await.unwrap();
            let database = Path::new(&server.settings.data_dir).join("member/snap/db");
            assert_eq!(roster(&database).unwrap(), wanted, "{}", binaries.version);
        }
    }
}
