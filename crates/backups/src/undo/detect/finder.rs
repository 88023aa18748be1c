//! Reads consecutive revisions, and keeps what is needed to group their changes. Pure.

use etcd_charm_ports::etcd::Revision;

use super::cascade::{Cascades, Event};
use super::deletions::Deletions;
use super::edits::Edits;
use super::helm::Records;
use super::values::{Baseline, Comparison, Effect, Property, Values};
use crate::format::names::Point;
use crate::undo::command::Target;
use crate::undo::keys::selection::Selection;
use crate::undo::restore_keys::receipts;

/// Reads the log, and finds the bursts among the selected keys.
#[derive(Debug)]
pub(crate) struct Finder {
    pub selection: Selection,
    pub cascades: Cascades,
    pub deletions: Deletions,
    pub edits: Edits,
    pub helm: Records,
    pub values: Values,
    /// It replaces `values` once the log has reached its revision.
    pub baseline: Option<Baseline>,
    /// The parameters of `restore-keys`, if that is reading the log.
    pub target: Option<Target>,
}

impl Finder {
    /// Only the values of the keys in `compared` are followed.
    pub fn new(selection: Selection, compared: Selection, baseline: Option<Baseline>) -> Finder {
        let mut cascades = Cascades::default();
        if let Some(root) = compared.root() {
            cascades.roots.add(root);
        }
        if let Some(baseline) = &baseline {
            cascades.roots.extend(&baseline.roots);
        }
        Finder {
            selection,
            cascades,
            deletions: Deletions::default(),
            edits: Edits::default(),
            helm: Records::default(),
            values: Values::unknown(compared),
            baseline,
            target: None,
        }
    }

    /// Takes in the next revision. `watch` sees each change of a selected key.
    pub fn add(&mut self, revision: &Revision, mut watch: impl FnMut(&Event<'_>, &Comparison)) {
        let point = Point::of(revision);
        if let Some(baseline) = self.baseline.take_if(|it| it.values.revision < revision.number) {
            self.values = baseline.values;
        }
        self.values.begin_revision(revision.number);
        let is_put_back = revision.changes.iter().any(|it| receipts::prefix_of(&it.key).is_some());
        for change in &revision.changes {
            if !self.selection.has(&change.key) {
                self.cascades.roots.learn(&change.key, change.value.as_deref().unwrap_or_default());
            } else if let Some(mut event) = self.cascades.read(revision, change) {
                let mut comparison = self.values.compare(&event);
                event.cause.is_derived |= comparison.previous_property == Some(Property::Disposable);
                if is_put_back {
                    comparison.effect = Effect::PutBack;
                }
                self.deletions.add(point, &event, &comparison);
                self.edits.add(point, &event, &mut comparison);
                self.helm.add(point, &event, &comparison);
                watch(&event, &comparison);
            }
        }
        self.deletions.end_revision(point);
        self.deletions.stay_bounded(&self.cascades.roots, self.target.as_ref());
    }
}
