//! Tells a new problem from a known one whose figures have changed.

use std::any::Any;

use etcd_charm_ports::juju::UnitName;

use super::{AccessTrouble, BackupTrouble, Obstacle, Short};
use crate::world::Unread;

/// The text fields that say whom or what a reason is about.
const SUBJECTS: [&str; 7] = ["name", "named", "names", "option", "unit", "units", "who"];

/// The variant, with those of its named fields that give its subject or its cause.
pub(super) fn of(variant: &str, fields: &[(&str, &dyn Any)]) -> String {
    let parts = Vec::from_iter(fields.iter().filter_map(|(name, value)| of_field(name, *value)));
    format!("{variant}({})", parts.join(", "))
}

fn of_field(name: &str, value: &dyn Any) -> Option<String> {
    let subject = value.downcast_ref::<String>().filter(|_| SUBJECTS.contains(&name));
    subject
        .cloned()
        .or_else(|| value.downcast_ref().map(UnitName::to_string))
        .or_else(|| value.downcast_ref().map(Short::cause))
        .or_else(|| value.downcast_ref().map(BackupTrouble::identity))
        .or_else(|| value.downcast_ref().map(AccessTrouble::identity))
        .or_else(|| value.downcast_ref().map(Obstacle::identity))
        .or_else(|| value.downcast_ref().map(|unread: &Unread| unread.relation.to_string()))
}
