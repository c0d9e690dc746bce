//! Runs clusters of whole nodes in the deterministic simulation: the real crates `node`, `ha`,
//! `barrier` and `seal`, on Raft or on a simulated shared backend. `gate.rs` tries the write gate alone,
//! and `mistakes.rs` nodes with a wrong configuration. `peers.rs` has nodes that unseal each other.
//! `boundary.rs` turns providers into plugins.
#![expect(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "this is a test")]

mod boundary;
mod clients;
mod contact;
mod gate;
mod latency;
mod mistakes;
mod peers;
mod renewals;
mod schedule;
mod servers;
mod services;
mod settings;
mod unfenced;

use simulation::{Run, Simulation};

use crate::services::Bug;

/// The schedules of the usual run, and the number of new ones in a full run, for each backend.
const FIXED_SCHEDULES: u64 = 8;
const NEW_SCHEDULES: u64 = 200;
/// The same for the write gate alone.
const FIXED_GATE_SCHEDULES: u64 = 40;
const NEW_GATE_SCHEDULES: u64 = 2000;
/// The same for wrong nodes.
const FIXED_MISTAKE_SCHEDULES: u64 = 8;
const NEW_MISTAKE_SCHEDULES: u64 = 200;
/// The same for nodes that unseal each other. These seeds have three nodes, and so all kinds of steps.
const FIXED_PEER_SEEDS: std::ops::Range<u64> = 3..5;
const NEW_PEER_SCHEDULES: u64 = 100;

fn check(backend: &str, seeds: std::ops::Range<u64>) {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    let form = if std::env::var_os("LOADED").is_some() { schedule::LOADED } else { "" };

    let runs = simulation.check(seeds, &format!("{form}{backend}"));
    Run::print_distribution(&runs, schedule::RECOVERY);
}

#[test]
fn fixed_schedules_on_raft() {
    check(&std::env::var("BUG").unwrap_or("raft".into()), 0..FIXED_SCHEDULES);
}

#[test]
fn fixed_schedules_on_a_shared_backend() {
    check(&std::env::var("BUG").unwrap_or("shared".into()), 0..FIXED_SCHEDULES);
}

#[test]
fn fixed_schedules_on_a_backend_behind_the_gate() {
    check("gated", 0..FIXED_SCHEDULES);
}

#[test]
fn fixed_schedules_on_a_shared_backend_with_a_raft_lock() {
    check("raft-lock", 0..FIXED_SCHEDULES / 2);
}

#[test]
fn fixed_schedules_of_the_gate() {
    let Some(simulation) = Simulation::of_this_test(gate::run) else { return };
    simulation.check(0..FIXED_GATE_SCHEDULES, "gate");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn new_schedules_of_the_gate() {
    let Some(simulation) = Simulation::of_this_test(gate::run) else { return };
    let first = Simulation::new_seed();
    simulation.check(first..first + NEW_GATE_SCHEDULES, "gate");
}

#[test]
fn fixed_schedules_with_mistakes() {
    let Some(simulation) = Simulation::of_this_test(mistakes::run) else { return };

    let runs = simulation.check(0..FIXED_MISTAKE_SCHEDULES, "mistakes");
    Run::print_distribution(&runs, mistakes::SETTLING);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn new_schedules_with_mistakes() {
    let Some(simulation) = Simulation::of_this_test(mistakes::run) else { return };
    let first = Simulation::new_seed();
    simulation.check(first..first + NEW_MISTAKE_SCHEDULES, "mistakes");
}

fn check_peers(seeds: impl FnOnce() -> std::ops::Range<u64>) {
    let Some(simulation) = Simulation::of_this_test(peers::run) else { return };

    let runs = simulation.check(seeds(), "peers");
    for name in peers::TIMES {
        Run::print_distribution(&runs, name);
    }
}

#[test]
fn fixed_schedules_of_peers() {
    check_peers(|| FIXED_PEER_SEEDS);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn new_schedules_of_peers() {
    check_peers(|| {
        let first = Simulation::new_seed();
        first..first + NEW_PEER_SCHEDULES
    });
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn new_schedules() {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    for backend in schedule::VARIANTS {
        let first = Simulation::new_seed();
        simulation.check(first..first + NEW_SCHEDULES, backend);
    }
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn each_deliberate_bug_is_found() {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    simulation.find_bugs(&Bug::OF_SHARED_BACKEND, "shared");
    simulation.find_bugs(&Bug::OF_RAFT, "loaded-raft");
}

#[test]
fn a_seed_repeats_its_run_exactly() {
    let Some(simulation) = Simulation::of_this_test(schedule::run) else { return };
    for backend in ["loaded-raft", "shared"] {
        assert_eq!(simulation.run(1, backend).timeline, simulation.run(1, backend).timeline);
    }
}

#[test]
fn writes_continue_when_the_shared_backend_becomes_slow() {
    let Some(simulation) = Simulation::of_this_test(latency::run) else { return };
    for variant in ["shared", "gated"] {
        Run::print_distribution(&simulation.check(0..4, variant), latency::GAP);
    }
}
