//! The checks of who gets in, and of who watches.

use super::Finding;
use crate::decide::reports::diagnosis::with_remedy;
use crate::decide::trust::access::{expiry, listing};
use crate::decide::trust::certificates;
use crate::relations::Endpoint;
use crate::remedy::joined;
use crate::world::World;

pub(super) fn client_port(w: &World) -> Option<Finding> {
    let options = w.options.as_ref().ok();
    let plain = Finding::new("any user on a unit's machine can connect without TLS");
    let mut urls = w.host.valid_config().into_iter().flat_map(|file| &file.listen_client_urls);
    let is_open = urls.any(|url| url.starts_with("http://"));
    if options.map_or(is_open, |options| options.bind_with_insecure_http) {
        return Some(plain.config(w, "bind_with_insecure_http=false"));
    }
    if is_open {
        return Some(plain.see_status(w));
    }
    if !listing::admits_others(w) {
        return Finding::until_restarted(w);
    }
    let problem = "anyone with a certificate from the server CA can connect";
    Some(match w.peers.access.has_own_clients {
        true => {
            Finding::new(format!("{problem} until the migration to the client CA is complete")).see_status(w)
        }
        false => Finding::new(problem).config(w, "client_authority=own"),
    })
}

/// The status shows only the most serious problem, which may hide a certificate that is about to expire.
pub(super) fn certificates(w: &World) -> Option<Finding> {
    if w.host.tls.certificates.is_none() {
        return Some(match certificates::trouble(w) {
            Some(cause) => Finding::new(with_remedy(w, &cause).to_string()),
            None => Finding::new("this unit has no certificates").see_status(w),
        });
    }
    let urgent = certificates::expired(w).or_else(|| certificates::not_renewed(w));
    urgent.map(|reason| Finding::new(reason.to_string()))
}

/// A finding if a named client's certificate needs renewal. Each renewal overwrites the previous archive, so the
/// finding has the command for only the most urgent one.
pub fn client_certificates(w: &World) -> Option<Finding> {
    let due = expiry::due(w);
    let command = due.first()?.renewal_command(w.unit.application());
    let dates = due.iter().map(|it| format!("the client certificate of {}", it.describe(w.now_s)));
    let problem = format!(
        "{}; run revoke-client for a client that is no longer in use, or else give it new credentials",
        joined(dates, ", ")
    );
    Some(Finding::new(problem).command(command))
}

pub(super) fn monitoring(w: &World) -> Option<Finding> {
    let is_related = |endpoint| w.related.iter().any(|one| one.endpoint == endpoint);
    if is_related(Endpoint::CosAgent) || is_related(Endpoint::Prometheus) {
        let runs = w.host.daemons.monitor.as_ref().is_some_and(|service| service.state.up_s.is_some());
        let log = format!("juju exec --unit {} -- journalctl -u etcd-monitor -n 20", w.unit);
        return (!runs)
            .then(|| Finding::new("the service for the charm's metrics is not running").command(log));
    }
    if is_related(Endpoint::Nrpe) {
        return w.host.checks.files.is_empty().then(|| Finding::new("nrpe has no checks yet").see_status(w));
    }
    let integrate = format!("juju integrate {}:cos-agent opentelemetry-collector", w.unit.application());
    Some(Finding::new("nothing monitors etcd; deploy a COS collector, and relate it").command(integrate))
}
