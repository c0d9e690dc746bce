//! Exhaustive model of the rules that make failover safe.
//!
//! Two nodes share a lock that expires and a store with one value. The model follows every order in
//! which their steps can happen, within small bounds. Any request that writes to the lock or to the
//! store may be delayed for ever, and any answer may be lost. Two results are wrong:
//!
//! - A client reads an older value than the one that any client has seen before.
//! - A commit is based on an older value than the one that it replaces. The model checks only the
//!   claim in a commit, not the entries that the request has read, so the claim alone must suffice.
//!
//! Start with `rules.rs`: its tests drop one rule at a time and expect a wrong result. `world.rs`
//! is the state, and `world/steps.rs` has the rules. The nodes are called A and B, and A1 is the
//! first claim of A. Print the counterexamples with
//!
//! ```text
//! cargo test -p ha --test model -- --nocapture --test-threads=1
//! ```
//!
//! `STRONGROOM_MODEL=large` explores larger bounds, which takes minutes and several GiB of memory.
//!
//! A node of release 0.3.0 stops at its deadline, and never changes its time to live. Each node of
//! the model may behave like that, so the model covers mixed clusters.
//!
//! `rollback.rs` adds a storage that returns to an earlier state. `promises.rs` shows that the lease
//! of a Raft leader is a lock as this model assumes it.

#[cfg(test)]
mod promises;
#[cfg(test)]
mod rollback;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod world;
