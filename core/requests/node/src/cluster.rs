//! The work of a node with other nodes. The crate `::cluster` provides the connections.
//!
//! `leader` stores the addresses of the active node for the standbys. `connections` identifies
//! this node to the others. `connectivity` tests all
//! nodes, including those that `known_nodes` remembers.
//!
//! The other modules serve a clustered storage such as Raft. A new node uses `join`, the active node
//! answers in `admission`, and `autopilot` gives the new member a vote. `monitor` logs changes of the
//! members. `take_over` lets the survivor of two nodes continue alone. `witness` has the rules for a
//! voter without a seal.
//!
//! `enrolled` serves the nodes that join with a peer credential instead of the seal.

mod admission;
pub(crate) mod autopilot;
pub(crate) mod connections;
pub(crate) mod connectivity;
mod enrolled;
pub(crate) mod join;
pub(crate) mod known_nodes;
pub(crate) mod leader;
pub(crate) mod metrics;
mod monitor;
mod storage_cluster;
mod take_over;
pub(crate) mod witness;
