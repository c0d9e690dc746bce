//! Tests of the SDK with small engines.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "helper functions of tests may fail the test"
)]

mod banners;
mod example;
mod help;
mod http;
mod leases;
mod logins;
mod parameters;
mod passwords;
mod slow;
mod writes;

/// Private modules of the library, with their unit tests.
#[allow(dead_code, unreachable_pub, reason = "the rest of the library is absent")]
#[path = "../../src"]
mod unit {
    mod destinations;
    mod locked;
    mod slow;
}
