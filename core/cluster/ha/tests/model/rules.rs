//! Tests that the safety rules of the HA model are sufficient, and that each of them is necessary.

use crate::world::{Bounds, Mistake, Model, Search};

/// Time for which the HA model grants an exclusive lock.
const GRANT: u8 = 2;

fn bounds() -> Bounds {
    let small =
        Bounds { time: 4, acquisitions: 2, claims: 2, writes: 2, reads: 1, renewals: 1, growth: 0 };
    match std::env::var_os("STRONGROOM_MODEL") {
        None => small,
        Some(size) if size == "large" => {
            Bounds { time: 5, claims: 3, writes: 3, reads: 2, ..small }
        }
        Some(size) => panic!("STRONGROOM_MODEL is {size:?}; the only other size is \"large\""),
    }
}

/// Explores the HA model without deliberate bugs, and asserts that there is no counterexample.
fn assert_safe(grant: u8) {
    let Search { states, counterexample } =
        Model { grant, bounds: bounds(), mistake: None }.search();
    println!("all rules, granted time {grant}: {states} states");
    if let Some(history) = counterexample {
        panic!("the rules do not suffice: {history}");
    }
}

/// Explores the HA model with one protocol rule dropped, and expects a counterexample.
fn assert_counterexample(grant: u8, mistake: Mistake) {
    let model = Model { grant, bounds: bounds(), mistake: Some(mistake) };
    let Search { states, counterexample } = model.search();
    match counterexample {
        Some(history) => println!("{mistake:?}, after {states} states: {history}"),
        None => panic!("{mistake:?} has no effect in {states} states, so its rule is not tested"),
    }
}

#[test]
fn the_rules_are_safe() {
    assert_safe(GRANT);
}

#[test]
fn the_rules_are_safe_with_a_lock_that_grants_no_time() {
    assert_safe(0);
}

#[test]
fn the_deadline_counts_from_the_start_of_the_call() {
    assert_counterexample(GRANT, Mistake::DeadlineFromAnswer);
}

#[test]
fn a_node_checks_its_deadline_before_it_claims() {
    assert_counterexample(GRANT, Mistake::ClaimAfterDeadline);
}

#[test]
fn a_node_stops_answering_before_it_releases_the_lock() {
    assert_counterexample(GRANT, Mistake::ReleaseWhileActive);
}

#[test]
fn each_acquisition_has_its_own_owner_id() {
    assert_counterexample(GRANT, Mistake::SharedOwnerId);
}

#[test]
fn state_is_loaded_after_the_claim() {
    assert_counterexample(GRANT, Mistake::LoadBeforeClaim);
}

#[test]
fn each_commit_checks_the_claim() {
    assert_counterexample(GRANT, Mistake::ClaimUnchecked);
}

#[test]
fn a_commit_checks_the_claim_and_writes_at_one_instant() {
    assert_counterexample(GRANT, Mistake::CheckBeforeWrite);
}

#[test]
fn the_lock_excludes_others_for_the_granted_time() {
    assert_counterexample(GRANT, Mistake::LockFreedEarly);
}

#[test]
fn acquiring_the_lock_again_is_a_new_activation() {
    assert_counterexample(GRANT, Mistake::ActivationKept);
}

#[test]
fn an_unknown_outcome_needs_a_new_claim() {
    assert_counterexample(GRANT, Mistake::ClaimKept);
}

#[test]
fn after_an_unknown_outcome_a_node_replaces_only_its_own_claim() {
    assert_counterexample(GRANT, Mistake::AnyClaimReplaced);
}

#[test]
fn a_slow_read_does_not_fill_the_cache_of_a_later_activation() {
    assert_counterexample(GRANT, Mistake::CacheShared);
}

#[test]
fn a_request_ends_with_its_activation() {
    assert_counterexample(GRANT, Mistake::RequestKept);
}

#[test]
fn without_granted_time_each_answer_needs_a_check_of_the_claim() {
    assert_counterexample(0, Mistake::AnswerWithoutCheck);
}

#[test]
fn a_confirmation_begins_after_the_read() {
    assert_counterexample(GRANT, Mistake::ConfirmedBeforeRead);
}

#[test]
fn the_time_to_live_may_change_under_two_rules() {
    let bounds =
        Bounds { acquisitions: 1, claims: 1, writes: 1, renewals: 3, growth: 2, ..bounds() };
    let search = |mistake| Model { grant: 1, bounds, mistake }.search().counterexample;

    if let Some(history) = search(None) {
        panic!("the rules do not suffice: {history}");
    }
    for mistake in [Mistake::LateRenewalIgnored, Mistake::RenewalShortens] {
        println!("{mistake:?}: {}", search(Some(mistake)).expect("the mistake has no effect"));
    }
}
