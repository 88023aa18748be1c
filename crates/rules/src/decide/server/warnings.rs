//! Warns the other units of a change that this unit has rolled back. Its databag tells them only once its hook has
//! ended, and some of them are waiting for the restart lock right now, so the warning goes through etcd.

use super::fallback;
use crate::decide::Next;
use crate::decide::versions::release;
use crate::relations::refusal::Refusal;
use crate::step::Step;
use crate::world::World;

/// Warns once in each run that has a refusal to publish.
pub(crate) fn next(w: &World) -> Option<Next> {
    w.members().filter(|members| members.len() > 1)?;
    let published = w.own_record();
    if is_news(fallback::own_refusal(w), published.refused_config.as_ref())
        && let Some(next) = once(w, Step::WarnOfConfig)
    {
        return Some(next);
    }
    if is_news(release::own_refusal(w).as_ref(), published.refused_release.as_ref()) {
        return once(w, Step::WarnOfRelease);
    }
    None
}

fn is_news(own: Option<&Refusal>, published: Option<&Refusal>) -> bool {
    own.is_some() && own != published
}

fn once(w: &World, step: Step) -> Option<Next> {
    if w.attempts.done(step.kind()) { None } else { Next::unless_failed(w, step) }
}
