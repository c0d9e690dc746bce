//! What a node finds out about itself and its cluster: health, readiness, connectivity and members.
//!
//! Start with [`facts::Facts`]. Each report is a function of the facts, and none knows the node.
//!
//! | module | content |
//! |---|---|
//! | `facts` | the configuration of the node, its state, and what its tasks have found out |
//! | `runner` | time limits for checks, and the merging of their findings |
//! | `probes` | trials of the plugins, audit devices and databases that the stored data needs |
//! | `readiness` | whether another node could replace the active one |
//! | `health`, `replication_metrics` | the conditions from which all reports of health derive |
//! | `verify` | finding damaged entries |
//! | `cluster`, `proof` | other nodes: joining, autopilot, connectivity |
//! | `endpoints` | the routes below `sys/` for all of these |

pub mod cluster;
pub mod endpoints;
pub mod facts;
pub mod health;
pub mod probes;
pub mod proof;
pub mod readiness;
pub mod replication_metrics;
pub mod runner;
pub mod verify;
