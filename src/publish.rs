//! Tells Juju the result of this run: databags, ports, version, status. Only differences are written.

mod access;
mod authority;
pub mod secrets;

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Context as _, Result};
use etcd_charm_ports::clock;
use etcd_charm_ports::juju::{RelationId, Status, StatusKind, Tools};
use etcd_charm_rules::decide::backups::refused_store;
use etcd_charm_rules::decide::reports::application_status;
use etcd_charm_rules::decide::reports::publication::{self, Publication};
use etcd_charm_rules::options::CertificateAuthority;
use etcd_charm_rules::reason::{CertificateReason, Flag, Reason, Warning};
use etcd_charm_rules::relations::cluster::{INQUIRY, LOG, RECOVERY, SLOW_RESTART};
use etcd_charm_rules::relations::recovery_mark::RecoveryMark;
use etcd_charm_rules::world::{Reading, World};

use crate::sealing;

/// The outcome.
#[derive(Debug)]
pub enum Published {
    /// The world including what the leader has shared, so that this run can act on it, and the status shown.
    Told(Box<World>, Reason),
    /// What was remembered of this unit's databag on this relation is wrong, so everything has to be read
    /// again.
    Doubtful(RelationId),
}

/// Writes everything. Databags and ports take effect when the hook succeeds, the rest immediately.
///
/// # Errors
/// A hook tool fails. Juju then retries the hook and drops what had not taken effect.
pub async fn publish(mut world: World, mut reason: Reason, tools: &Tools) -> Result<Published> {
    if publication::is_withheld(&world) {
        statuses(&world, &refused_store::shown(&world, &reason).status(), tools).await?;
        return Ok(Published::Told(Box::new(world), reason));
    }
    let token = uuid::Uuid::new_v4().simple().to_string();
    let recorded = unless_deposed(access::record(&mut world, tools).await, tools).await;
    let issued = unless_deposed(authority::issue(&world, tools).await, tools).await;
    let issued = issued.map(Option::flatten).map_err(|error| {
        let error = format!("{error:#}");
        tracing::error!(%error, "could not issue or share certificates");
        match world.server_ca.kind {
            CertificateAuthority::Internal => CertificateReason::NotSigned { error },
            CertificateAuthority::Relation => CertificateReason::NotShared { error },
        }
    });
    if let Ok(Some(record)) = &issued {
        world.juju.peers.server_ca_record = record.clone();
    }
    let publication = publication::publication(&world, &token);
    for (relation, _) in &publication.unit {
        if !tools.confirms(relation, &world.unit).await {
            return Ok(Published::Doubtful(relation.clone()));
        }
    }
    databags(&world, &publication, tools).await?;
    if let (Ok(Some(Some(trouble))), Reason::Healthy { warnings, .. } | Reason::CaChange { warnings, .. }) =
        (&recorded, &mut reason)
    {
        let position = warnings.iter().take_while(|warning| warning.has(Flag::ThreatensCluster)).count();
        warnings.insert(position, Warning::Access { trouble: trouble.clone() });
    }
    let unrecorded = recorded.err().map(|error| CertificateReason::NotShared { error: format!("{error:#}") });
    let reason = match issued.err().or(unrecorded) {
        Some(trouble) => with_trouble(reason, trouble.into()),
        None => reason,
    };
    // Leadership may have been lost here too.
    if !publication.settings.is_empty()
        && let Err(error) = tools.leader_set(&publication.settings).await
    {
        tracing::warn!(error = %error, "could not write the leader settings");
    }
    if !publication.ports.is_empty() {
        only_open_ports(&publication.ports, tools).await?;
    }
    if let Some(version) = &publication.version {
        tools.workload_version_set(version).await.context("cannot set the workload version")?;
    }
    statuses(&world, &refused_store::shown(&world, &reason).status(), tools).await?;
    Ok(Published::Told(Box::new(world), reason))
}

/// An alarm or a lost quorum matters more than what this unit cannot do for others.
fn with_trouble(reason: Reason, trouble: Reason) -> Reason {
    trouble.after((reason.kind() == StatusKind::Blocked).then_some(reason))
}

/// Publishes which recovery of the quorum this unit's member belongs to, and nothing else about it.
///
/// # Errors
/// Juju does not accept it.
pub async fn mark(world: &World, mark: &RecoveryMark, tools: &Tools) -> Result<()> {
    let Some(relation) = &world.peers.relation else { return Ok(()) };
    let change = [(RECOVERY.to_owned(), Some(mark.to_string()))].into();
    let told = tools.relation_set(relation, &change).await;
    told.context("cannot notify the other units of the recovery")
}

/// Triggers a hook on the other units, after a change in etcd that Juju does not announce.
///
/// # Errors
/// Juju does not accept it.
pub async fn wake_peers(world: &World, tools: &Tools) -> Result<()> {
    let Some(relation) = &world.peers.relation else { return Ok(()) };
    let change = [(SLOW_RESTART.to_owned(), Some(clock::now_s().to_string()))].into();
    tools.relation_set(relation, &change).await.context("cannot notify the other units")
}

/// Publishes where this unit's log ends, for comparing the survivors, and asks the other units for theirs.
///
/// # Errors
/// Juju does not accept it.
pub async fn log_end(world: &World, tools: &Tools) -> Result<()> {
    let (Some(relation), Reading::Known(end)) = (&world.peers.relation, &world.host.member.log_end) else {
        return Ok(());
    };
    let inquiry = publication::own_inquiry(world).to_string();
    let told = [(LOG.to_owned(), Some(end.to_string())), (INQUIRY.to_owned(), Some(inquiry))].into();
    let told = tools.relation_set(relation, &told).await;
    told.context("cannot tell the other units where this unit's write-ahead log ends")
}

