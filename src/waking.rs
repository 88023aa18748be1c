//! The service `etcd-waker`: this same program, started by systemd with the argument [`ARGUMENT`]. It observes its unit
//! without Juju, and runs `update-status` through the unit's agent when [`Schedule`] finds a reason.
//!
//! It changes nothing but its record and, once its charm is gone, its own files.

mod runs;
pub(crate) mod setup;

use anyhow::Result;
use etcd_charm_ports::juju::{self, UnitName};
use etcd_charm_ports::{clock, host};
use etcd_charm_rules::state::StateFile;
use etcd_charm_rules::waking::{CHECK_INTERVAL, Check, EtcdProcess, Guard, Moment, Schedule};
pub use runs::Run;
pub(crate) use runs::{record_failed_action, record_full_run};

use self::runs::RecordFile;
use self::setup::Target;
use crate::observe::{self, Scope};

/// The argument that makes `dispatch` run as this service.
pub const ARGUMENT: &str = "wake";

/// The charm's program must differ in this many checks in a row, because a refresh rewrites it even if it is the same.
const CHECKS_WITHOUT_CHARM: u32 = 2;

/// Checks the unit until systemd stops the service, or until the charm that has started it is gone.
pub async fn run() -> Result<()> {
    let target = Target::read()?;
    let unit = target.unit()?;
    let mut schedule = Schedule::default();
    let mut checks_without_charm = 0;
    while checks_without_charm < CHECKS_WITHOUT_CHARM {
        schedule.tick(now());
        tokio::time::sleep(CHECK_INTERVAL).await;
        if !target.has_same_charm() {
            checks_without_charm += 1;
            continue;
        }
        checks_without_charm = 0;
        if let Err(error) = Box::pin(check(&unit, &mut schedule)).await {
            tracing::warn!("cannot check the unit: {error:#}");
        }
    }
    // A charm that has this service starts it again in its next hook.
    tracing::info!("The charm was replaced or removed, so this service removes itself");
    host::WAKER.remove_while_running().await
}

async fn check(unit: &UnitName, schedule: &mut Schedule) -> Result<()> {
    let file = RecordFile::of(unit);
    let Some(before) = file.update_between_runs(|_| {})? else { return Ok(()) };
    let look = observe::local(Scope::Passive).await?;
    // An observation that has overlapped a run says nothing about what that run has left.
    let record = file.update_between_runs(|record| {
        if record.runs == before.runs {
            record.notice_etcd(EtcdProcess::of(&look.host));
        }
    })?;
    let Some(record) = record.filter(|record| record.runs == before.runs) else { return Ok(()) };
    match (before.guard(), record.guard()) {
        (None, Some(guard)) => tracing::info!("The charm will not be woken, because {guard}"),
        (Some(_), None) => tracing::info!("The charm can be woken again"),
        _ => {}
    }
    let moment = now();
    let check = Check::of(&look.host, &look.etcd, moment.now_s);
    let Some(reason) = schedule.decide(&record, &check, moment) else { return Ok(()) };
    if machine_guard().await?.is_some() {
        return Ok(());
    }
    tracing::info!(%reason, "Waking the charm");
    if let Err(error) = juju::wake(&record.exec_program, unit, &reason.to_string()).await {
        tracing::warn!("the woken run has failed: {error}");
        // The run itself cannot know if Juju has failed to commit its writes.
        file.update_between_runs(|after| after.notice_failed_waking(record.runs))?;
    }
    if file.read().runs == record.runs {
        schedule.has_not_run(now().uptime_s);
    } else {
        schedule.has_run(reason, now().uptime_s);
    }
    Ok(())
}

/// The guard that the machine itself shows.
async fn machine_guard() -> Result<Option<Guard>> {
    if StateFile::UbuntuUpgrade.text()?.is_some() {
        return Ok(Some(Guard::UbuntuUpgrade));
    }
    Ok(host::is_shutting_down().await?.then_some(Guard::Shutdown))
}

fn now() -> Moment {
    Moment { uptime_s: clock::since_boot_ms() / 1000, now_s: clock::now_s() }
}
