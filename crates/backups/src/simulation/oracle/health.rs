//! Judges the services' reports, and whether the backups work again after the faults.

use std::time::Duration;

use super::Oracle;
use super::verdicts::{Excuse, Lie, Verdict};
use crate::coordinator::trouble::{Critical, Trouble};
use crate::simulation::faults::Fault;
use crate::simulation::product;
use crate::simulation::service::{Report, Service};
use crate::simulation::shelf::{Shelf, Wish};
use crate::simulation::stage::{HOUR, Link, MINUTE, Stage, TICK};
use crate::time::Timestamp;

/// An object that is lost without a trace is missed within this time.
const MISSED_WITHIN: Duration = Duration::from_secs(20 * 60);
/// Another unit has taken over from a lagging member within this time.
const TAKEOVER_WITHIN: Duration = Duration::from_secs(70);
/// The 10 s that are promised for a write to reach the store.
const STORED_WITHIN: Duration = Duration::from_secs(10);

/// What has happened that a report may, or must, reflect.
#[derive(Default)]
pub struct Troubles {
    /// When a store last lost an object.
    harmed_at: Timestamp,
    /// When a store was last emptied, or the cluster was set back.
    upset_at: Timestamp,
    /// The store that was emptied while every service knew its backups, until the operator accepts that.
    known_loss: Option<usize>,
    /// A store has lost something, and the operator has not accepted that.
    is_loss_open: bool,
    /// The copied disks may remember backups that a store has lost. Once they are put back, the services miss those
    /// backups again, and the operator has to accept the loss a second time.
    does_copy_predate_loss: bool,
    /// No fault has followed the last calm.
    is_calm: bool,
    /// Since when a member has lagged, if that is the only fault since the last calm.
    only_lag_since: Option<Timestamp>,
    /// When the stores last had no room for a full backup.
    stores_full_at: Timestamp,
    /// For each unit, whether its last report that knew the store said that there is no full backup.
    said_none: Vec<bool>,
    /// For each unit, when it last had a reason to be critical.
    troubled_at: Vec<Timestamp>,
    /// For each unit, when it was last a member of an earlier cluster, or its service believed so.
    outdated_at: Vec<Timestamp>,
}

impl Troubles {
    pub fn new(units: usize) -> Troubles {
        let never = vec![Timestamp::ZERO; units];
        Troubles {
            said_none: vec![false; units],
            troubled_at: never.clone(),
            outdated_at: never,
            ..Troubles::default()
        }
    }

    pub fn note(&mut self, stage: &Stage, fault: Fault) {
        match fault {
            Fault::Pass { .. } => return,
            Fault::LoseObject(_) | Fault::LoseLastSegment(_) => {
                self.harmed_at = stage.now;
                self.is_loss_open = true;
                self.known_loss = None;
            }
            Fault::Empty(unit) => {
                self.upset_at = stage.now;
                self.is_loss_open = true;
                self.known_loss = self.is_calm.then(|| stage.shelf_of(unit));
            }
            Fault::SetBack(..) => self.upset_at = stage.now,
            Fault::CopyDisks => self.does_copy_predate_loss = false,
            // Until their first listing, the services repeat what they knew when the disks were copied.
            Fault::RevertDisks(_) => {
                self.upset_at = stage.now;
                self.troubled_at.fill(stage.now);
                self.is_loss_open |= self.does_copy_predate_loss;
                self.known_loss = None;
            }
            Fault::Replace(_) => self.known_loss = None,
            _ => {}
        }
        self.does_copy_predate_loss |= self.is_loss_open;
        self.only_lag_since = (self.is_calm && matches!(fault, Fault::Lag(_))).then_some(stage.now);
        self.is_calm = false;
    }

    fn is_just_harmed(&self, now: Timestamp) -> bool {
        now < self.harmed_at + MISSED_WITHIN
    }
}

impl Oracle {
    /// A full backup that became due in a leap of time is overdue until it is taken.
    pub fn note_leap(&mut self, stage: &Stage) {
        self.troubles.troubled_at.fill(stage.now);
    }

