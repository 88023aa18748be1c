//! Every unit runs the waking service, whatever state etcd is in. When it wakes the unit is in [`crate::waking`].

use crate::decide::Next;
use crate::step::Step;
use crate::world::World;

/// Starts the service, or replaces one that is outdated. A departing unit is never woken, and its `remove` hook removes
/// the service.
pub(crate) fn start_service(w: &World) -> Option<Next> {
    let state = w.host.daemons.waker.as_ref();
    if w.event.is_leaving() || state.is_some_and(|state| state.is_set_up) {
        return None;
    }
    super::daemon::start_once(w, Step::StartWaker)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::next;
    use crate::rig::worlds::{done, first_hook, settled, three};
    use crate::step::StepKind;

    #[test]
    fn the_service_starts_in_the_first_hook_and_the_unit_works_without_it() {
        let mut w = first_hook(0);
        w.host.daemons.waker = None;
        assert_eq!(next(&w), Next::Do(Step::StartWaker));
        let mut w = settled(0, &three());
        w.host.daemons.waker = None;
        assert_eq!(crate::decide::steady::voters(&w.host, &w.etcd, w.now_s), None);
        w.attempts.failed.insert(StepKind::StartWaker, "no space left on device".into());
        assert_eq!(done(next(&w)).to_string(), "active Healthy with 3 known peers");
    }
}
