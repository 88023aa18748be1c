//! The limits of a hook's loop.

use super::*;
use crate::rig::worlds::{settled, three};

fn follow(hook: &mut HookLoop, next: Next, second: u64) -> Directive {
    hook.follow(next, &settled(0, &three()), Duration::from_secs(second)).unwrap()
}

fn sleeps(hook: &mut HookLoop, waiting: Waiting, second: u64) -> bool {
    matches!(follow(hook, Next::Wait(waiting), second), Directive::Sleep(_))
}

fn attempt(hook: &mut HookLoop, step: &Step, outcome: Result<(), StepError>, second: u64) -> Option<Sleep> {
    assert_eq!(follow(hook, Next::Do(step.clone()), second), Directive::Perform(step.clone()));
    hook.record(step, outcome, Duration::from_secs(second))
}

fn refusal() -> Result<(), StepError> {
    Err(StepError::Retry("locked".into()))
}

#[test]
fn a_wait_times_out_even_if_its_text_keeps_changing() {
    let mut hook = HookLoop::default();
    assert!(sleeps(&mut hook, Waiting::Start("refused".into()), 0));
    assert!(sleeps(&mut hook, Waiting::Start("timed out".into()), 60));
    assert!(!sleeps(&mut hook, Waiting::Start("reset".into()), 61));
    assert!(sleeps(&mut hook, Waiting::Turn("etcd/1".into()), 62), "another wait has its own timeout");
}

#[test]
fn successful_steps_do_not_count_toward_the_limit_for_all_waits() {
    let mut hook = HookLoop::default();
    let turn = || Waiting::Turn("etcd/1".into());
    assert!(sleeps(&mut hook, turn(), 0) && sleeps(&mut hook, turn(), 50));
    attempt(&mut hook, &Step::StartService, Ok(()), 300);
    assert!(sleeps(&mut hook, turn(), 300) && sleeps(&mut hook, turn(), 325));
    assert!(!sleeps(&mut hook, turn(), 326));
}

#[test]
fn only_successful_steps_count_toward_the_step_limit() {
    let mut hook = HookLoop::default();
    for step in [Step::StartService, Step::StopService].iter().cycle().take(STEPS_MAX) {
        attempt(&mut hook, step, refusal(), 0);
        attempt(&mut hook, step, Ok(()), 0);
    }
    assert!(hook.follow(Next::Do(Step::EndPause), &settled(0, &three()), Duration::ZERO).is_err());
}

#[test]
fn a_step_without_effect_is_abandoned_instead_of_being_performed_a_third_time() {
    let mut hook = HookLoop::default();
    let start = Step::StartService;
    for (step, last) in [(start.clone(), Directive::ReadLog(start)), (Step::EndPause, Directive::Observe)] {
        attempt(&mut hook, &step, Ok(()), 0);
        attempt(&mut hook, &step, Ok(()), 0);
        assert!(matches!(follow(&mut hook, Next::Do(step.clone()), 0), Directive::Sleep(_)));
        assert_eq!(follow(&mut hook, Next::Do(step), 6), last);
    }
    let Directive::Finish(reason) = follow(&mut hook, Next::Do(Step::EndPause), 6) else { panic!() };
    assert!(reason.to_string().contains("performed 2 times without effect"), "{reason}");
}

#[test]
fn a_refused_step_is_retried_for_a_while_with_one_temporary_status() {
    let mut hook = HookLoop::default();
    let step = Step::RestartService;
    let sleeps = [0, 3, 45, 46].map(|second| attempt(&mut hook, &step, refusal(), second));
    let has_status = sleeps.map(|sleep| Some(sleep?.status.is_some()));
    assert_eq!(has_status, [Some(false), Some(true), Some(false), None]);
    assert_eq!(hook.attempts.failed(step.kind()), Some("locked"));
    assert!(hook.attempts.refused(step.kind()), "the status says that the next hook will retry");
}
