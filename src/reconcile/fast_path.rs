//! The fast path for `update-status`: if everything is unchanged and healthy, one hook tool call is enough to
//! know. It takes another if this unit has made requests to monitoring charms, which only a leader may do, and another
//! under Juju 4.0, which does not announce every change of an option.
//!
//! Every hook tool call costs a process, and this hook runs every few minutes on every unit. Anything that is
//! not clearly healthy takes the normal path.

use std::collections::BTreeSet;
use std::ops::Range;

use etcd_charm_ports::clock;
use etcd_charm_ports::etcd::Users;
use etcd_charm_ports::host::files;
use etcd_charm_ports::juju::{Context, Tools};
use etcd_charm_rules::decide::services::monitoring;
use etcd_charm_rules::decide::{self, steady};
use etcd_charm_rules::reason::{Flag, Reason, Warning};
use etcd_charm_rules::world::World;
use etcd_charm_rules::world::backups::{PauseCause, Settings};
use serde::{Deserialize, Serialize};

use super::remembered;
use crate::observe::{self, Scope};
use crate::servers::Servers;

/// Lost at every boot, as it should be: the first check afterwards is a full one.
const REMEMBERED: &str = "/run/etcd-charm.status";

/// What a full check leaves for the next regular one, if it has found the unit healthy. A file with anything
/// else in it means another full check.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LastCheck {
    /// The number of voters that the status shows.
    voters: usize,
    /// From the check until the earliest timed work (Unix time, in seconds).
    valid_s: Range<u64>,
    /// This unit has made requests for the application: it must withdraw them when it is no longer leader,
    /// and no hook tells it so.
    has_open_requests: bool,
    /// etcd's users and roles, if this unit is the leader: no hook says that somebody has changed one.
    users: Option<Users>,
    /// Why the status says that the built-in backup store is paused: no hook announces a pause or its end.
    backup_pause: Option<PauseCause>,
}

impl LastCheck {
    /// `None` if the next check must be a full one: it tries again what has failed, and writes again what Juju
    /// may still discard with this hook, even if an operator skips the hook instead of repeating it.
    fn of(world: &World, reason: &Reason, tools: &Tools) -> Option<LastCheck> {
        let Reason::Healthy { voters, warnings } = reason else { return None };
        let needs_polling = warnings.iter().any(|warning| !warning.has(Flag::EndsByHook));
        // Juju runs no further hook if an option is changed back before this one ends.
        let is_provisional = tools.has_written() || tools.has_new_options();
        if is_provisional || world.has_work_to_retry() || needs_polling {
            return None;
        }
        Some(LastCheck {
            voters: *voters,
            valid_s: world.now_s..decide::look_again_s(world).unwrap_or(u64::MAX),
            has_open_requests: monitoring::has_open_requests(world),
            users: world.etcd.users.known().cloned(),
            backup_pause: warnings.iter().find_map(|warning| match warning {
                Warning::BackupsPaused { .. } => Some(PauseCause::LowSpace),
                Warning::BackupsOutgrewDisk { .. } => Some(PauseCause::SmallDisk),
                _ => None,
            }),
        })
    }

    fn read() -> Option<LastCheck> {
        serde_json::from_slice(&files::read(REMEMBERED).ok()??).ok()
    }
}

/// Remembers the result of a full check. If that fails, the next check is simply a full one too.
pub fn remember(world: &World, reason: &Reason, tools: &Tools) {
    // It has not asked snapd, so it cannot stand in for a full check that is due.
    if world.event.is_about_relation() && LastCheck::read().is_none() {
        return;
    }
    let record = LastCheck::of(world, reason, tools).and_then(|last| serde_json::to_vec(&last).ok());
    if let Err(error) = files::write_atomic(REMEMBERED, &record.unwrap_or_default(), 0o600) {
        tracing::debug!(error = %error, "could not cache the status");
    }
}

/// Makes the next check a full one, because something has changed that no status shows.
pub fn forget() -> std::io::Result<()> {
    files::remove_if_exists(REMEMBERED)
}

/// Whether the backup service's settings still hold. No hook announces other proxies or a changed key file.
async fn are_current(settings: &Settings, context: &Context) -> bool {
    if settings.proxies != context.proxies {
        return false;
    }
    match settings.key_file_path() {
        Some(path) => observe::key_file_at(path).await.is_copied_into(settings),
        None => true,
    }
}

