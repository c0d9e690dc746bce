//! The node: its life cycle, which assembles the crates `activation`, `pipeline`, `backup` and
//! `supervision`.
//!
//! A [`Node`] is uninitialized, sealed, standby or active. This crate decides when that changes,
//! which includes stepping down. While the node is active, it passes requests to `pipeline`, and runs
//! the background work of `activation`, `backup` and `supervision`.
//!
//! `node` has the entry points. `lifecycle` initializes, unseals and activates the node. `standby`
//! answers reads on a standby, and `recovery` has the recovery mode. `links` connects to other
//! clusters, and `roles` changes the roles in replication. `trial` loads imported data without a node.
//! `endpoints` lists the routes below `sys/`, and declares those of replication and the take-over.

mod endpoints;
mod lifecycle;
mod links;
mod node;
mod recovery;
mod roles;
mod standby;
mod trial;

#[cfg(test)]
mod tests;

pub use activation::status;
pub use activation::{
    ClusterContact, JoinSettings, JoinTarget, NodeAddresses, NodeSettings, RenderMetrics,
    ShowPlugins, Waits,
    background::{
        interruption::is_interrupted,
        presence::{HEARTBEAT_KEY, HEARTBEAT_PERIOD},
    },
    status::{
        ActiveNode, Cluster, Health, HealthState, InitRequest, InitResult, InitStatus, JoinRequest,
        JoinResult, Leader, NodeSealStatus, SealBackend, UnsealRequest, WitnessState,
    },
};
pub use audit::{DeclaredDevice, DeviceOptions, DeviceRestrictions, FORM_MARKER};
pub use backup::{
    BackupSettings,
    bucket::{SnapshotBucket, SnapshotBuckets},
    checksums::match_keyring as snapshot_matches_keyring,
    copy::{HOLD_MARKER, TEST_COPY},
    schedule::{CloudSettings, SnapshotSchedule, StorageType},
    stage::RESTORE_MARKER,
    stopped::StoppedStorage,
    undo::{
        folders::{SafetyFile, SafetyFolders},
        not_saved,
        window::describe_undo_window,
    },
};
pub use cluster::{ClusterSecret, UnsealChannel};
pub use ha::{Lock, LockMatch, TestLocks};
pub use logical::IfUnsaved;
pub use mount::{LockoutDefaults, SystemTtls};
pub use pipeline::standby::Forward;
pub use plugin_api::Progress;
pub use replication::{
    Kind as ReplicationKind, Mode as ReplicationMode, Roles,
    link::{Profile, check_release},
};
pub use snapshot::{file_error, temporary_file};
pub use supervision::{
    cluster::{
        connections::UnsealedPeriod,
        connectivity::{
            LocalConnectivity,
            second_active::{IDENTITY_HEADER, IDENTITY_PATH},
        },
        join::JOIN_ANSWER,
        lock_cluster::{LOCK_CLUSTER_MARKER, bootstrap::KeyProgress},
        sharing::{
            caller::{INQUIRY_BYTES_MAX, INQUIRY_PATH, NetworkCaller, NoAnswer, NodeCaller},
            inquiry,
        },
    },
    proof::enrollment_key,
    runner,
    verify::{DamagedEntry, VerifyReport, verify},
};
pub use sys::{
    Fault, Finding, HaNode, LogControl, LogQuery, LogStream, MetricsFormat, PublicEndpoint,
    PublicHandler, Severity, SysSettings, TOKEN_REQUIRED, decode_key, one_line,
};

pub use crate::{
    endpoints::{check_path_in_namespace, has_flag},
    lifecycle::self_init::{FounderRule, InitScript, InitSession, SelfInitOutcome},
    links::{LinkPort, Replication},
    node::{
        Node, NodeComponents, StartError,
        admission::{RateOutcome, Unparsed},
        expected::ExpectedInput,
    },
    roles::relay::RelayConnection,
    standby::ActiveLink,
    trial::load_on_trial,
};
