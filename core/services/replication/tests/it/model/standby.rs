//! Exhaustive model of reads on a standby, and the tests that each of its rules is necessary.
//!
//! The active node runs concurrent commits on a Raft storage. A standby reads a token and a secret
//! through its cache, and then asks the active node for the keys of later commits. These results are
//! wrong:
//!
//! - An answer has values that were never stored at the same time.
//! - An answer of any node is older than an acknowledged commit, or than an earlier answer.

mod steps;
mod world;

use rustc_hash::FxHashSet;

use self::world::World;

/// A deliberate violation of one rule. Each variant names the wrong behavior.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Mistake {
    /// The standby catches up before it reads, as with Raft's read index, and validates nothing.
    ConfirmBeforeReading,
    /// A request uses a call that was sent before its last read.
    JoinRunningCall,
    IgnoreRunningCommits,
    /// A request is validated from the standby's position at its end.
    PresentPosition,
    /// The standby invalidates its cache before its own copy has the commits.
    AdvanceBeforeCopy,
    AdvanceBeforeInvalidation,
    /// A read that began before an invalidation fills the cache after it.
    LateCacheFill,
    /// The active node reads its Raft index before it collects the keys.
    ProgressBeforeKeys,
    /// A node answers calls after it has lost its lease.
    NoLeaseCheck,
    /// A node answers calls after a commit with an unknown outcome.
    AnswerAfterUnknownOutcome,
}

#[derive(Clone, Copy)]
struct Model {
    commits: u8,
    /// Maximum number of commits that run at the same time.
    running_max: u8,
    mistake: Option<Mistake>,
}

/// The result of a search.
struct Search {
    states: usize,
    /// Number of steps in which the standby answers a client with the value of the last commit.
    newest_answers: usize,
    /// The events that lead to a wrong result, and this result.
    counterexample: Option<String>,
}

impl Model {
    fn has(self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    /// Visits all states in breadth-first order, so a counterexample is a shortest one.
    fn search(self) -> Search {
        let mut seen = FxHashSet::from_iter([World::default()]);
        // Each state has the index of the one before it, and the event between them.
        let mut found = vec![(World::default(), 0, "")];
        let (mut index, mut newest_answers) = (0, 0);
        while let Some(&(world, ..)) = found.get(index) {
            for (event, next) in self.steps(&world) {
                match next {
                    Ok(next) => {
                        let is_newest = next.floor == self.commits && next.copy == self.commits;
                        newest_answers += usize::from(event == steps::ANSWER && is_newest);
                        if seen.insert(next) {
                            found.push((next, index, event));
                        }
                    }
                    Err(violation) => {
                        let events = history(&found, index);
                        let counterexample = Some(format!("{violation}:{events}\n  {event}"));
                        return Search { states: found.len(), newest_answers, counterexample };
                    }
                }
            }
            index += 1;
        }
        Search { states: found.len(), newest_answers, counterexample: None }
    }
}

fn history(found: &[(World, usize, &str)], mut index: usize) -> String {
    let mut events = String::new();
    while index > 0 {
        let (_, before, event) = found[index];
        events.insert_str(0, &format!("\n  {event}"));
        index = before;
    }
    events
}

fn assert_safe(commits: u8, running_max: u8) {
    let model = Model { commits, running_max, mistake: None };
    let Search { states, newest_answers, counterexample } = model.search();
    println!("all rules, {commits} commits: {states} states");
    if let Some(history) = counterexample {
        panic!("the rules do not suffice: {history}");
    }
    assert!(newest_answers > 0, "the standby never answers after the last commit");
}

/// Expects a counterexample. One commit suffices for each mistake.
fn assert_counterexample(mistake: Mistake) {
    let search = Model { commits: 1, running_max: 1, mistake: Some(mistake) }.search();
    let states = search.states;
    match search.counterexample {
        Some(history) => println!("{mistake:?}, after {states} states: {history}"),
        None => panic!("{mistake:?} has no effect in {states} states, so its rule is not tested"),
    }
}

#[test]
fn the_rules_are_safe_with_two_concurrent_commits() {
    assert_safe(2, 2);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_rules_are_safe_with_three_commits_in_a_row() {
    assert_safe(3, 1);
}

#[test]
fn a_request_is_confirmed_after_its_reads() {
    assert_counterexample(Mistake::ConfirmBeforeReading);
}

#[test]
fn a_request_waits_for_the_next_call() {
    assert_counterexample(Mistake::JoinRunningCall);
}

#[test]
fn a_running_commit_is_a_conflict() {
    assert_counterexample(Mistake::IgnoreRunningCommits);
}

#[test]
fn a_request_notes_the_position_at_its_start() {
    assert_counterexample(Mistake::PresentPosition);
}

#[test]
fn the_standby_waits_for_its_copy_before_it_invalidates() {
    assert_counterexample(Mistake::AdvanceBeforeCopy);
}

#[test]
fn the_standby_invalidates_before_it_advances() {
    assert_counterexample(Mistake::AdvanceBeforeInvalidation);
}

#[test]
fn an_invalidation_discards_running_fills_of_the_cache() {
    assert_counterexample(Mistake::LateCacheFill);
}

#[test]
fn the_progress_is_read_after_the_keys() {
    assert_counterexample(Mistake::ProgressBeforeKeys);
}

#[test]
fn the_active_node_checks_its_lease() {
    assert_counterexample(Mistake::NoLeaseCheck);
}

#[test]
fn an_unknown_outcome_ends_the_answers_to_standbys() {
    assert_counterexample(Mistake::AnswerAfterUnknownOutcome);
}
