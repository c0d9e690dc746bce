//! Tests of the storage and the lock on real PostgreSQL servers.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod conformance;
mod disk;
mod encryption;
mod faults;
mod hosts;
mod pooler;
mod server;
mod sessions;
mod tables;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod address;
    mod batch;
    mod encryption;
    pub(crate) mod environment;
    pub(crate) mod error;
    pub(crate) mod parameters;
    pub(crate) mod query;
}

// The modules in `unit` import these names from the root of the crate.
use unit::{environment, error, parameters, query};
