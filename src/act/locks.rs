//! The locks under which hooks and actions work on the members' databases.
//!
//! The maintenance lock keeps other maintenance away, a database's lock snapshots, and the restart lock anything that stops
//! a member. A step takes the restart lock in `restart.rs` instead, which also checks the other members.

use anyhow::{Context as _, anyhow, ensure};
use etcd_charm_ports::etcd::{self, Client, Holder, Lock, MemberStatus, Taken};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::restart_safety::may_hold_lock;

use super::{StepError, restart_lock};
use crate::servers::ClusterLock;

/// A lock to work under.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Wanted<'a> {
    /// The maintenance lock. It is refused at once if another unit holds it.
    Maintenance,
    /// The restart lock, which is refused in the same way.
    Restart,
    /// The lock on one member's database. Taking it waits for a snapshot of that member to end.
    Database { member: &'a str, status: &'a MemberStatus },
}

/// Whether the work has its lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Grant {
    Locked,
    /// A full database grants no lease, and that is what maintenance fixes. Without the lock two runs could overlap.
    /// That costs time but no data: the cluster already rejects writes, etcd refuses to compact twice, and a member
    /// that is asked twice to defragment does one after the other.
    DatabaseFull,
}

/// Why the work was not started.
#[derive(Debug)]
pub(crate) enum NotLocked {
    Held { lock: ClusterLock, holder: Holder },
    Snapshot { member: String },
    Failed { attempt: String, error: etcd::Error },
}

/// A step is retried while somebody else has the lock.
impl From<NotLocked> for StepError {
    fn from(refusal: NotLocked) -> StepError {
        match refusal {
            NotLocked::Held { holder, .. } => StepError::Retry(holder.to_string()),
            NotLocked::Snapshot { .. } => {
                StepError::Retry("a snapshot of this member is being saved".to_owned())
            }
            NotLocked::Failed { error, .. } => error.into(),
        }
    }
}

/// An action leaves the retry to the operator.
impl From<NotLocked> for anyhow::Error {
    fn from(refusal: NotLocked) -> anyhow::Error {
        match refusal {
            NotLocked::Held { lock, holder } => {
                let work = match lock {
                    ClusterLock::Maintenance => "running maintenance on this cluster",
                    ClusterLock::Restart => "restarting, upgrading or removing a member",
                };
                anyhow!("{} is {work} (lock {}); retry once it has finished", holder.by, lock.name())
            }
            NotLocked::Snapshot { member } => anyhow!(
                "cannot defragment {member} while a snapshot of it is being saved; run the action again once that \
                 has finished"
            ),
            NotLocked::Failed { attempt, error } => {
                anyhow::Error::new(error).context(format!("cannot {attempt}"))
            }
        }
    }
}

/// Takes locks for one unit. The leases are renewed through `client`.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Locks<'a> {
    /// A step knows which units could hold a lock, and never works without one.
    Step { client: &'a Client, world: &'a World },
    /// An action may run without Juju, so any unit's lock counts. It also works on a full database.
    Action { client: &'a Client, unit: &'a UnitName },
}

impl<'a> Locks<'a> {
    /// Runs `work` under the lock, and releases the lock however the work ends.
    pub async fn hold<T, E: From<NotLocked>>(
        self,
        wanted: Wanted<'_>,
        work: impl AsyncFnOnce(Grant) -> Result<T, E>,
    ) -> Result<T, E> {
        let lock = match (self.take(wanted).await, self) {
            (Ok(lock), _) => Some(lock),
            (Err(NotLocked::Failed { error: etcd::Error::NoSpace, .. }), Locks::Action { .. }) => None,
            (Err(refusal), _) => return Err(refusal.into()),
        };
        let grant = if lock.is_some() { Grant::Locked } else { Grant::DatabaseFull };
        let outcome = Box::pin(work(grant)).await;
        match (lock, wanted) {
            (Some(lock), Wanted::Restart) => restart_lock::give_back_lock(lock).await,
            (Some(lock), Wanted::Maintenance | Wanted::Database { .. }) => lock.release().await,
            (None, _) => {}
        }
        outcome
    }

    /// Call this before each step of long work: a lock whose lease has expired protects nothing.
    pub async fn confirm_maintenance_lock(self) -> anyhow::Result<()> {
        let holder = self.client().lock_holder(ClusterLock::Maintenance.name()).await;
        let holder = holder.context("cannot check the maintenance lock")?;
        ensure!(holder == Some(self.unit().to_string()), "lost the maintenance lock; run the action again");
        Ok(())
    }

    async fn take(self, wanted: Wanted<'_>) -> Result<Lock, NotLocked> {
        match wanted {
            Wanted::Maintenance => self.take_for_cluster(ClusterLock::Maintenance).await,
            Wanted::Restart => {
                self.take_for_cluster(ClusterLock::Restart).await.inspect(|_| restart_lock::note_taken())
            }
            Wanted::Database { member, status } => match self.client().lock_database(status).await {
                Ok(Some(held)) => Ok(held),
                Ok(None) => Err(NotLocked::Snapshot { member: member.to_owned() }),
                Err(error) => {
                    Err(NotLocked::Failed { attempt: format!("lock the database of {member}"), error })
                }
            },
        }
    }

    async fn take_for_cluster(self, lock: ClusterLock) -> Result<Lock, NotLocked> {
        match lock.try_take(self.client(), self.unit(), |name| self.may_hold(name)).await {
            Ok(Taken::Held(held)) => Ok(held),
            Ok(Taken::Elsewhere(holder)) => Err(NotLocked::Held { lock, holder }),
            Err(error) => Err(NotLocked::Failed { attempt: format!("take the {lock} lock"), error }),
        }
    }

    fn may_hold(self, name: &str) -> bool {
        match self {
            Locks::Step { world, .. } => may_hold_lock(world, name),
            Locks::Action { unit, .. } => unit.has_sibling(name),
        }
    }

    fn client(self) -> &'a Client {
        let (Locks::Step { client, .. } | Locks::Action { client, .. }) = self;
        client
    }

    fn unit(self) -> &'a UnitName {
        match self {
            Locks::Step { world, .. } => &world.unit,
            Locks::Action { unit, .. } => unit,
        }
    }
}
