//! The work of a node with other nodes. The crate `::cluster` provides the connections.
//!
//! `leader` stores the addresses of the active node for the standbys. `connections` identifies
//! this node to the others. `connectivity` tests all
//! nodes, including those that `known_nodes` remembers.
//!
//! The other modules serve a clustered storage such as Raft. A new node uses `join`, the active node
//! answers in `admission`, and `autopilot` gives the new member a vote. `monitor` logs changes of the
//! members. `witness` has the rules for a voter without a seal, and `lock_cluster` those for a
//! clustered storage that serves only as the HA lock.
//!
//! `enrolled` serves the nodes that join with a peer credential instead of the seal.

pub(crate) mod admission;
pub(crate) mod autopilot;
pub(crate) mod connections;
pub(crate) mod connectivity;
pub(crate) mod enrolled;
pub(crate) mod join;
pub(crate) mod known_nodes;
pub(crate) mod leader;
pub(crate) mod lock_cluster;
pub(crate) mod metrics;
pub(crate) mod monitor;
pub(crate) mod witness;
