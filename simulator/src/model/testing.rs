//! Small models for unit tests of the rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::charm::{Declared, metadata};

use super::{Application, CharmRecord, JujuVersion, MachineState, Model, Network, Secret, SecretOwner};

/// A model with one application per `metadata.yaml`, without units.
pub fn model(charms: &[&str]) -> Model {
    let mut model = Model::new("test", JujuVersion::V3_6, Network::default());
    for text in charms {
        let metadata = metadata::parse(text).unwrap();
        let name = metadata.name.clone();
        let declared = Arc::new(Declared { metadata, ..Declared::default() });
        let charm = CharmRecord { declared, ..CharmRecord::default() };
        let application = Application { name: name.clone(), charm, ..Application::default() };
        model.applications.insert(name.clone(), application);
        model.add_peer_relations(&name);
    }
    model
}

/// Adds a unit on a started machine.
pub fn add_unit(model: &mut Model, application: &str) -> String {
    let unit = model.add_unit(application, &BTreeMap::new(), &[]).unwrap();
    let machine = model.units[&unit].machine.clone();
    model.machines.get_mut(&machine).unwrap().state = MachineState::Started;
    unit
}

/// An empty secret.
pub fn secret(owner: SecretOwner) -> Secret {
    Secret { latest: 1, ..Secret::new(owner, 0) }
}
