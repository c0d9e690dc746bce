//! Runs clusters of whole nodes in the deterministic simulation: the real crates `node`, `ha`,
//! `barrier` and `seal`, on Raft or on a simulated shared backend.
#![expect(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "this is a test")]

mod clients;
mod latency;
mod schedule;
mod servers;
mod services;

use simulation::{Run, Simulation};

use crate::services::Bug;

/// The schedules of the usual run, and the number of new ones in a full run, for each backend.
const FIXED_SCHEDULES: u64 = 12;
const NEW_SCHEDULES: u64 = 200;

fn check(backend: &str, seeds: std::ops::Range<u64>) {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    Run::print_distribution(&simulation.check(seeds, backend), schedule::RECOVERY);
}

#[test]
fn fixed_schedules_on_raft() {
    check("raft", 0..FIXED_SCHEDULES);
}

#[test]
fn fixed_schedules_on_a_shared_backend() {
    check(&std::env::var("BUG").unwrap_or("shared".into()), 0..FIXED_SCHEDULES);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn new_schedules() {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    for backend in ["raft", "shared"] {
        let first = Simulation::new_seed();
        simulation.check(first..first + NEW_SCHEDULES, backend);
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn each_deliberate_bug_is_found() {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    simulation.find_bugs(&Bug::ALL, "shared");
}

#[test]
fn a_seed_repeats_its_run_exactly() {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    for backend in ["raft", "shared"] {
        assert_eq!(simulation.run(1, backend).timeline, simulation.run(1, backend).timeline);
    }
}

#[test]
fn writes_continue_when_the_shared_backend_becomes_slow() {
    let Some(simulation) = Simulation::of_this_test(latency::run) else { return };
    Run::print_distribution(&simulation.check(0..4, ""), latency::GAP);
}
