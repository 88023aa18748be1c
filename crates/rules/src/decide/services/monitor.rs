//! Whether this unit runs the service for the charm's own metrics and etcd's log: only while somebody is related
//! who collects them, and then whatever state etcd is in.

use std::net::{Ipv6Addr, SocketAddr};

use etcd_charm_ports::tls::Validity;

use crate::decide::server::{addresses, metrics};
use crate::decide::services::daemon::Wanted;
use crate::decide::trust::access::expiry;
use crate::decide::trust::ca_schedule;
use crate::decide::trust::certificates::notice;
use crate::decide::{Next, backups};
use crate::reason::Warning;
use crate::relations::Endpoint;
use crate::step::{Step, StepKind};
use crate::world::World;
use crate::world::comparison::Divergence;
use crate::world::lifetimes::{self, Role};

/// Where the charm's metrics are served.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ports {
    /// The port for this machine, without credentials.
    pub local: u16,
    /// The port for a related Prometheus, with TLS.
    pub remote: u16,
}

/// The ports for the charm's metrics: the next two free ones after etcd's own port for metrics. While the options are
/// invalid they follow from etcd's configuration file: the service stays where it is, but a new voter or certificate
/// must still be published.
pub(crate) fn ports(w: &World) -> Option<Ports> {
    let Ok(options) = &w.options else {
        let port = metrics::configured_port(w)?;
        return Some(Ports { local: port.checked_add(1)?, remote: port.checked_add(2)? });
    };
    let mut free = metrics::later_ports(w, options)?;
    Some(Ports { local: free.next()?, remote: free.next()? })
}

/// The port at which Prometheus scrapes this unit, while one is related or its relation cannot be read.
pub(crate) fn scraped_port(w: &World) -> Option<u16> {
    if !is_related(w, Endpoint::Prometheus) && w.why_unread(Endpoint::Prometheus.name()).is_none() {
        return None;
    }
    ports(w).map(|ports| ports.remote)
}

/// Starts, changes or removes the monitor service. While a relation or the options cannot be read, the service keeps
/// its arguments.
pub(crate) fn sync_service(w: &World) -> Option<Next> {
    let is_unread =
        [Endpoint::CosAgent, Endpoint::Prometheus].iter().any(|it| w.why_unread(it.name()).is_some());
    let is_wanted = is_unread || is_related(w, Endpoint::CosAgent) || is_related(w, Endpoint::Prometheus);
    let have = w.host.daemons.monitor.as_ref();
    let wanted = match is_wanted && !w.event.is_leaving() {
        true => unit(w).filter(|_| !is_unread).map_or(Wanted::Unchanged, Wanted::With),
        false => Wanted::Nothing,
    };
    let unit = have.and_then(|have| have.unit.as_ref());
    wanted.next(w, have.map(|have| &have.state), unit, Step::StartMonitor, Step::RemoveMonitor)
}

fn is_related(w: &World, endpoint: Endpoint) -> bool {
    w.related.iter().any(|one| one.endpoint == endpoint)
}

/// The text of the service's systemd unit file, with the arguments for whoever is related.
pub(crate) fn unit(w: &World) -> Option<String> {
    let Ports { local, remote } = ports(w).filter(|_| w.options.is_ok())?;
    let mut arguments = format!("local=127.0.0.1:{local} etcd={}", metrics::url(w)?);
    if backups::are_expected(w) {
        arguments += " backups";
    }
    if w.etcd
        .divergence
        .as_ref()
        .zip(w.own_record().member)
        .is_some_and(|(found, own)| found.names(own) || matches!(found, Divergence::Split(_)))
    {
        arguments += " diverged";
    }
    let changes_s = ca_schedule::coming(w).into_iter().map(|change| change.at_s);
    if let Some(at_s) = changes_s.chain(notice::ends_s(w)).min() {
        arguments += &format!(" ca-change={at_s}");
    }
    if let Some(shared) = shared_lifetime(w) {
        arguments += &format!(" shared={}..{}", shared.not_before_s, shared.not_after_s);
    }
    for client in expiry::all(w).iter().filter(|client| !client.is_temporary()) {
        let validity = client.validity;
        arguments += &format!(" client={}:{}..{}", client.name, validity.not_before_s, validity.not_after_s);
    }
    if is_related(w, Endpoint::Prometheus) {
        arguments += &format!(" remote={}", listener(w, remote)?);
    }
    if is_related(w, Endpoint::CosAgent) {
        arguments += " log";
    }
    let member = w.host.tls.port_trust.member.as_ref().map_or("none", |certificate| &certificate.fingerprint);
    let template = include_str!("../../../../../templates/etcd-monitor.service");
    Some(template.replace("{member}", member).replace("{arguments}", &arguments))
}

