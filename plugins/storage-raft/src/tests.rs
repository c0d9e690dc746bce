//! Tests of several nodes in one process, and helpers for all tests of this crate.
//!
//! `network.rs` connects the nodes, and can separate them. `nodes.rs` starts and stops them.

mod clones;
mod conformance;
mod damage;
mod formats;
mod full_disk;
mod growth;
mod internals;
mod lost_entries;
mod members;
mod network;
mod nodes;
mod promise;
mod recovery;
mod replication;
mod simulation;
mod slow;

/// Returns the seed of a test, and prints it, so that a failed test can be repeated.
pub(crate) fn seed() -> u64 {
    let seed = ::conformance::seed();
    println!("CONFORMANCE_SEED={seed}");
    seed
}

/// Returns the minimum number of power failures that a test simulates: `STRONGROOM_POWER_CUTS`, or
/// else `default`.
pub(crate) fn power_cuts(default: usize) -> usize {
    std::env::var("STRONGROOM_POWER_CUTS").map_or(default, |number| number.parse().unwrap())
}
