//! The node: its life cycle, its status and the request pipeline.
//!
//! A [`Node`] is uninitialized, sealed, standby or active. While it is active, it authorizes each
//! request, writes the audit entries, calls the backend of the mount and commits one transaction.
//! Background workers revoke expired leases, carry out intents and rotate the encryption key.
//!
//! Start with `node` and `facts`, then read `request`. A module imports only from its own row of this
//! table, and from the rows above. The test `tidy::node` checks this, and lists the exceptions.
//!
//! | module | content |
//! |---|---|
//! | `builtin`, `errors`, `metrics`, `proof`, `settings`, `status`, `storage_calls` | shared types and constants |
//! | `active`, `data_format` | the state that an active node has loaded, and the format of its commits |
//! | `performance`, `transfers` | replication: senders and receivers, applying changes, path filters |
//! | `background` | lease expiry, intents and maintenance |
//! | `request` | the request pipeline |
//! | `snapshots` | archives of all data, automatic snapshots |
//! | `facts` | the configuration of the node, its state, and what its tasks have found out |
//! | `replication_metrics` | metrics and conditions of replication |
//! | `probes` | trials of the plugins, audit devices and databases that the stored data needs |
//! | `readiness` | whether another node could replace the active one |
//! | `health` | the conditions from which all reports of health derive |
//! | `verify` | finding damaged entries |
//! | `cluster` | other nodes: joining, autopilot, connectivity |
//! | `node`, `lifecycle`, `standby`, `recovery`, `links`, `roles` | the [`Node`] |
//! | `trial` | loading imported data without a node |
//!
//! `node` has the entry points. `lifecycle` initializes, unseals and activates the node. `standby`
//! answers reads on a standby, and `recovery` has the recovery mode. `links` connects to other
//! clusters, and `roles` changes the roles in replication.
//!
//! The modules above them do not know the [`Node`]. A new report is a function of the `Facts`. New
//! state with rules of its own is a part with its own methods, such as `Joining` or `Archives`.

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
mod facts;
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
mod transfers;
mod trial;
mod verify;

#[cfg(test)]
mod tests;

pub use audit::{DeclaredDevice, DeviceOptions, DeviceRestrictions, FORM_MARKER};
pub use ha::Lock;
pub use mount::{LockoutDefaults, SystemTtls};
pub use plugin_api::Progress;
pub use replication::{Kind as ReplicationKind, Mode as ReplicationMode, Roles, link::Profile};
pub use snapshot::{file_error, temporary_file};
pub use sys::{
    CloudSettings, Condition, DamagedEntry, Fault, HaNode, LogControl, LogQuery, LogStream,
    MetricsFormat, PublicEndpoint, PublicHandler, Severity, SnapshotSchedule, StorageType,
    SysSettings, TOKEN_REQUIRED, VerifyReport, check_path_in_namespace, decode_key, has_flag,
};

pub use crate::{
    background::presence::{HEARTBEAT_KEY, HEARTBEAT_PERIOD},
    cluster::lock_cluster::LOCK_CLUSTER_MARKER,
    cluster::{connections::UnsealedPeriod, connectivity::LocalConnectivity, join::JOIN_ANSWER},
    lifecycle::self_init::{FounderRule, InitScript, InitSession, SelfInitOutcome},
    links::{LinkPort, Replication},
    node::{
        Node, NodeComponents, StartError,
        admission::{RateOutcome, Unparsed},
        expected::ExpectedInput,
    },
    proof::enrollment_key,
    request::standby::Forward,
    roles::relay::RelayConnection,
    settings::{
        ClusterContact, JoinSettings, JoinTarget, NodeAddresses, NodeSettings, RenderMetrics,
        ShowPlugins,
    },
    snapshots::{
        BackupSettings,
        bucket::{SnapshotBucket, SnapshotBuckets},
        checksums::match_keyring as snapshot_matches_keyring,
        copy::{HOLD_MARKER, TEST_COPY},
        stage::RESTORE_MARKER,
        stopped::StoppedStorage,
        undo::folders::{SafetyFile, SafetyFolders},
    },
    standby::ActiveLink,
    status::{
        ActiveNode, Cluster, Health, HealthState, InitRequest, InitResult, InitStatus, JoinRequest,
        JoinResult, Leader, NodeSealStatus, SealBackend, UnsealRequest, WitnessState,
    },
    trial::load_on_trial,
    verify::verify,
};