    /// Called after every tick.
    pub fn check_health(&mut self, stage: &Stage, services: &[Service]) {
        let lags: Vec<Duration> = stage.shelves.iter().map(|shelf| self.lag(stage, shelf)).collect();
        if let [shared_store] = lags[..] {
            self.check_takeover(stage, shared_store);
        }
        if stage.store_rules.is_full {
            self.troubles.stores_full_at = stage.now;
        }
        for (unit, service) in services.iter().enumerate() {
            let machine = &stage.machines[unit];
            let lag = lags[stage.shelf_of(unit)];
            let has_cause = lag > 2 * MINUTE || machine.link != Link::Works || !stage.is_living(unit);
            if has_cause || self.clocks.is_believed(stage.now) {
                self.troubles.troubled_at[unit] = stage.now;
            }
            if !stage.is_living(unit) || machine.told != machine.cluster {
                self.troubles.outdated_at[unit] = stage.now;
            }
            if !stage.is_living(unit) {
                continue;
            }
            let Some(report) = product::report(stage, service) else { continue };
            if report.has_listed {
                self.troubles.said_none[unit] =
                    matches!(report.trouble, Some(Trouble::Critical(Critical::NoFullBackup(_))));
            }
            if report.is_well {
                self.check_green(stage, unit, service, lag);
            }
            let is_running = service.reported_at == stage.now && stage.member(unit).is_some();
            if report.is_critical && is_running {
                self.check_red(stage, unit, &report, has_cause);
            }
        }
    }

    fn check_takeover(&mut self, stage: &Stage, lag: Duration) {
        let now = stage.now;
        let Some(since) = self.troubles.only_lag_since.filter(|since| now >= *since + TAKEOVER_WITHIN) else {
            return;
        };
        let mut writes = stage.etcd.living().line.iter().map(|state| stage.etcd.states[*state].at);
        let first_late = writes.find(|at| *at >= since + STORED_WITHIN);
        let verdict = Verdict::of(lag <= STORED_WITHIN)
            .excuse(Excuse::LagJustSeen, first_late.is_some_and(|at| now < at + MINUTE))
            .excuse(Excuse::ObjectJustLost, self.troubles.is_just_harmed(now));
        self.verdicts
            .record(Lie::HeldBack, verdict, || format!("at {now} a write has been missing for {lag:?}"));
    }

    fn check_green(&mut self, stage: &Stage, unit: usize, service: &Service, lag: Duration) {
        let now = stage.now;
        let verdict = Verdict::of(lag <= MINUTE)
            .excuse(Excuse::JustUpset, now < self.troubles.upset_at + MINUTE)
            .excuse(Excuse::JustRejoined, now <= self.troubles.outdated_at[unit] + TICK)
            .excuse(Excuse::ReportMisdated, stage.machines[unit].skew_ms != service.reported_skew_ms)
            .excuse(Excuse::ObjectJustLost, self.troubles.is_just_harmed(now));
        self.verdicts.record(Lie::FalseGreen, verdict, || {
            format!("at {now} unit {unit} is well, but a write has been missing for {lag:?}")
        });
    }

    fn check_red(&mut self, stage: &Stage, unit: usize, report: &Report, has_cause: bool) {
        let now = stage.now;
        let says_overdue = matches!(report.trouble, Some(Trouble::Critical(Critical::FullBackupOverdue(_))));
        // Until its first listing, a restarted service knows only the lag that the missing backup has caused.
        let may_mean_none = matches!(
            report.trouble,
            Some(Trouble::Critical(Critical::NoFullBackup(_) | Critical::LogFarBehind(_)))
        );
        let says_none = may_mean_none && self.troubles.said_none[unit];
        let is_overdue = says_overdue && !has_recent_full(stage, &stage.shelves[stage.shelf_of(unit)]);
        let verdict = Verdict::of(has_cause || is_overdue || self.troubles.is_loss_open)
            .excuse(Excuse::ClockBelieved, self.clocks.is_believed(now))
            .excuse(Excuse::JustHealed, now < self.troubles.troubled_at[unit] + 2 * MINUTE)
            .excuse(Excuse::FullBackupRefused, says_none && stage.store_rules.is_full)
            .excuse(Excuse::JustHealed, says_none && now < self.troubles.stores_full_at + 2 * MINUTE)
            .excuse(Excuse::ClockInDoubt, says_overdue && self.clocks.is_in_doubt(now));
        self.verdicts
            .record(Lie::FalseRed, verdict, || format!("at {now} unit {unit} is critical: {}", report.words));
    }

