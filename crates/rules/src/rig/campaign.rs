//! Runs the generated cases of one kind of sequence. A normal run stops at its first failure. With `CAMPAIGN_SECONDS`,
//! the run continues for at most that long, and reports every failure as soon as it is shrunk.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a campaign has a time limit and a log"
)]

use std::io::Write as _;
use std::time::Instant;

use proptest::prelude::*;
use proptest::test_runner::{TestError, TestRunner, contextualize_config};

/// How much of a kind of sequence `cargo test` runs. `PROPTEST_CASES` and `PROPTEST_MAX_SHRINK_ITERS` override it,
/// and `CASES_PERCENT` scales the cases.
pub(super) struct Effort {
    pub cases: u32,
    pub max_shrink_iters: u32,
}

impl Effort {
    pub fn config(self) -> ProptestConfig {
        let Effort { cases, max_shrink_iters } = self;
        let percent = std::env::var("CASES_PERCENT").map_or(Ok(100), |text| text.parse::<u32>());
        let cases = (cases * percent.expect("CASES_PERCENT is no number")).div_ceil(100);
        ProptestConfig { cases, max_shrink_iters, failure_persistence: None, ..ProptestConfig::default() }
    }
}

/// `PROPTEST_RNG_SEED` selects the cases.
pub(super) fn explore<S: Strategy>(effort: Effort, cases: S, play: impl Fn(S::Value) -> Result<(), String>) {
    let mut runner = TestRunner::new(contextualize_config(effort.config()));
    let limit_s: Option<u64> = std::env::var("CAMPAIGN_SECONDS")
        .ok()
        .map(|text| text.parse().expect("CAMPAIGN_SECONDS is no number"));
    let begun = Instant::now();
    let mut played = 0;
    let mut failed = 0;
    while played < runner.config().cases && limit_s.is_none_or(|limit_s| begun.elapsed().as_secs() < limit_s)
    {
        played += 1;
        let case = cases.new_tree(&mut runner).expect("a case");
        let outcome = runner.run_one(case, |case| play(case).map_err(TestCaseError::fail));
        let Err(TestError::Fail(fault, case)) = outcome else { continue };
        assert!(limit_s.is_some(), "{fault}\nminimal failing case: {case:?}");
        failed += 1;
        report(&format!("{case:?} fails: {:.2000}", fault.message()));
    }
    if limit_s.is_some() {
        report(&format!("{played} cases, {failed} failed, in {} s", begun.elapsed().as_secs()));
    }
    assert_eq!(failed, 0, "cases have failed");
}

/// The test harness would hold `eprintln!` back until the test ends.
fn report(text: &str) {
    let line = format!("campaign: {}: {text}\n", std::thread::current().name().unwrap_or_default());
    std::io::stderr().write_all(line.as_bytes()).expect("cannot write the report");
}
