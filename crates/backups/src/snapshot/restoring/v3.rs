//! Turns a database into a member's data directory with etcd's own tool, and makes it fit to serve: at a higher
//! revision, without the old cluster's alarms, open to the charm, and with its clients' users.
//!
//! A private server runs on it only if the tool leaves something to do, since that loads all keys again. Members
//! that join get the whole database, because the new log starts with a raft snapshot.

#[cfg(feature = "against-etcd")]
#[cfg(test)]
mod against_etcd;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_charm_ports::etcd::{self, Client, Hold, UserChange, Users};
use etcd_charm_ports::host::directory::{self, ScratchDir};
use etcd_charm_ports::paced;
use etcd_charm_ports::process::{ProcessError, Run};
use etcd_charm_rules::options::OWN_KEYS;

use crate::snapshot::file_tool;
use crate::snapshot::private::{self, Private};

/// The changes that a database with these users needs.
pub type Mend<'a> = &'a dyn Fn(&Users) -> Vec<Vec<UserChange>>;

/// The only member of the new cluster.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Member<'a> {
    /// The directory with the programs of the etcd that will run on the data.
    pub programs: &'a Path,
    /// Its name.
    pub name: &'a str,
    /// Its peer URL.
    pub peer_url: &'a str,
    /// The new cluster's token.
    pub token: &'a str,
    /// The common name of the client pair that the charm uses on all units, if it has one.
    pub user: Option<&'a str>,
    /// How to put the charm's users in place, if it keeps any.
    pub users: Option<Mend<'a>>,
    /// It serves at this revision or above, with everything before it compacted.
    pub revision: i64,
    /// Time limit for each step.
    pub patience: Duration,
}

/// What the operator cannot tell from the snapshot.
#[derive(Debug, PartialEq, Eq)]
pub struct Built {
    /// The charm's user, if the snapshot has users and roles on and did not give it the role `root`.
    pub admitted: Option<String>,
}

/// Creates the data directory `data`, which must not exist yet; a failure may leave files there. The caller has
/// checked the database's digest, if it has one.
pub async fn build(member: &Member<'_>, database: &Path, data: &Path) -> Result<Built> {
    let contents = etcd::describe(database).context("cannot read the snapshot; nothing was changed")?;
    let is_fit =
        member.locked_out(database)?.is_none() && contents.alarms.is_empty() && member.users.is_none();
    // The tool counts from the last key, which a compaction may have left far behind.
    let bump = private::revision_for(&contents, member.revision) - contents.last_key_revision;
    let is_raised = run_tool(member, database, data, bump).await?
        || private::try_to_raise_revision(data, member.revision)?;
    if is_fit && is_raised {
        return Ok(Built { admitted: None });
    }
    let prepare = async |client: &Client| {
        let built = member.prepare(client, data).await?;
        if !is_raised {
            private::compact_once(client).await?;
        }
        Ok(built)
    };
    let built = member.privately(data, prepare).await;
    let built = built.context("cannot prepare the restored data; nothing was changed")?;
    if !is_raised {
        private::raise_revision(data, member.revision)?;
    }
    Ok(built)
}

/// Releases the lock `name` in the built data directory `data`, whoever holds it.
pub async fn release_lock(member: &Member<'_>, data: &Path, name: &str) -> Result<()> {
    let release = async |client: &Client| {
        let Some(holder) = client.lock_holder(name).await? else { return Ok(()) };
        Ok(client.release_lock(name, &holder).await?)
    };
    member
        .privately(data, release)
        .await
        .context("cannot release a lock in the restored data; nothing was changed")
}

/// Makes the member of the built data directory `data` start under this hold.
pub fn hold_writes(data: &Path, hold: &Hold) -> Result<()> {
    etcd::raise_at_start(&private::log(data), hold.alarms())
        .context("cannot add the hold to the restored data")
}

/// Fails unless etcd serves the built data directory `data`, which is of no further use afterwards.
pub async fn try_out(programs: &Path, patience: Duration, data: &Path) -> Result<()> {
    let scratch_dir = &data.with_extension("private");
    Private { programs, data, scratch_dir, patience }.during(etcd::Purpose::Check, async |_| Ok(())).await
}

