//! Integrated storage: the nodes of a cluster replicate the data with Raft. `README.md` describes
//! the settings.
//!
//! ```text
//! storage, lock, cluster      the interfaces that the server uses
//! start, maintenance          the start of a node and its regular work
//! heartbeat, promise, lease   the time for which the leader may answer alone
//! election, peers             the choice of a leader, with timeouts that follow the delays
//! recovery, take_over         continue without a majority; former_members notices a split brain
//! lost_entries, repair        return to the cluster with an older disk or a damaged log
//! announcement, probe         the address and role of a member, and tests of its connections
//! clones                      keeps a copy of a live member out of the cluster
//! node                        holds openraft and its parts
//! internals                   relies on how openraft works inside
//! network, link ─▶ service    requests between the members
//! log        state, machine   the log and the entries on disk
//! stopped                     reads the folder without starting the node
//! empty_files                 finds the data of another server beside unused Raft files
//! ```
//!
//! [`RaftProvider`] reads the settings and opens the storage of this node. Start with `node.rs`.
//! `Node::leadership` decides when the leader may answer.

mod announcement;
mod bad_disk;
mod clones;
mod cluster;
mod codec;
mod command;
mod disk;
mod election;
mod empty_files;
mod folder;
mod followers;
mod former_members;
#[cfg(fuzzing)]
pub mod fuzz;
mod heartbeat;
mod internals;
mod lease;
mod link;
mod lock;
mod lock_state;
mod log;
mod lost_entries;
mod machine;
mod maintenance;
mod members;
mod message;
mod network;
mod node;
mod peers;
mod probe;
mod promise;
mod provider;
mod recovery;
mod repair;
mod service;
mod settings;
mod snapshot;
mod space;
mod start;
mod state;
mod stopped;
mod storage;
mod system;
mod take_over;
#[cfg(test)]
mod tests;
mod types;

pub use crate::{provider::RaftProvider, settings::DECLARATION, stopped::open_stopped};

plugin_api::export! {
    provider = RaftProvider,
    manifest = {
        name: "raft",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "The nodes store the data themselves and replicate it.",
    },
    declaration = DECLARATION,
}
