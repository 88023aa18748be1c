//! `alarm-list` and `alarm-disarm`: the cluster's alarms, typed and in etcdctl's format.

use anyhow::{Context as _, Result, bail};
use etcd_charm_ports::etcd::{Alarm, AlarmKind};
use etcd_charm_ports::juju::Tools;
use etcd_charm_ports::lists::distinct;
use etcd_charm_rules::decide::disasters::hold;
use etcd_charm_rules::world::Reading;

use super::call::Observed;
use super::cluster::Cluster;
use super::report::{Report, Results};
use crate::observe::Local;
use crate::publish;

pub(super) async fn list(look: &Local) -> Result<Report> {
    let cluster = Cluster::reach(look).await?;
    let alarms = cluster.client.alarms().await.context("cannot list the alarms")?;
    Ok(Report::of(Results::from([
        ("count".to_owned(), alarms.len().to_string()),
        ("alarms".to_owned(), in_words(&alarms)),
        ("output".to_owned(), as_etcdctl(&alarms)),
    ])))
}

pub(super) async fn disarm(observed: &Observed, tools: &Tools) -> Result<Report> {
    if let Some(why) = observed.world().ok().and_then(hold::why_not_disarm) {
        bail!(why);
    }
    let cluster = Cluster::reach(&observed.local().await?).await?;
    let raised = cluster.client.alarms().await.context("cannot list the alarms")?;
    cluster.client.disarm_all(&raised).await.context("cannot disarm the alarms; run the action again")?;
    // Units may be waiting to join, even for a hold that has already ended, and would have no hook until `update-status`.
    if let Ok(world) = observed.world() {
        publish::wake_peers(world, tools).await?;
    }
    let left = cluster.client.alarms().await.context("cannot list the alarms again")?;
    let results = Results::from([
        ("disarmed".to_owned(), in_words(&raised)),
        ("alarms".to_owned(), in_words(&left)),
        ("output".to_owned(), as_etcdctl(&raised)),
    ]);
    let failure = (!left.is_empty()).then(|| {
        format!(
            "these alarms are still raised because their cause remains: {}; for NOSPACE, run the maintain \
             action",
            in_words(&left)
        )
    });
    Ok(Report { results, failure })
}

/// `NOSPACE on member 8e9e05c52164694d`, or `none`.
pub(super) fn in_words(alarms: &[Alarm]) -> String {
    let words = alarms.iter().map(|alarm| match (alarm.fenced_by(), alarm.member) {
        _ if alarm.is_hold() => "a hold on writes (set by a restore until it has finished)".to_owned(),
        (Some(number), _) => format!("{} (set by a restore on unit {number} to block writes)", alarm.kind),
        (None, Some(member)) => format!("{} on member {member}", alarm.kind),
        (None, None) => alarm.kind.to_string(),
    });
    let words = distinct(words, PartialEq::eq);
    if words.is_empty() { "none".to_owned() } else { words.join(", ") }
}

pub(super) fn told(alarms: &Reading<Vec<Alarm>>) -> String {
    match alarms {
        Reading::Known(raised) => in_words(raised),
        Reading::Unknown(cause) => format!("cannot be listed: {cause}"),
    }
}

/// For alarms, etcdctl prints the member's identifier as a decimal number, unlike anywhere else.
fn as_etcdctl(alarms: &[Alarm]) -> String {
    let line = |alarm: &Alarm| format!("memberID:{} alarm:{}", alarm.member.map_or(0, |id| id.0), alarm.kind);
    alarms.iter().map(line).collect::<Vec<_>>().join("\n")
}

pub(super) fn of_kind(alarms: &[Alarm], kind: AlarmKind) -> Vec<Alarm> {
    alarms.iter().copied().filter(|alarm| alarm.kind == kind).collect()
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::etcd::MemberId;

    use super::*;

    #[test]
    fn alarms_are_listed_as_text_and_in_etcdctls_format() {
        assert_eq!((in_words(&[]), as_etcdctl(&[])), ("none".to_owned(), String::new()));
        let alarms = [
            Alarm { member: Some(MemberId(255)), kind: AlarmKind::NoSpace },
            Alarm { member: None, kind: AlarmKind::Corrupt },
        ];
        assert_eq!(in_words(&alarms), "NOSPACE on member ff, CORRUPT");
        assert_eq!(as_etcdctl(&alarms), "memberID:255 alarm:NOSPACE\nmemberID:0 alarm:CORRUPT");
        assert_eq!(of_kind(&alarms, AlarmKind::Corrupt), [alarms[1]]);
    }
}
