//! Everything that can wait until the unit serves: the host's trust store, `etcdctl` for the operator,
//! and the hold on the snap's automatic refreshes.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::{MemberId, url};
use etcd_charm_ports::host::EtcdctlWrapper;
use etcd_charm_ports::paths;
use etcd_charm_ports::tls::Bundle;

use crate::decide::Next;
use crate::decide::advice::wording;
use crate::decide::versions::snapd;
use crate::step::{Step, StepKind};
use crate::world::World;

/// Only a related authority goes into the host's trust store: every unit has the key of the application's own, and
/// could pose as any server to this machine. Updating the store takes seconds, so it waits until nobody is waiting for
/// this unit.
pub(crate) fn sync_trust_store(w: &World) -> Option<Next> {
    let ca = &w.host.tls.credentials.as_ref()?.ca;
    if w.server_ca.is_internal() {
        return w.host.tls.trusted.as_ref().and_then(|_| Next::unless_failed(w, Step::DistrustAuthority));
    }
    let own = w.peers.server_ca_record.certificate.as_ref().and_then(|pem| Bundle::parse(pem).ok());
    let related = own.and_then(|own| Some(Bundle::parse(ca).ok()?.without(&own).to_pem()));
    let ca = Some(related.unwrap_or_else(|| ca.clone()))
        .filter(|ca| !ca.is_empty() && w.host.tls.trusted.as_ref() != Some(ca))?;
    let has_time = match w.own_voter() {
        Some(own) => !others_wait_for(w, own.member),
        // The cluster accepts the next learner only some seconds after the previous one.
        None => w.attempts.refused(StepKind::AddLearner),
    };
    if has_time { Next::unless_failed(w, Step::TrustAuthority(ca)) } else { None }
}

/// This member is new to the other units, and some of them have not joined yet. Their joining triggers more
/// hooks.
fn others_wait_for(w: &World, own: MemberId) -> bool {
    let voters = wording::voters(w.members().unwrap_or_default()).count();
    let expected = w.peers.expected.as_ref().map_or(0, BTreeSet::len);
    w.own_record().member != Some(own) && expected > voters
}

/// The operator's `etcdctl` is set up as soon as there is a server to talk to.
pub(crate) fn set_up_tools(w: &World) -> Option<Next> {
    w.own_status()?;
    let profile = shell_profile(w).filter(|text| w.host.tls.shell_profile.as_ref() != Some(text));
    let write = profile.and_then(|text| Next::unless_failed(w, Step::WriteShellProfile(text)));
    write.or_else(|| etcdctl(w)).or_else(|| snapd::hold(w))
}

/// sudo reads no profile. Without an `etcdctl` on its search path, Ubuntu suggests installing the etcd snap, which can
/// delete the member's keys.
fn etcdctl(w: &World) -> Option<Next> {
    let script = fill_in(w, include_str!("../../../../../templates/etcdctl.sh"))?;
    let step = match &w.host.software.etcdctl {
        EtcdctlWrapper::Foreign => return None,
        EtcdctlWrapper::Installed(text) if *text == script => return None,
        EtcdctlWrapper::Missing | EtcdctlWrapper::Installed(_) => Step::WriteEtcdctl(script),
        EtcdctlWrapper::Shadowing => Step::RemoveEtcdctl,
    };
    Next::unless_failed(w, step)
}

/// Login shells read it. Only root can read the key, so only root gets the variables.
fn shell_profile(w: &World) -> Option<String> {
    let template = include_str!("../../../../../templates/etcdctl-environment.sh");
    let programs = match w.host.software.releases.current {
        Some(_) => paths::RELEASE,
        None => paths::SNAP_PROGRAMS,
    };
    fill_in(w, &template.replace("{programs}", programs))
}

fn fill_in(w: &World, template: &str) -> Option<String> {
    let endpoint = url("127.0.0.1", w.options.as_ref().ok()?.port);
    let text = template.replace("{endpoint}", &endpoint).replace("{common}", paths::COMMON);
    Some(text.replace("{release}", paths::RELEASE).replace("{snap}", paths::SNAP_PROGRAMS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::steady;
    use crate::rig::worlds::{settled, three};

    #[test]
    fn etcdctl_is_installed_unless_the_machine_has_another() {
        let mut w = settled(0, &three());
        let is_steady = |w: &World| steady::voters(&w.host, &w.etcd, w.now_s).is_some();
        let EtcdctlWrapper::Installed(script) = w.host.software.etcdctl.clone() else { panic!("no script") };
        assert!(script.starts_with(EtcdctlWrapper::HEADER), "the next hook would not recognize it");

        w.host.software.etcdctl = EtcdctlWrapper::Missing;
        assert_eq!((set_up_tools(&w), is_steady(&w)), (Some(Next::Do(Step::WriteEtcdctl(script))), false));
        w.host.software.etcdctl = EtcdctlWrapper::Shadowing;
        assert_eq!((set_up_tools(&w), is_steady(&w)), (Some(Next::Do(Step::RemoveEtcdctl)), false));
        w.host.software.etcdctl = EtcdctlWrapper::Foreign;
        assert_eq!((set_up_tools(&w), is_steady(&w)), (None, true));
    }
}
