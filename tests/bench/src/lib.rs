//! Library of the benchmark programs. `load` sends requests, `bare` is a minimal HTTP server, and
//! `drive` compares Strongroom with that server. `clusters` measures clusters and their storages,
//! and `plugins` compares the forms of a provider. A [`Load`] sends requests to an [`HttpTarget`]
//! over [`HttpConnection`]s and returns a [`LoadOutcome`]. A [`LoadReport`](report::LoadReport)
//! collects the results of a run.
//!
//! Results depend on the machine and its state. So each run also measures the bare server with the
//! same responses, and prints the ratio. Start with the program `drive` in `bin/`, then read
//! `load.rs`.

pub mod args;
pub mod connection;
pub mod error;
pub mod latencies;
pub mod load;
pub mod process;
pub mod report;
pub mod target;
pub mod tls;

pub use crate::{
    args::Args,
    connection::{HttpConnection, HttpReply},
    error::{Error, Result},
    latencies::{Latencies, LoadOutcome},
    load::Load,
    target::HttpTarget,
};
