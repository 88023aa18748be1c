//! What `restore` says about other units' stores. It works only on the leader, so their backups must be copied there.

use anyhow::{Error, Result, anyhow};
use etcd_charm_backups::catalog::listing::Depth;
use etcd_charm_backups::format::names::Point;
use etcd_charm_backups::restore::refusal::BadRequest;
use etcd_charm_backups::restore::target::{Target, Until};
use etcd_charm_ports::juju::UnitName;
use etcd_charm_ports::lists::abridged;
use etcd_charm_rules::decide::backups::other_units::{self, Need, Why};

use super::{Request, copy, own_store};
use crate::actions::report::WithNext;

impl Request<'_> {
    /// Completes the refusal of `restore` for this target.
    pub async fn advise_restore(&self, error: Error, target: Target) -> Error {
        let clauses = self.retired_store(&error) + &self.despite_suspicion("restore", " check=true", &error);
        let why = format!("{error:#}{clauses}");
        let Some(referral) = self.referral_for(&error).await else {
            return if clauses.is_empty() { error } else { anyhow!(why) };
        };
        if let Some(BadRequest::UnknownBackup(id)) = error.downcast_ref() {
            let why = format!("{why}; {}", referral.may_have("that backup"));
            return self.lead_to_backup(why, &referral.units, *id, target.until).await;
        }
        self.lead_to_copy(format!("{why}; {}", referral.may_have("that state")), referral.first())
    }

    /// Fails if the target is the latest backup or revision, and another unit's store has or may have a later one.
    pub async fn refuse_outdated_latest(&self, target: Target) -> Result<()> {
        let need = match target {
            Target { until: Until::End, .. } => Need::LatestRevision,
            Target { until: Until::Backup, backup: None } => Need::LatestBackup,
            _ => return Ok(()),
        };
        let Some(source) = self.list_own_directory(Depth::LATEST).await? else { return Ok(()) };
        let own = own_store(&source);
        let Some(referral) = other_units::refer(self.world, &own, need) else { return Ok(()) };

        let (what, pinned) = if need == Need::LatestBackup {
            ("latest backup", own.newest_backup.map(|id| Target { backup: Some(id.into()), ..target }))
        } else {
            ("last revision", own.end.map(|end| Target { until: Until::Revision(end.revision), ..target }))
        };
        let mut why = match referral.why {
            Why::Paused => {
                "nothing was changed: this unit's built-in store was paused for lack of space".to_owned()
            }
            _ => format!("nothing was changed: this unit's store lacks the application's {what}"),
        };
        if let Some((words, pinned)) = self.words.as_ref().zip(pinned) {
            let command = copy::check(self.world, &words.with_target(pinned));
            why += &format!("; to restore its {what} anyway: {command}");
        }
        let later = match referral.why {
            Why::CreatedBackup(backup) => {
                let id = Point::from(backup);
                let why = format!("{why}; {}", referral.may_have(&format!("the later backup {id}")));
                return Err(self.lead_to_backup(why, &referral.units, id, Until::Backup).await);
            }
            Why::EndsLater(end) => format!("later writes, up to revision {}", end.revision),
            _ if need == Need::LatestBackup => "a later backup".to_owned(),
            _ => "later writes".to_owned(),
        };
        Err(self.lead_to_copy(format!("{why}; {}", referral.may_have(&later)), referral.first()))
    }

    /// Adds the way to a full backup that one of these units has. This unit's change log usually has the same keys.
    async fn lead_to_backup(&self, why: String, units: &[UnitName], id: Point, until: Until) -> Error {
        let Some(words) = &self.words else { return anyhow!(why) };
        if until == Until::Backup
            && let Ok(Some(source)) = self.list_own_directory(Depth::since_revision(id.revision - 1)).await
            && let Some(target) = Target::in_place_of(id, &source)
        {
            let next = copy::check(self.world, &words.with_target(target));
            let why = format!("{why}; this unit's change log has the same revision: {next}");
            return WithNext { why, next }.into();
        }
        self.with_copy(why, units, &words.with_target(Target { until, backup: Some(id) }))
    }

    /// Adds the way to repeat the request on a copy of this unit's store.
    fn lead_to_copy(&self, why: String, unit: &UnitName) -> Error {
        match &self.words {
            Some(words) => self.with_copy(why, std::slice::from_ref(unit), &words.to_string()),
            None => anyhow!(why),
        }
    }

    fn with_copy(&self, why: String, units: &[UnitName], words: &str) -> Error {
        let Some(next) = copy::commands(self.world, units, words) else { return anyhow!(why) };
        let from = abridged(units);
        let why =
            format!("{why}: the commands in next copy those on {from} to this unit, and check their restore");
        WithNext { why, next }.into()
    }
}