/// The service cannot read the shared client certificate, so it is told the lifetime of that certificate, or of its
/// intermediate CA if that expires first.
fn shared_lifetime(w: &World) -> Option<Validity> {
    let chain = [(Role::Shared, w.host.shared_pair()?.certificate.as_str())];
    let all = lifetimes::in_use(&w.host.tls.certificates.as_ref()?.trusted, &chain);
    let below_ca = all.iter().filter(|one| one.role != Role::Ca);
    below_ca.map(|one| one.validity).min_by_key(|validity| validity.not_after_s)
}

/// Where the service listens for a related Prometheus: at this port, on the same addresses as etcd's client port.
fn listener(w: &World, port: u16) -> Option<SocketAddr> {
    let is_everywhere = w.options.as_ref().ok()?.bind_to_all_interfaces;
    let address = match addresses::client_bind(w).filter(|_| !is_everywhere) {
        Some(address) => address.parse().ok()?,
        None if w.addresses.client.as_ref()?.contains(':') => Ipv6Addr::UNSPECIFIED.into(),
        None => [0, 0, 0, 0].into(),
    };
    Some(SocketAddr::new(address, port))
}

pub(crate) fn note(w: &World) -> Option<Warning> {
    let why = w.attempts.first_failure(&[StepKind::StartMonitor, StepKind::RemoveMonitor])?;
    Some(Warning::Monitor { why })
}

#[cfg(test)]
mod tests {
    use etcd_charm_ports::host::DaemonState;

    use super::*;
    use crate::rig::worlds::{consumer, settled, three};
    use crate::world::MonitorService;

    /// Starts it, and returns its arguments.
    fn start(w: &mut World) -> String {
        let Next::Do(Step::StartMonitor(unit)) = crate::decide::next(w) else { panic!() };
        let state = DaemonState { is_set_up: true, up_s: Some(1) };
        w.host.daemons.monitor = Some(MonitorService { unit: Some(unit.clone()), state });
        assert_eq!(sync_service(w), None);
        unit.lines().find_map(|line| line.split_once("dispatch monitor ")).unwrap().1.to_owned()
    }

    #[test]
    fn it_serves_whoever_is_related_and_gives_way_to_etcd() {
        let mut w = settled(0, &three());
        assert_eq!(sync_service(&w), None);
        w.related.push(consumer("cos-agent:4"));
        assert_eq!(start(&mut w), "local=127.0.0.1:2382 etcd=http://127.0.0.1:2381 log");
        w.related = vec![consumer("prometheus:5")];
        assert_eq!(start(&mut w), "local=127.0.0.1:2382 etcd=http://127.0.0.1:2381 remote=0.0.0.0:2383");
        w.juju.options.as_mut().unwrap().port = 2382;
        assert_eq!(start(&mut w), "local=127.0.0.1:2383 etcd=http://127.0.0.1:2381 remote=0.0.0.0:2384");
        w.juju.options = Err(vec![]);
        assert_eq!(sync_service(&w), None);
        w.related.clear();
        assert_eq!(sync_service(&w), Some(Next::Do(Step::RemoveMonitor)));
    }
}
