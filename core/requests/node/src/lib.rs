//! The node: its life cycle, its status and the request pipeline.
//!
//! A [`Node`] is uninitialized, sealed, standby or active. While it is active, it authorizes each
//! request, writes the audit entries, calls the backend of the mount and commits one transaction.
//! Background workers revoke expired leases, carry out intents and rotate the encryption key.
//!
//! Start with `node` and its `state`, then read `request`. A module imports only from the modules
//! above it in this table:
//!
//! | module | content |
//! |---|---|
//! | `builtin`, `errors`, `settings` and other single files | shared types and constants |
//! | `active` | the state that an active node has loaded |
//! | `background` | lease expiry, intents and maintenance |
//! | `performance` | performance replication: applying changes, path filters |
//! | `request` | the request pipeline |
//! | `node` | the [`Node`], its states and its status |
//! | `cluster` | other nodes: joining, autopilot |
//! | `probes` | trials of the plugins, audit devices and databases that the stored data needs |
//! | `data_format` | the features that older releases would misread; each commit of `active` calls it |
//! | `health` | the conditions from which all reports of health derive |
//! | `readiness` | whether another node could replace the active one |
//! | `links` | the connections to other clusters |
//! | `roles` | the roles in replication: their changes, their transfers, their status |
//! | `snapshots` | archives of all data, automatic snapshots |
//! | `trial` | loading imported data without a node |
//! | `verify`, `recovery` | finding damaged entries, and recovery mode |
//! | `standby` | the reads of a standby: its state, and its calls of the active node |
//! | `lifecycle` | initialization, unsealing, leadership and activation |
//!
//! `background` and `request` do not know the [`Node`]. Snapshots (`Archives`), joining (`Joining`)
//! and links ([`Replication`]) have their own state. `cluster` and `lifecycle` add methods to the
//! [`Node`], which `node`, `cluster` and `lifecycle` may all call.

mod builtin;
mod errors;
mod metrics;
mod proof;
mod settings;
pub mod status;
mod storage_calls;

mod active;
mod background;
mod cluster;
mod data_format;
mod health;
mod lifecycle;
mod links;
mod node;
mod performance;
mod probes;
mod readiness;
mod recovery;
mod replication_metrics;
mod request;
mod roles;
mod snapshots;
mod standby;
mod trial;
mod verify;

#[cfg(test)]
mod tests;

pub use audit::{DeclaredDevice, DeviceOptions, DeviceRestrictions};
pub use ha::Lock;
pub use mount::{LockoutDefaults, SystemTtls};
pub use plugin_api::Progress;
pub use replication::{Kind as ReplicationKind, Mode as ReplicationMode, Roles, link::Profile};
pub use snapshot::temporary_file;
pub use sys::{
    CloudSettings, Condition, DamagedEntry, Fault, HaNode, LogControl, LogQuery, LogStream,
    MetricsFormat, PublicEndpoint, PublicHandler, Severity, SnapshotSchedule, StorageType,
    SysSettings, TOKEN_REQUIRED, VerifyReport, check_path_in_namespace, decode_key, has_flag,
};

pub use crate::{
    background::presence::{HEARTBEAT_KEY, HEARTBEAT_PERIOD},
    cluster::{connections::UnsealedPeriod, connectivity::LocalConnectivity},
    lifecycle::self_init::{FounderRule, InitScript, InitSession, SelfInitOutcome},
    links::{LinkPort, Replication},
    node::{
        Node, NodeComponents, StartError,
        admission::{RateOutcome, Unparsed},
        expected::ExpectedInput,
    },
    proof::enrollment_key,
    request::rotation::RotationGuard,
    request::standby::Forward,
    roles::relay::RelayConnection,
    settings::{
        ClusterContact, JoinSettings, JoinTarget, NodeAddresses, NodeSettings, RenderMetrics,
        ShowPlugins,
    },
    snapshots::{
        bucket::{SnapshotBucket, SnapshotBuckets},
        checksums::match_keyring as snapshot_matches_keyring,
        copy::{HOLD_MARKER, TEST_COPY},
        stage::RESTORE_MARKER,
    },
    standby::ActiveLink,
    status::{
        ActiveNode, Cluster, Health, HealthState, InitRequest, InitResult, InitStatus, JoinRequest,
        JoinResult, Leader, NodeSealStatus, SealBackend, UnsealRequest, WitnessState,
    },
    trial::load_on_trial,
    verify::verify,
};
