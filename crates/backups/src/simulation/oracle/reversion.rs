//! Judges the warning that the cluster has lost writes, and the restore that it advises.

use super::{Lie, Oracle};
use crate::simulation::service::Service;
use crate::simulation::stage::Stage;

impl Oracle {
    /// Called while no fault lasts. An advised restore may be refused, but must not give a state that was never lost.
    pub fn check_reported_reversions(&mut self, stage: &Stage, services: &[Service]) {
        for (unit, service) in services.iter().enumerate() {
            let Some(target) = service.advised_restore() else { continue };
            let restored = stage.shelves[stage.shelf_of(unit)].restore_target(target, stage.member(unit));
            let is_living = restored.is_ok_and(|restored| stage.etcd.is_living(restored.state()));
            self.verdicts.demand(Lie::FalseLoss, self.was_reverted && !is_living, || {
                format!("at {} unit {unit} advises restoring {target:?}", stage.now)
            });
        }
    }
}
