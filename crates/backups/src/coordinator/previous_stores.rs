//! The backup stores that this unit has stopped using, and whether their backups have been copied. Pure.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Coordinator;
use super::trouble::Warning;
use crate::catalog::Source;
use crate::catalog::flaws::{Flaw, FlawKind};
use crate::format::names::Full;
use crate::time::ServiceTime;

/// A previous store is remembered for the change log's window, but at least this long.
const REMEMBERED_MIN: Duration = Duration::from_hours(7 * 24);

/// A store that had backups when the settings changed to another store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct PreviousStore {
    pub location: String,
    #[serde(rename = "left-s")]
    pub left_at: ServiceTime,
    /// The store's newest full backup, until its backups are copied or the operator accepts their loss.
    pub uncopied: Option<Full>,
    /// The cluster's revision just after the move. The store has no later ones.
    pub last_revision: Option<i64>,
}

impl Coordinator {
    /// Compares the previous stores with a listing of the current one.
    pub(super) fn check_previous_stores(&mut self, source: &Source) {
        let now = self.now();
        let period = self.settings.log_window().max(REMEMBERED_MIN);
        self.saved.previous_stores.retain(|store| now < store.left_at + period);
        let Some(oldest) = source.fulls().min() else { return };
        let is_accepted = source.accepted.contains(&(oldest.id.revision - 1));
        let mut has_changed = false;
        for store in &mut self.saved.previous_stores {
            has_changed |= store.uncopied.take_if(|newest| is_accepted || *oldest <= *newest).is_some();
        }
        // Regular listings do not show the older segments that a copy adds.
        if has_changed {
            self.audit_again();
        }
    }

    /// The warning for these losses, which advises a copy if a previous store may have what is missing.
    pub(super) fn loss_warning(&self, losses: Vec<Flaw>) -> Warning {
        let gaps = losses.iter().filter(|loss| !matches!(loss.kind, FlawKind::FailedDrill(_)));
        let Some(first) = gaps.map(|gap| gap.after).min() else { return Warning::Losses(losses) };
        let may_fill = |store: &&PreviousStore| store.last_revision.is_none_or(|last| first <= last);
        match locations(self.saved.previous_stores.iter().filter(may_fill)) {
            Some(previous) => Warning::LossesAfterMove { losses, previous },
            None => Warning::Losses(losses),
        }
    }

    /// The warning that the current store has none of a previous store's backups.
    pub(super) fn uncopied_warning(&self) -> Option<Warning> {
        // Until it is listed, the current store may well have them.
        self.view()?;
        let uncopied = self.saved.previous_stores.iter().filter(|store| store.uncopied.is_some());
        locations(uncopied).map(Warning::NotCopied)
    }
}

fn locations<'a>(stores: impl Iterator<Item = &'a PreviousStore>) -> Option<String> {
    let locations: Vec<&str> = stores.map(|store| store.location.as_str()).collect();
    (!locations.is_empty()).then(|| locations.join(" and "))
}