/// Does the `work` on a scratch etcd that starts with exactly this database. `data`: a directory for it, which is
/// removed afterwards.
pub async fn on_scratch<T>(
    programs: &Path,
    patience: Duration,
    database: &Path,
    data: &Path,
    purpose: etcd::Purpose,
    work: impl AsyncFnOnce(&Client) -> Result<T>,
) -> Result<T> {
    let home = ScratchDir::open(data).with_context(|| format!("cannot create {}", data.display()))?;
    // etcd's tool would sync its copy of the database all at once. Only a restore is too urgent to yield to etcd.
    if matches!(purpose, etcd::Purpose::Check | etcd::Purpose::CheckUnchanged) {
        paced::sync_writes_below(home.path())?;
    }
    let data = &home.path().join("data");
    let scratch_dir = &home.path().join("private");
    let peer_url = &etcd::loopback(1);
    let member = Member {
        programs,
        name: "private",
        peer_url,
        token: "scratch",
        user: None,
        users: None,
        revision: 0,
        // Synchronous writes make the copy several times slower.
        patience: 4 * patience,
    };
    run_tool(&member, database, data, 0).await?;
    Private { programs, data, scratch_dir, patience }.during(purpose, work).await
}

/// Returns whether the revision was raised by `bump`, which the tool can do from 3.4.27 and 3.5.10 on.
async fn run_tool(member: &Member<'_>, database: &Path, data: &Path, bump: i64) -> Result<bool> {
    let restore = Run::new(file_tool(member.programs)).env("ETCDCTL_API", "3").args(["snapshot", "restore"]);
    let can_bump =
        bump > 0 && restore.clone().arg("--help").status().await?.text().contains("--bump-revision");
    let mut run = restore
        .arg(database)
        .arg("--data-dir")
        .arg(data)
        .args(["--name", member.name])
        .args(["--initial-cluster", &format!("{}={}", member.name, member.peer_url)])
        .args(["--initial-advertise-peer-urls", member.peer_url])
        .args(["--initial-cluster-token", member.token])
        .arg("--skip-hash-check")
        .timeout(member.patience);
    if can_bump {
        run = run.args(["--bump-revision", &bump.to_string(), "--mark-compacted"]);
    }
    run.output()
        .await
        .map_err(ProcessError::without_stack_trace)
        .context("etcd's own tool rejected the snapshot; nothing was changed")?;
    directory::sync(data).context("cannot sync the restored data to disk")?;
    Ok(can_bump)
}

impl Member<'_> {
    /// The charm's user, if this database would lock it out.
    fn locked_out(&self, database: &Path) -> Result<Option<&str>> {
        let unreadable = "cannot read the snapshot's users and roles";
        if !etcd::has_users(database).context(unreadable)? {
            return Ok(None);
        }
        let user = self.user.context(
            "etcd authentication is enabled in the snapshot, but the charm's client certificate has no \
             common name to use as a user name: use a certificate provider that sets one",
        )?;
        Ok((!etcd::is_root(database, user).context(unreadable)?).then_some(user))
    }

    /// Does the `work` on a private server with the data directory `data`.
    pub(super) async fn privately<T>(
        &self,
        data: &Path,
        work: impl AsyncFnOnce(&Client) -> Result<T>,
    ) -> Result<T> {
        let scratch_dir = &data.with_extension("private");
        Private { programs: self.programs, data, scratch_dir, patience: self.patience }.run(work).await
    }

    /// Disarms all alarms of the private server on `data`, lets the charm in, and confines its clients.
    pub(super) async fn prepare(&self, client: &Client, data: &Path) -> Result<Built> {
        for alarm in client.alarms().await? {
            client.disarm(&alarm).await?;
        }
        let admitted = self.locked_out(&private::database(data))?;
        if let Some(user) = admitted {
            client.make_root(user).await.with_context(|| format!("cannot give {user} the root role"))?;
        }
        if let Some(mend) = self.users {
            let users = client.users(&client.role_names(OWN_KEYS).await?).await?;
            client.change_users(&mend(&users)).await.context("cannot set up the etcd users for clients")?;
        }
        Ok(Built { admitted: admitted.map(str::to_owned) })
    }
}
