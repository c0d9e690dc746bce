//! Runs the conformance suites on the providers and layers of this crate.

mod conformance;
mod lock;