async fn databags(world: &World, publication: &Publication, tools: &Tools) -> Result<()> {
    for (relation, changes) in &publication.unit {
        tools.relation_set(relation, changes).await.with_context(|| format!("cannot write to {relation}"))?;
    }
    if let Some((relation, changes)) = &publication.application {
        let written = unless_deposed(sealing::write(world, changes, tools).await, tools).await;
        written.with_context(|| format!("cannot write the application's data to {relation}"))?;
    }
    for (relation, changes) in &publication.shared {
        let written = unless_deposed(tools.relation_set_app(relation, changes).await, tools).await;
        written.with_context(|| format!("cannot write the application's data to {relation}"))?;
    }
    Ok(())
}

/// Only the leader may write for the application, and a long hook may have lost leadership since it was
/// checked. `None` if the write failed for that reason: the next leader writes the same.
async fn unless_deposed<T, E: fmt::Display>(written: Result<T, E>, tools: &Tools) -> Result<Option<T>, E> {
    let is_deposed = written.is_err() && matches!(tools.is_leader().await, Ok(false));
    match written {
        Ok(value) => Ok(Some(value)),
        Err(error) if is_deposed => {
            tracing::warn!(%error, "another unit is now the leader and will write the application's data");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Juju refuses a port that another unit on this machine has opened. That matters only for `juju expose`, so
/// nothing else waits for it.
async fn only_open_ports(ports: &BTreeSet<u16>, tools: &Tools) -> Result<()> {
    let opened = tools.opened_ports().await.context("cannot list the opened ports")?;
    let tcp: BTreeSet<u16> =
        opened.iter().filter_map(|port| port.strip_suffix("/tcp")?.parse().ok()).collect();
    for stale in tcp.difference(ports) {
        tools.close_port(*stale).await.context("cannot close a port")?;
    }
    for new in ports.difference(&tcp) {
        match tools.open_port(*new).await {
            Err(error) if error.is_port_taken() => {
                tracing::warn!(error = %error, "juju expose will not open port {new} for this unit");
            }
            opened => opened.context("cannot open the client port")?,
        }
    }
    Ok(())
}

async fn statuses(world: &World, status: &Status, tools: &Tools) -> Result<()> {
    tools.status_set(status).await.context("cannot set the status")?;
    if application_status::is_set_here(world)
        && let Err(error) = tools.application_status_set(status).await
    {
        tracing::warn!(error = %error, "could not set the application's status");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::juju::FakeTools;
    use etcd_charm_rules::event::Event;
    use etcd_charm_rules::rig::worlds::{settled, three};
    use etcd_charm_rules::world::Leadership;

    use super::*;

    #[tokio::test]
    async fn a_port_that_another_unit_on_the_machine_has_opened_fails_no_hook() {
        let open = |message: &str| {
            let refuse =
                format!("echo 'ERROR cannot open 2379/tcp (unit \"etcd/0\"): {message}' >&2; exit 1");
            FakeTools::new().tool("opened-ports", "echo '[]'").tool("open-port", &refuse)
        };
        let taken = open("port range conflicts with 2379/tcp (unit \"other/0\")");
        only_open_ports(&[2379].into(), &taken.tools()).await.unwrap();
        assert_eq!(taken.calls().last().unwrap(), "open-port|2379/tcp");
        only_open_ports(&[2379].into(), &open("connection is shut down").tools()).await.unwrap_err();
    }

    #[tokio::test]
    async fn leadership_lost_during_a_hook_does_not_fail_it() {
        let refuse = "cat >/dev/null; echo 'ERROR cannot write relation settings' >&2; exit 1";
        let changes = [("token".to_owned(), Some("t".to_owned()))].into();
        let application = Some(("cluster:0".parse().unwrap(), changes));
        let publication = Publication { application, ..Publication::default() };
        for leads in [true, false] {
            let leader = format!("echo {leads}");
            let juju = FakeTools::new().tool("relation-set", refuse).tool("is-leader", &leader);
            assert_eq!(databags(&settled(0, &three()), &publication, &juju.tools()).await.is_err(), leads);
        }
    }

    #[tokio::test]
    async fn a_departing_leader_speaks_only_for_itself_while_others_stay() {
        let mut w = settled(0, &three());
        (w.leadership, w.event) = (Leadership::Leader, Event::Leaving("stop".into()));
        let told = async |w: &World| {
            let juju = FakeTools::new().tool("status-set", "exit 0");
            statuses(w, &Status::maintenance("Left the cluster"), &juju.tools()).await.unwrap();
            juju.calls().len()
        };
        assert_eq!(told(&w).await, 1);
        w.peers.leaving = w.peers.expected.clone().unwrap();
        assert_eq!(told(&w).await, 2, "the whole application is removed");
        w.event = Event::UpdateStatus;
        assert_eq!(told(&w).await, 2);
    }

    #[test]
    fn an_alarm_is_reported_before_an_authority_that_cannot_sign() {
        let trouble = Reason::from(CertificateReason::NotSigned { error: "it has no key".into() });
        let alarm = Reason::from(etcd_charm_rules::reason::HealthReason::NoSpace);
        let told = with_trouble(alarm.clone(), trouble.clone()).status().to_string();
        assert_eq!(told, format!("blocked {alarm}; The internal CA: it has no key"));
        assert_eq!(with_trouble(etcd_charm_rules::rig::worlds::healthy(3), trouble.clone()), trouble);
    }
}
