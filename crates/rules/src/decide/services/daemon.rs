//! The one rule for the charm's own services, `etcd-backup`, `etcd-monitor` and `etcd-waker`.

use etcd_charm_ports::host::DaemonState;

use crate::decide::Next;
use crate::step::Step;
use crate::world::World;

/// What should become of a service on this unit.
pub(crate) enum Wanted<S> {
    /// The service should not exist.
    Nothing,
    /// The right settings cannot be known now, so the service keeps those that it has, or stays absent.
    Unchanged,
    /// The service should run with these settings.
    With(S),
}

impl<S: Clone + PartialEq> Wanted<S> {
    /// The step that starts, changes or removes the service. `state` and `settings` are what this machine has of it.
    pub(crate) fn next(
        self,
        w: &World,
        state: Option<&DaemonState>,
        settings: Option<&S>,
        start: impl Fn(S) -> Step,
        remove: Step,
    ) -> Option<Next> {
        let wanted = match self {
            Wanted::Nothing => return state.and_then(|_| Next::unless_failed(w, remove)),
            Wanted::Unchanged => settings?.clone(),
            Wanted::With(wanted) => wanted,
        };
        let is_current = settings == Some(&wanted) && state.is_some_and(|state| state.is_set_up);
        if is_current {
            return None;
        }
        start_once(w, start(wanted))
    }
}

/// A service is started only once in a run, even if it does not stay up.
pub(crate) fn start_once(w: &World, start: Step) -> Option<Next> {
    if w.attempts.done(start.kind()) {
        return None;
    }
    Next::unless_failed(w, start)
}
