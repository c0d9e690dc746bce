//! Tests of replication between clusters of server processes.
//!
//! `site.rs` starts a cluster, and `link.rs` connects two of them and disturbs their link. The other
//! files test one topic each. `docs/internals/testing.md` explains the method.

mod administration;
mod commands;
mod crashes;
mod divergence;
mod drill;
mod failback;
mod failovers;
mod ledger;
pub(crate) mod link;
mod moving;
mod network;
mod performance;
mod readiness;
mod restores;
pub(crate) mod shell;
pub(crate) mod site;
mod storages;
mod tokens;
mod transfer;
mod undo;
