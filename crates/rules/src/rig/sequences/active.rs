//! Checks that a script can trust `active`: no unit shows it while its work is unfinished.

use etcd_charm_ports::juju::StatusKind;

use super::model::Model;
use crate::reason::Reason;
use crate::state::restore::Phase;
use crate::world::World;

impl Model {
    /// Called with the status with which a hook ends.
    pub fn watch_final_status(&mut self, w: &World, status: &Reason) {
        if status.kind() != StatusKind::Active {
            return;
        }
        let unit = self.units.get(&w.unit.number());
        if unit.is_some_and(|unit| unit.host.server.restart_due.is_some()) {
            self.fault.get_or_insert(format!("{} is active while its restart is due: {status}", w.unit));
        }
        if self.servers.disk(w.unit.number()).is_some_and(|disk| !disk.accepts_writes()) {
            self.fault
                .get_or_insert(format!("{} is active although it sees a fence or a hold: {status}", w.unit));
        }
    }

    /// Called after every step, since an action can be killed at any of them.
    pub fn watch_restore_status(&mut self) {
        for unit in self.units.values() {
            let is_unfinished =
                unit.host.member.restore.as_ref().is_some_and(|it| it.phase != Phase::Restored);
            let is_active = unit.told.as_ref().is_some_and(|status| status.kind() == StatusKind::Active);
            if is_unfinished && is_active {
                self.fault
                    .get_or_insert(format!("etcd/{} is active during its unfinished restore", unit.number));
            }
        }
    }
}
