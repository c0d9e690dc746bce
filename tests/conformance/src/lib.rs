//! The conformance suite: tests that every provider of a storage, an HA lock or a seal must pass.
//!
//! [`storage::all`], [`ha_lock::all`] and [`seal::all`] run the tests of a contract and return a
//! [`Report`] with a [`CaseOutcome`] for each case. [`Options`] selects the cases and the length of
//! a run. [`loaded::all`] tests a plugin file. The tests open the provider through a `Factory` that
//! you implement. `tests/conformance/README.md` explains how to use the suite.
//!
//! The test cases are in `storage/`, `ha_lock/`, `seal/` and `loaded.rs`, one file per group. Start
//! with `storage/basic.rs`, then read `runner.rs`, which runs the cases.

mod canary;
mod case;
mod catalog;
mod environment;
pub mod ha_lock;
mod http_errors;
mod lack;
pub mod loaded;
mod options;
mod port;
mod process;
mod proxy;
mod random;
mod recorder;
mod recovery;
mod report;
mod rules;
mod runner;
pub mod seal;
pub mod storage;

pub use crate::{
    canary::Canaries,
    catalog::{ListedCase, cases},
    environment::{Environment, Network},
    lack::Lack,
    options::{Class, Exception, Options, ProgressLines, UnknownClass},
    port::free_port,
    process::ProcessState,
    proxy::{Direction, Proxy},
    random::{Random, seed},
    report::{
        Case, CaseOutcome, Fit, Fitness, Latency, Report, SUITE_VERSION, Subject, UntestedRule,
    },
    rules::ONE_NODE,
    runner::run_case,
};
