//! An action that replaces a unit's data or stops its server, and how far it has got.

use std::collections::BTreeSet;

use etcd_charm_ports::etcd::Hold;
use etcd_charm_ports::juju::UnitName;

use crate::decide::disasters::recovery_plan;
use crate::decide::disasters::restore_plan::{Fence, Plan};
use crate::world::Heard;

/// Its next stage. They are those of `src/actions` and `src/act`, so that it can be interrupted between any two.
#[derive(Debug, Clone)]
pub(super) enum Deed {
    /// Finish or undo an interrupted action, as a hook does; then this.
    Mend(Box<Deed>),
    Restore(Restore),
    Recover(Recover),
    Pausing(Pausing),
    /// The comparison and the removal of `replace-data`. The rest is the work of `resume`.
    ReplaceData {
        is_forced: bool,
    },
    /// Publish the change, as a hook does.
    Tell,
    /// Juju applies what was written. If the action has succeeded, the operator relies on it.
    End {
        has_succeeded: bool,
    },
}

#[derive(Debug, Clone)]
pub(super) enum Restore {
    /// The first look.
    Plan,
    /// The data is built: the second look, and the journal.
    Swap(Plan),
    Fence(Plan, Fence, Option<Hold>),
    Stop(Plan, Option<Hold>),
    Keep(Plan, Option<Hold>),
    Change(Plan, Option<Hold>),
    Start,
    Accept,
}

#[derive(Debug, Clone)]
pub(super) enum Recover {
    /// The first look.
    Plan(recovery_plan::Consent),
    Stop(Agreed),
    Keep(Agreed),
    ServeAlone(Agreed),
    /// The second look, and the point of no return.
    Open(Agreed),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pausing {
    /// The look under the restart lock, and the record.
    Mark {
        is_forced: bool,
    },
    Stop,
    Resume,
    Restart,
}

/// What a recovery knows from its first look.
#[derive(Debug, Clone)]
pub(super) struct Agreed {
    pub plan: recovery_plan::Plan,
    pub heard: Heard,
    pub without: BTreeSet<UnitName>,
}
