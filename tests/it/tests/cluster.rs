//! Tests of clusters: several server processes on a real etcd or PostgreSQL server, or with the
//! storage `raft` on the nodes themselves.
//!
//! `nodes.rs` starts a cluster, and `raft.rs` one that stores the data itself. `faults.rs` disturbs
//! a cluster while the clients in `workload.rs` use it and check what they have seen.
//! The other files test one guarantee each. `docs/internals/testing.md` explains the method.
//!
//! The environment variable `STRONGROOM_CLUSTER_SECONDS` sets how long some tests cause faults.

mod absence;
mod acknowledged;
mod address_templates;
mod bucket_link;
mod buckets;
pub(crate) mod clock;
mod clones;
pub(crate) mod combinations;
mod connection;
mod copies;
mod discovery;
mod faults;
mod forming;
mod idle_bucket;
mod linearizability;
pub(crate) mod load_balancer;
mod loaded_partitions;
mod lock_change;
mod lock_ttl;
mod lost_majority;
mod maintenance;
mod members;
mod membership;
mod minority;
pub(crate) mod nodes;
mod old_release;
mod outage;
mod partition;
pub(crate) mod paused_request;
mod peer_unseal;
mod plugins;
pub(crate) mod raft;
mod raft_lock;
pub(crate) mod raft_plugin;
mod reachability;
mod record_locks;
mod restored_etcd;
mod revocations;
mod rolling;
mod rolling_upgrade;
mod shipped_plugins;
mod slow;
mod slow_network;
mod stalled_gate;
mod standby_reads;
mod start;
mod stopped_upgrade;
pub(crate) mod store;
mod takeover;
mod two_nodes;
pub(crate) mod witness;
pub(crate) mod workload;

pub(crate) use testkit::delay;