/// Whether the last status was healthy and everything behind it still holds.
pub async fn all_is_well(context: &Context, tools: &Tools) -> bool {
    let now_s = clock::now_s();
    let Some(last) = LastCheck::read().filter(|last| last.valid_s.contains(&now_s)) else { return false };
    // After a hook that failed and was skipped, the last status may be older than what Juju has announced.
    let Some(answers) = remembered::last_answers() else { return false };
    if !context.juju.announces_every_option() && !tools.are_options_unchanged(&answers).await {
        return false;
    }
    let (Ok(goal), Ok(look)) = tokio::join!(tools.goal_state(), observe::local(Scope::Members)) else {
        return false;
    };
    let backups = look.host.daemons.backups.as_ref();
    if backups.and_then(|service| service.pause(now_s)) != last.backup_pause {
        return false;
    }
    if let Some(settings) = backups.and_then(|service| service.settings.as_ref())
        && !are_current(settings, context).await
    {
        return false;
    }
    let voters = steady::voters(&look.host, &look.etcd, now_s);
    let Some(members) = voters.filter(|members| members.len() == last.voters) else { return false };
    if last.has_open_requests && !matches!(tools.is_leader().await, Ok(true)) {
        return false;
    }
    if let Some(users) = &last.users
        && (users.is_on || observe::may_have_users(&look.host).await)
    {
        let now = observe::ask_users(&Servers::local(&look.host, None), &look.host, true).await;
        if !now.is_ok_and(|now| now == *users) {
            return false;
        }
    }
    let units: BTreeSet<String> = goal.keys().map(|unit| unit.member_name()).collect();
    let names: BTreeSet<String> = members.iter().map(|member| member.name.clone()).collect();
    units == names && names.contains(&context.unit.member_name())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::{Answers, FakeTools, Memory};
    use etcd_charm_rules::rig::worlds::{healthy, settled, three};
    use etcd_charm_rules::step::StepKind;

    use super::*;

    fn context() -> Context {
        let vars = |name: &str| match name {
            "JUJU_UNIT_NAME" => Some("etcd/0".to_owned()),
            "JUJU_VERSION" => Some("3.6.0".to_owned()),
            "JUJU_CHARM_DIR" => Some("/charm".to_owned()),
            "JUJU_HOOK_NAME" => Some("update-status".to_owned()),
            _ => None,
        };
        Context::parse(vars, "dispatch").unwrap()
    }

    #[tokio::test]
    async fn a_hook_that_juju_may_discard_is_followed_by_a_full_check() {
        let fake = FakeTools::new().tool("relation-set", "cat >/dev/null");
        let tools = fake.tools().remembering(Memory::new(&context(), Answers::default(), false));
        let w = settled(0, &three());
        assert_eq!(LastCheck::of(&w, &healthy(3), &tools).unwrap().voters, 3);
        let changes = [("token".to_owned(), Some("t".to_owned()))].into();
        tools.relation_set_app(&"cluster:0".parse().unwrap(), &changes).await.unwrap();
        assert_eq!(LastCheck::of(&w, &healthy(3), &tools), None);
    }

    #[tokio::test]
    async fn options_that_may_have_been_changed_back_are_followed_by_a_full_check() {
        let mut earlier = Answers::default();
        for (port, is_full) in [(1, false), (2, true), (2, false)] {
            let fake = FakeTools::new().tool("config-get", &format!("echo '{{\"port\":{port}}}'"));
            let tools = fake.tools().remembering(Memory::new(&context(), earlier, false));
            tools.config().await.unwrap();
            assert_eq!(LastCheck::of(&settled(0, &three()), &healthy(3), &tools).is_none(), is_full);
            earlier = tools.answers().0;
        }
    }

    /// The disk was full when this unit should have written the files for another CA.
    #[test]
    fn a_failed_step_is_followed_by_a_full_check() {
        let mut w = settled(0, &three());
        w.attempts.failed.insert(StepKind::WriteTrusted, "no space left on device".into());
        assert_eq!(LastCheck::of(&w, &healthy(3), &Tools::default()), None);
    }

    #[test]
    fn a_warning_that_may_end_without_a_hook_is_followed_by_a_full_check() {
        let w = settled(0, &three());
        let after = |warning| {
            LastCheck::of(&w, &Reason::Healthy { voters: 3, warnings: vec![warning] }, &Tools::default())
        };
        assert!(after(Warning::PlainHttp).is_some());
        assert_eq!(after(Warning::Filling { percent: 85 }), None);
        assert_eq!(after(Warning::DiskFilling { left: "10 MiB".into(), role: "data" }), None);
        assert_eq!(after(Warning::OtherStarters { names: "watchdog.service".into() }), None);
        let unread =
            etcd_charm_rules::world::Unread { relation: "db:7".parse().unwrap(), why: "denied".into() };
        assert_eq!(after(Warning::RelationUnread { unread }), None);
    }
}
