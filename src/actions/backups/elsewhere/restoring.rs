//! What `restore` says about other units' stores. It works only on the leader, so their backups must be copied there.

use anyhow::{Error, Result, anyhow};
use etcd_charm_backups::catalog::listing::Depth;
use etcd_charm_backups::catalog::{Source, history};
use etcd_charm_backups::format::names::Point;
use etcd_charm_backups::restore::refusal::BadRequest;
use etcd_charm_backups::restore::target::{Target, Until};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::lists::abridged;
use etcd_charm_rules::decide::backups::other_units::{self, Need, Referral, Why};

use super::{Request, copy, own_store};
use crate::actions::report::WithNext;

/// The way to what another unit has.
struct Way {
    /// What the commands do.
    explanation: String,
    commands: String,
}

/// The refusal that ends with `alternative`, which is empty or a clause.
fn refuse(why: &str, way: Option<Way>, alternative: &str) -> Error {
    match way {
        Some(Way { explanation, commands }) => {
            WithNext { why: format!("{why}; {explanation}{alternative}"), next: commands }.into()
        }
        None => anyhow!("{why}{alternative}"),
    }
}

impl Request<'_> {
    /// Completes the refusal of `restore` for this target.
    pub async fn advise_restore(&self, error: Error, target: Target) -> Error {
        let why = format!("{error:#}");
        let alternatives =
            self.retired_store(&error) + &self.despite_suspicion("restore", " check=true", &error);
        let Some(referral) = self.referral_for(&error).await else {
            return if alternatives.is_empty() { error } else { refuse(&why, None, &alternatives) };
        };
        let Some(BadRequest::UnknownBackup(id)) = error.downcast_ref() else {
            let why = format!("{why}; {}", referral.may_have("that state"));
            return refuse(&why, self.way_to_state(&referral, target), &alternatives);
        };
        let mut why = format!("this unit's store has no backup {id}; {}", referral.may_have("it"));
        if !matches!(referral.why, Why::CreatedBackup(_)) {
            why +=
                &format!("; first make sure that the ID is right: {}", referral.command("list-backups", ""));
        }
        refuse(&why, self.way_to_backup(&referral, *id, target.until).await, &alternatives)
    }

    /// Fails if the target is the latest backup or revision, and another unit's store has or may have a later one.
    pub async fn refuse_outdated_latest(&self, target: Target) -> Result<()> {
        let need = match target {
            Target { until: Until::End, .. } => Need::LatestRevision,
            Target { until: Until::Backup, backup: None } => Need::LatestBackup,
            _ => return Ok(()),
        };
        let Some(source) = self.list_own_directory(Depth::LATEST).await? else { return Ok(()) };
        if target.backup.is_some_and(|id| !is_in_newest_history(&source, id)) {
            return Ok(());
        }
        let own = own_store(&source);
        let Some(referral) = other_units::refer(self.world, &own, need) else { return Ok(()) };

        let (later, way) = match referral.why {
            Why::CreatedBackup(backup) => {
                let id = Point::from(backup);
                (format!("a later backup, {id}"), self.way_to_backup(&referral, id, Until::Backup).await)
            }
            _ if need == Need::LatestBackup => {
                ("a later backup".to_owned(), self.way_to_state(&referral, target))
            }
            _ => ("later writes".to_owned(), self.way_to_state(&referral, target)),
        };
        let pause = match referral.why {
            Why::Paused => "this unit's built-in store was paused for lack of space; ",
            _ => "",
        };
        let why = format!("nothing was changed: {pause}{}", referral.may_have(&later));
        // A revision is named even for a backup, because its ID would also select a suspect one.
        let own_latest = if need == Need::LatestBackup { own.newest_backup } else { own.end };
        let alternative = self.words.as_ref().zip(own_latest).map(|(words, latest)| {
            let older = words.with_target(Target { until: Until::Revision(latest.revision), ..target });
            format!("; to restore this unit's older data instead: {}", copy::check(self.world, &older))
        });
        Err(refuse(&why, way, &alternative.unwrap_or_default()))
    }

    /// The way to a full backup that one of these units has. This unit's change log usually has the same keys.
    async fn way_to_backup(&self, referral: &Referral, id: Point, until: Until) -> Option<Way> {
        let words = self.words.as_ref()?;
        if until == Until::Backup
            && let Ok(Some(source)) = self.list_own_directory(Depth::since_revision(id.revision - 1)).await
            && let Some(target) = Target::in_place_of(id, &source)
        {
            let commands = copy::check(self.world, &words.with_target(target));
            let explanation =
                format!("to restore that backup's revision from this unit's change log: {commands}");
            return Some(Way { explanation, commands });
        }
        self.way_by_copy(&referral.units, &words.with_target(Target { until, backup: Some(id) }))
    }

    /// The way to the target in a copy of the likeliest unit's store, which has other backup IDs than this unit's.
    fn way_to_state(&self, referral: &Referral, target: Target) -> Option<Way> {
        let words = self.words.as_ref()?;
        let words = match target {
            Target { backup: None, .. } => words.to_string(),
            Target { until: Until::Backup, backup: Some(id) } => {
                words.with_target(Target { until: Until::Revision(id.revision), backup: None })
            }
            Target { backup: Some(_), .. } => words.without(&["backup-id"]).to_string(),
        };
        self.way_by_copy(&referral.units[..1], &words)
    }

    fn way_by_copy(&self, units: &[UnitName], words: &str) -> Option<Way> {
        let from = abridged(units);
        Some(Way {
            explanation: format!(
                "the commands in next copy the backups on {from} to this unit, and check their restore"
            ),
            commands: copy::commands(self.world, units, words)?,
        })
    }
}

fn is_in_newest_history(source: &Source, id: Point) -> bool {
    history::newest(source).is_some_and(|newest| newest.fulls.iter().any(|full| full.id == id))
}
