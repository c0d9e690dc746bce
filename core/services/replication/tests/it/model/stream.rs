//! Randomized model of the stream to a secondary, and the tests that each of its rules is necessary.
//!
//! The primary commits, fails over, is restored, and loses log records. The link breaks, the secondary
//! crashes, and commits of both sides take effect late. These results are wrong:
//!
//! - A position names two different states of the data.
//! - The secondary, if it were promoted now, would differ from the primary at its position.
//! - The secondary discards a commit without the operator's consent.
//! - The secondary does not reach the primary's data after the faults have ended.
//!
//! The seeds are fixed, so each run of a test has the same result.

mod primary;
mod run;
mod secondary;
mod sender;
mod world;

use self::world::Counts;

/// Number of seeds in the default run.
const RUNS: u64 = 1_500;
/// Number of seeds within which a mistake must have an effect.
const MISTAKE_RUNS_MAX: u64 = 20_000;

/// A deliberate violation of one rule. Each variant names the wrong behavior.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Mistake {
    /// The sequencer sends a batch while another one is running.
    TwoCallsAtOnce,
    /// The sequencer reuses the number of a batch with an unknown outcome.
    ContinueAfterUnknownOutcome,
    /// The log record is written after its batch.
    LogInSecondBatch,
    /// The stream ends only after a restore has replaced the data.
    StopAfterRestore,
    /// A batch does not check that the storage still has the previous one.
    CommitWithoutAnchor,
    /// An activation keeps the history although an older release has written without a log.
    IgnoreLineage,
    /// The primary compares only the number of the secondary's position.
    NumbersOnly,
    /// A secondary that has diverged gets a full copy at once.
    CopyWithoutConsent,
    /// A set that was read from the storage ends without waiting for the running batch.
    CloseWithoutWaiting,
    CloseWithoutLease,
    /// Such a set ends without a check that the storage still has the last batch.
    CloseWithoutAnchor,
    /// Such a set lacks the commits since its reading began.
    CloseWithoutBuffer,
    /// The secondary writes a large set in place.
    NoStage,
    /// A full copy is added to the incomplete set of a catch-up, instead of replacing it.
    CopyKeepsStage,
    /// A part of the stage is deleted before the mark has passed it.
    DeletePartBeforeMark,
    /// A promotion does not finish a marked stage.
    PromoteWithoutRecovery,
    /// The secondary goes on under the same claim after a commit with an unknown outcome.
    SecondaryKeepsClaim,
}

fn assert_safe(runs: u64) {
    let mut counts = Counts::new();
    for seed in 0..runs {
        if let Err(violation) = run::run(seed, None, &mut counts) {
            panic!("the rules do not suffice with the seed {seed}: {violation}");
        }
    }
    println!("all rules, {runs} runs: {counts:?}");
    for event in world::EVENTS {
        assert!(counts.contains_key(event), "no run has the event {event:?}");
    }
}

fn assert_counterexample(mistake: Mistake) {
    let fails = |seed| Some((seed, run::run(seed, Some(mistake), &mut Counts::new()).err()?));
    match (0..MISTAKE_RUNS_MAX).find_map(fails) {
        Some((seed, violation)) => println!("{mistake:?}, with the seed {seed}: {violation}"),
        None => panic!("{mistake:?} has no effect in any run, so its rule is not tested"),
    }
}

#[test]
fn the_rules_are_safe() {
    assert_safe(RUNS);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_rules_are_safe_in_many_runs() {
    assert_safe(10 * RUNS);
}

#[test]
fn the_sequencer_runs_one_call_at_a_time() {
    assert_counterexample(Mistake::TwoCallsAtOnce);
}

#[test]
fn an_unknown_outcome_ends_the_stream() {
    assert_counterexample(Mistake::ContinueAfterUnknownOutcome);
}

#[test]
fn the_log_record_is_part_of_its_batch() {
    assert_counterexample(Mistake::LogInSecondBatch);
}

#[test]
fn the_stream_ends_before_a_restore() {
    assert_counterexample(Mistake::StopAfterRestore);
}

#[test]
fn a_batch_checks_the_previous_one() {
    assert_counterexample(Mistake::CommitWithoutAnchor);
}

#[test]
fn an_older_release_clears_the_history() {
    assert_counterexample(Mistake::IgnoreLineage);
}

#[test]
fn a_position_includes_its_activation() {
    assert_counterexample(Mistake::NumbersOnly);
}

#[test]
fn a_diverged_secondary_waits_for_the_operator() {
    assert_counterexample(Mistake::CopyWithoutConsent);
}

#[test]
fn a_set_waits_for_the_running_batch() {
    assert_counterexample(Mistake::CloseWithoutWaiting);
}

#[test]
fn a_set_ends_with_a_check_of_the_lease() {
    assert_counterexample(Mistake::CloseWithoutLease);
}

#[test]
fn a_set_ends_with_a_check_of_the_last_batch() {
    assert_counterexample(Mistake::CloseWithoutAnchor);
}

#[test]
fn a_set_is_closed_from_the_buffer() {
    assert_counterexample(Mistake::CloseWithoutBuffer);
}

#[test]
fn a_large_set_is_staged() {
    assert_counterexample(Mistake::NoStage);
}

#[test]
fn a_full_copy_replaces_the_incomplete_set() {
    assert_counterexample(Mistake::CopyKeepsStage);
}

#[test]
fn the_mark_advances_before_a_part_is_deleted() {
    assert_counterexample(Mistake::DeletePartBeforeMark);
}

#[test]
fn a_promotion_finishes_a_marked_stage() {
    assert_counterexample(Mistake::PromoteWithoutRecovery);
}

#[test]
fn an_unknown_outcome_on_the_secondary_needs_a_new_claim() {
    assert_counterexample(Mistake::SecondaryKeepsClaim);
}
