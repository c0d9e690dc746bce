//! Runs the unchanged code of several nodes in one process, on simulated time and with seeded faults.
//!
//! The library in `kernel/` replaces the clock, the randomness, the scheduler and the disk syncs of
//! that process. So equal seeds give equal runs. `docs/internals/simulation.md` explains the method.
//!
//! ```text
//! runner     starts one process for each seed, and reports the failures
//! timeline   prints the faults and the logs of all machines
//! kernel     commands for the preloaded library
//! process    a server process on a machine, which can be paused and killed
//! network    connections with delays and partitions
//! faults     the faults of machines and the network, for all scenarios
//! image      copies the disk of a running machine
//! history    the requests of clients, and the check that they are linearizable
//! ```
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "this crate is part of tests"
)]

pub mod faults;
pub mod history;
mod image;
mod kernel;
pub mod network;
mod process;
mod runner;
mod timeline;

pub use crate::{
    image::copy_directory,
    kernel::{Machine, now},
    process::Process,
    runner::{Run, Simulation, on_simulated_time},
    timeline::{measure, note, until},
};
