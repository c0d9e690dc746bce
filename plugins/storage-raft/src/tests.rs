//! Tests of several nodes in one process.
//!
//! `network.rs` connects the nodes, and can separate them. `nodes.rs` starts and stops them.

mod conformance;
mod damage;
mod full_disk;
mod growth;
mod lease;
mod members;
mod network;
mod nodes;
mod recovery;
mod replication;
