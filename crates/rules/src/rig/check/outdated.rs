//! What must not happen while this unit or another member has an etcd before 3.4.

use etcd_charm_ports::etcd::Version;

use super::verdict::{Verdict, demand};
use crate::event::Event;
use crate::step::Step;
use crate::world::World;

pub(super) fn check(w: &World, step: &Step) -> Verdict {
    let is_old = |version: &Version| (version.major, version.minor) < (3, 4);
    let members = w.members().unwrap_or_default();
    let mut others = members.iter().filter(|one| w.own_status().is_none_or(|own| own.member != one.id));
    let has_old_member = others.any(|one| w.etcd.versions.get(&one.id).is_some_and(is_old));
    if !has_old_member && !w.installed_version().as_ref().is_some_and(is_old) {
        return Ok(());
    }
    match step {
        Step::AddLearner { .. } => Err("etcd before 3.4 would add a voter".into()),
        Step::WriteConfig { .. } => {
            let is_inherited =
                w.host.config_text().is_some_and(|file| !file.contains("Written by the charm"));
            demand(!is_inherited && w.own_status().is_none(), "an outdated member keeps its configuration")
        }
        Step::SpellOutV2(text) => {
            let keeps_all = w.host.config_text().is_some_and(|file| text.starts_with(file.trim_end()));
            demand(keeps_all, "an outdated member keeps its settings")
        }
        Step::WriteCredentials(_) => {
            demand(w.host.tls.credentials.is_none(), "an outdated member keeps its certificates")
        }
        Step::MoveData { .. } => {
            demand(matches!(w.event, Event::Detaching(_)), "an outdated member's data stays where it is")
        }
        Step::RestartService
        | Step::WriteTrusted { .. }
        | Step::WritePortTrust(_)
        | Step::ChangeUsers(_)
        | Step::Defragment
        | Step::CompactFullDatabase
        | Step::MeasureFullDatabase
        | Step::DefragmentFullDatabase
        | Step::DisarmNoSpace
        | Step::StartBackupService(_) => Err("an outdated cluster is left as it is".into()),
        _ => Ok(()),
    }
}
