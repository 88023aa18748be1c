//! The checks of the options, the members and their version.

use std::collections::BTreeMap;

use etcd_charm_ports::etcd::{self, AlarmKind, Channel, Member};

use super::{Finding, Measured};
use crate::decide::advice::wording;
use crate::decide::members::divergence;
use crate::decide::reports::{link_faults, status};
use crate::options::{WantedChannel, WantedRelease};
use crate::remedy::{Remedy, joined};
use crate::world::World;
use crate::world::comparison::{Divergence, Verdict};
use crate::world::naming::{odd_units, unit_of};

/// Whether a quorum has confirmed the members, and each has reported its version and size.
pub(super) fn all_answer(w: &World) -> bool {
    w.members().is_some_and(|members| members.iter().all(|member| w.etcd.versions.contains_key(&member.id)))
}

/// The status shows only the most serious problem, which may be another one.
pub(super) fn options(w: &World) -> Option<Finding> {
    let reason = match &w.options {
        Err(errors) => wording::wrong_options(errors),
        Ok(_) => status::why_option_waits(w)?,
    };
    Some(Finding::new(reason.to_string()))
}

pub(super) fn links(w: &World) -> Option<Finding> {
    let faults = link_faults::all(w);
    if !faults.is_empty() {
        return Some(Finding::new(joined(faults, "; ")));
    }
    if !all_answer(w) {
        return Some(Finding::unanswered(w));
    }
    // Each link needs a report from one of its ends.
    let unreported = w.last_known().iter().filter(|member| !w.etcd.links.0.contains_key(&member.id));
    (unreported.count() > 1)
        .then(|| Finding::new("unknown, because the members' metrics cannot be read").run(w, "health"))
}

pub(super) fn same_data(w: &World, measured: &Measured) -> Option<Finding> {
    if let Some(why) = w.host.why_not_stop() {
        return Some(Finding::new(why).see_status(w));
    }
    Some(match &measured.data {
        Verdict::Same => return None,
        Verdict::Unknown(_) if !all_answer(w) => Finding::unanswered(w),
        Verdict::Unknown(why) => Finding::new(format!("unknown, because {why}")).see_status(w),
        Verdict::Diverged(split @ Divergence::Split(_)) => {
            Finding::new(divergence::reason(w, split).to_string())
        }
        Verdict::Diverged(odd) => {
            let units = odd_units(w, odd);
            let finding =
                Finding::new(format!("the data of {} differs from the majority's", units.join(" and ")));
            units
                .into_iter()
                .map(|unit| Remedy::ReplaceData(unit).to_string())
                .fold(finding, Finding::command)
        }
    })
}

pub(super) fn alarms(w: &World, measured: &Measured) -> Option<Finding> {
    let Some(raised) = w.etcd.alarms.known() else { return Some(Finding::unanswered(w)) };
    let gravest = raised.iter().max_by_key(|alarm| alarm.kind == AlarmKind::Corrupt)?;
    Some(match gravest.kind {
        _ if gravest.is_set_by_restore() => Finding::new("a restore has stopped all writes").see_status(w),
        AlarmKind::Corrupt => same_data(w, measured).unwrap_or_else(|| {
            Finding::new("a CORRUPT alarm has stopped all writes, but the members have the same data")
                .run(w, "alarm-disarm")
        }),
        AlarmKind::NoSpace => {
            Finding::new("the database is full and rejects writes").run(w, "maintain --wait=30m")
        }
    })
}

pub(super) fn voters(w: &World) -> Option<Finding> {
    let Some(members) = w.members() else { return Some(Finding::unanswered(w)) };
    let count = wording::voters(members).count();
    if let Some(absent) = wording::voters(members).find(|member| !w.is_healthy(member.id)) {
        return Some(Finding::new(format!("{} is not serving", absent.name)).see_status(w));
    }
    if w.peers.expected.as_ref().is_some_and(|units| units.len() > count) || !w.peers.leaving.is_empty() {
        return Some(Finding::new("a unit has not finished joining or leaving").see_status(w));
    }
    let add_unit = format!("juju add-unit {}", w.unit.application());
    if count < 3 {
        let problem = format!("the number of voting members is {count}, so losing one stops the cluster");
        return Some(Finding::new(problem).command(format!("{add_unit} -n {}", 3 - count)));
    }
    let problem = format!(
        "a cluster of {count} voting members tolerates no more failures than a cluster of {}",
        count - 1
    );
    count.is_multiple_of(2).then(|| Finding::new(problem).command(add_unit))
}

/// A finding if the loss of one zone would take the quorum, or if a voter's zone is unknown.
pub(super) fn zones(w: &World) -> Option<Finding> {
    let Some(members) = w.members() else { return Some(Finding::unanswered(w)) };
    // The missing voters may well land in other zones, and a second command would add one too many.
    if wording::voters(members).count() < 3 {
        return voters(w);
    }
    let mut by_zone: BTreeMap<&String, Vec<String>> = BTreeMap::new();
    for member in wording::voters(members) {
        let unit = unit_of(w, member);
        let Some(zone) = zone_of(w, member) else {
            return Some(Finding::new(format!(
                "unknown, because Juju reports no zone for {unit}: make sure that no two units share a host \
                 or a rack"
            )));
        };
        by_zone.entry(zone).or_default().push(unit);
    }
    let voters = wording::voters(members).count();
    let (zone, units) = by_zone.iter().find(|(_, units)| voters - units.len() <= voters / 2)?;
    let problem = format!(
        "losing zone {zone} ({}) would leave the cluster without a quorum; spread the voting members evenly \
         over three zones",
        units.join(", ")
    );
    Some(Finding::new(problem).command(format!("juju add-unit {} --to zone=ANOTHER", w.unit.application())))
}

fn zone_of<'a>(w: &'a World, member: &Member) -> Option<&'a String> {
    if member.name == w.member_name() {
        return w.zone.as_ref();
    }
    let (_, peer) = w.peers.existing().find(|(unit, _)| unit.member_name() == member.name)?;
    peer.record.zone.as_ref()
}

pub(super) fn version(w: &World) -> Option<Finding> {
    if !all_answer(w) {
        return Some(Finding::unanswered(w));
    }
    let oldest =
        w.etcd.versions.values().filter(|version| etcd::concern(version, w.now_s).is_some()).min()?;
    let concern = etcd::concern(oldest, w.now_s)?;
    let Some(next) = etcd::successor(oldest) else {
        let channel = Channel::stable(oldest.minor_version().next());
        return Some(Finding::new(concern).config(w, &format!("channel={channel}")));
    };
    // Many snap stores have no supported version, so the advice is a release.
    let has_channel = w.options.as_ref().is_ok_and(|options| options.channel != WantedChannel::Auto);
    let release = format!("bin-source={next}{}", if has_channel { " channel=auto" } else { "" });
    Some(match w.options.as_ref().map(|options| &options.release) {
        Err(_) => Finding::new(format!("{concern}; correct the options first")),
        Ok(None) => {
            Finding::new(format!("{concern}; note that an upstream release replaces the snap permanently"))
                .config(w, &release)
        }
        Ok(Some(WantedRelease::Upstream { version, .. })) if version >= next => {
            Finding::new(format!("{concern}; {version} is not installed on all units yet")).see_status(w)
        }
        Ok(Some(WantedRelease::Upstream { sum: None, .. })) => Finding::new(concern).config(w, &release),
        Ok(Some(_)) => Finding::new(concern).config(w, &format!("{release} source-sum=")),
    })
}
