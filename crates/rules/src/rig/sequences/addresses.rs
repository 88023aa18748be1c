//! A machine gets a new address while etcd may be bound to the old one. No option is at fault then, so the units must
//! become healthy without the operator.

use std::net::IpAddr;

use etcd_charm_ports::etcd::read_config;

use super::model::{Model, Unit};
use super::raft::{Entry, Machine};
use super::settling::run_hooks;
use super::{Op, is_settled, told};

/// The addresses that every machine can listen on.
const ALWAYS_BOUND: [&str; 2] = ["0.0.0.0", "127.0.0.1"];

impl Unit {
    /// Whether the configuration tells etcd to listen on an address that the machine no longer has.
    pub fn binds_lost_address(&self) -> bool {
        let Some(text) = self.host.config_text().filter(|_| self.has_moved) else { return false };
        let can_bind = |url: &String| {
            let mut addresses = ALWAYS_BOUND.into_iter().chain([self.address.as_str()]);
            addresses.any(|address| url.contains(&format!("//{address}:")))
        };
        read_config(text).is_ok_and(|file| !file.listen_peer_urls.iter().all(can_bind))
    }
}

impl Model {
    /// A server tells its cluster its client URL when it starts, if there is a quorum.
    pub fn publish_client_url(&mut self, number: Machine) -> Option<()> {
        let unit = self.units.get(&number).filter(|unit| unit.has_moved)?;
        let file = read_config(unit.host.config_text()?).ok()?;
        let member = self.servers.disk(number)?.member;
        let client_url = file.advertise_client_urls.into_iter().next()?;
        self.servers.append(number, Entry::Named { member, name: file.name?, client_url }).ok()
    }

    /// A hook that is in progress keeps the address that Juju has told it.
    pub fn change_address(&mut self, number: Machine) {
        let Some(unit) = self.units.get_mut(&number) else { return };
        unit.address = format!("10.0.1.{}", number + 1);
        unit.has_moved = true;
        // The model has no authority, so the certificate gets the address at once.
        if let Some(certificates) = &mut unit.host.tls.certificates {
            certificates.addresses.extend(unit.address.parse::<IpAddr>());
        }
    }
}

#[test]
fn an_address_may_change_at_any_step_of_a_change_of_the_binding() {
    use Op::*;
    for (units, steps) in [1, 3].into_iter().flat_map(|units| (0..7).map(move |steps| (units, steps))) {
        for interruption in [Write, KillHook(0), Reboot(0)] {
            let mut model = super::deployed(units);
            let ops = [vec![BindToAddress], vec![Advance(0); steps], vec![NewAddress(0), interruption]];
            ops.concat().into_iter().for_each(|op| super::happen(&mut model, op));
            run_hooks(&mut model);
            let case = format!("{units} units, {steps} steps, {interruption:?}");
            assert!(is_settled(&model), "{case}: {:?}", Vec::from_iter(model.units.values().map(told)));
            assert_eq!(super::verdict(&model), Ok(()), "{case}");
        }
    }
}

#[test]
fn a_server_that_has_not_served_yet_is_rebound_to_a_new_address() {
    use Op::*;
    for steps in 0..4 {
        let mut model = super::deployed(3);
        let moved = vec![BindToAddress, Settle, FallBehind(0), Reboot(0), NewAddress(0)];
        moved.into_iter().for_each(|op| super::happen(&mut model, op));
        let started_s = model.units[&0].started_s;
        let hooks = [vec![Advance(0); steps], vec![KillHook(0), Hook(0)]];
        hooks.concat().into_iter().for_each(|op| super::happen(&mut model, op));
        let unit = &model.units[&0];
        assert!(unit.started_s > started_s && !unit.binds_lost_address(), "{steps} steps: {}", told(unit));
    }
}
