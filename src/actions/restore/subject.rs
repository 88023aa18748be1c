//! Says which data a restore is about, and what the backup store could offer instead.

use std::fmt;

use anyhow::Result;
use etcd_charm_backups::catalog::listing;
use etcd_charm_backups::restore::request;
use etcd_charm_ports::lists::abridged;
use etcd_charm_ports::{clock, times};
use etcd_charm_rules::world::World;

use crate::actions::backups::{self, Opened};

/// The state that is restored.
#[derive(Debug, Clone)]
pub(crate) struct Subject {
    /// The application's folder in the backup store; `None` for the attached file.
    pub source: Option<String>,
    /// `None` for a backup of the v2 store.
    pub revision: Option<i64>,
    /// When the cluster had this state (Unix time, in seconds).
    pub at_s: Option<u64>,
}

impl Subject {
    /// The action's first line.
    pub fn announcement(&self, is_check: bool) -> String {
        format!("{} {self}", if is_check { "checking" } else { "restoring" })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Some(source) => write!(f, "the backups of {source}")?,
            None => write!(f, "the attached snapshot")?,
        }
        if let Some(revision) = self.revision {
            write!(f, " at revision {revision}")?;
        }
        let Some(at_s) = self.at_s else { return write!(f, ", of unknown age") };
        let age = times::lasting(clock::now_s().saturating_sub(at_s));
        write!(f, ", as of {} ({age} ago)", times::minute(at_s))
    }
}

/// How to restore from the backup store, and what it has; `None` without a store.
pub(super) async fn backups_in_store(world: &World) -> Option<String> {
    backups::settings(&world.host)?;
    let content =
        describe_store(world).await.unwrap_or_else(|error| format!("it cannot be listed: {error:#}"));
    Some(format!("to use the backup store instead, run restore revision=latest check=true ({content})"))
}

async fn describe_store(world: &World) -> Result<String> {
    let Opened { settings, store } = Opened::for_report(&world.host, &world.unit)?;
    let mut words = match request::last_backup(&store, &settings.source).await? {
        Some(id) => format!("this application's last full backup is {id}"),
        None => "this application has no backups".to_owned(),
    };
    // The credentials may allow only this application's folder.
    let mut others = listing::sources(&store).await.unwrap_or_default();
    others.retain(|name| *name != settings.source);
    if !others.is_empty() {
        words += &format!("; add source= for another application's: {}", abridged(&others));
    }
    Ok(words)
}