    /// Called before the operator accepts all losses.
    pub fn check_loss(&mut self, stage: &Stage, services: &[Service]) {
        let Some(emptied) = self.troubles.known_loss.take() else { return };
        for unit in (0..services.len()).filter(|unit| stage.shelf_of(*unit) == emptied) {
            let is_critical =
                product::report(stage, &services[unit]).is_some_and(|report| report.is_critical);
            self.verdicts.demand(Lie::FalseGreen, is_critical, || {
                format!("at {} unit {unit} has got over the loss of all backups", stage.now)
            });
        }
    }

    /// Called once all faults have been over for some minutes, and no write is on its way.
    pub fn check_calm(&mut self, stage: &Stage, services: &[Service]) {
        let now = stage.now;
        self.troubles.is_calm = true;
        self.troubles.is_loss_open = self.troubles.is_just_harmed(now);
        for (unit, service) in services.iter().enumerate() {
            self.verdicts
                .demand(Lie::Stuck, service.spooled() == 0, || format!("at {now} log waits on unit {unit}"));
            let report = product::report(stage, service).unwrap();
            let verdict = Verdict::of(report.is_well)
                .excuse(Excuse::ClockInDoubt, report.is_about_clocks() && self.clocks.is_in_doubt(now))
                .excuse(Excuse::ObjectJustLost, self.troubles.is_just_harmed(now));
            self.verdicts
                .record(Lie::Stuck, verdict, || format!("at {now} unit {unit} says: {}", report.words));
        }
        if self.promised.has_log() {
            for shelf in &stage.shelves {
                self.check_present(stage, shelf);
            }
        }
    }

    /// A refusal or a warning is never a lie, so this demands that restores do without them in calm times.
    fn check_present(&mut self, stage: &Stage, shelf: &Shelf) {
        let now = stage.now;
        let living = stage.etcd.living();
        let is_just_harmed = self.troubles.is_just_harmed(now);

        let latest = product::restore(stage, shelf, Wish::Latest, Some(living));
        let is_present =
            latest.as_ref().is_ok_and(|it| it.state() == living.present() && it.warning.is_none());
        let verdict = Verdict::of(is_present).excuse(Excuse::ObjectJustLost, is_just_harmed);
        self.verdicts.record(Lie::Stuck, verdict, || format!("at {now} latest is {latest:?}"));

        let recent = product::restore(stage, shelf, Wish::Time(now - MINUTE / 3), Some(living));
        let verdict = Verdict::of(recent.is_ok())
            .excuse(Excuse::ClockInDoubt, self.clocks.is_in_doubt(now))
            .excuse(Excuse::ObjectJustLost, is_just_harmed);
        self.verdicts.record(Lie::Stuck, verdict, || format!("at {now}: {recent:?}, from\n{shelf}"));
    }

    /// For how long the oldest write of the living cluster has been missing from this store. Without a log only a full
    /// backup is promised.
    fn lag(&self, stage: &Stage, shelf: &Shelf) -> Duration {
        let etcd = &stage.etcd;
        let living = etcd.living();
        if !stage.options.has_log() && shelf.fulls().any(|full| etcd.states[full].era == living.era) {
            return Duration::ZERO;
        }
        let missing = match shelf.fulls().filter(|full| etcd.is_living(*full)).max() {
            Some(full) => {
                let place = (etcd.states[full].revision - living.first) as usize;
                living.line[place + 1..].iter().find(|state| !shelf.has_logged(**state))
            }
            None => living.line.first(),
        };
        missing.map_or(Duration::ZERO, |state| stage.now.since(etcd.states[*state].at))
    }
}

/// The other units have a minute to see a new backup.
fn has_recent_full(stage: &Stage, shelf: &Shelf) -> bool {
    let mut living = shelf.backups().filter(|backup| stage.etcd.is_living(backup.state));
    living.any(|backup| (MINUTE..HOUR).contains(&stage.now.since(backup.stored_at)))
}
