//! The work of a node with other nodes. The crate `::cluster` provides the connections.
//!
//! `leader` stores the addresses of the active node for the standbys. `connections` identifies
//! this node to the others. `connectivity` tests all
//! nodes, including those that `known_nodes` remembers. `sharing` finds out whether the nodes of a
//! shared storage have the same storage and the same HA lock.
//!
//! The other modules serve a clustered storage such as Raft. A new node uses `join`, the active node
//! answers in `admission`, and `autopilot` gives the new member a vote. `monitor` logs changes of the
//! members. `witness` has the rules for a voter without a seal, and `lock_cluster` those for a
//! clustered storage that serves only as the HA lock.
//!
//! `enrolled` serves the nodes that join with a join token instead of the seal. With `peer_unseal`,
//! the active node unseals restarted members.

pub mod admission;
pub mod autopilot;
pub mod connections;
pub mod connectivity;
pub mod enrolled;
pub mod join;
pub mod known_nodes;
pub mod leader;
pub mod lock_cluster;
pub mod lock_outage;
pub mod members;
pub mod metrics;
pub mod monitor;
pub mod peer_unseal;
pub mod sharing;
pub mod witness;
