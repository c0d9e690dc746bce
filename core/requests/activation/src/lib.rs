//! An activation: the state that an active node has loaded, and the work that it does on its own.
//!
//! An activation is one period in which a node is active. Start with [`Active`], which requests and
//! background workers share. This crate knows nothing of the request pipeline, of snapshots or of
//! other nodes. The crates above it keep their state in [`Active::attached`].
//!
//! This file and `background.rs` list what those crates may use.
//!
//! | public module | content |
//! |---|---|
//! | [`background`] | the workers: lease expiry, intents and maintenance |
//! | [`hold`] | the reasons why an activation must not change other systems |
//! | [`read_state`] | the read-only state of a standby |
//! | [`performance`] | performance replication: applying changes, path filters, calls to the primary |
//! | [`cluster_record`], [`known_nodes`] | stored records of the cluster |
//! | [`errors`], [`metrics`], [`status`], [`storage_calls`] | shared errors, types and constants |
//!
//! Of the private modules, `active` has the loaded state, `data_format` the format of its commits,
//! `transfers` the senders and receivers of replication, and `migration` the data of older releases.

mod active;
pub mod background;
mod builtin;
mod data_format;
pub mod errors;
pub mod metrics;
mod migration;
pub mod performance;
mod settings;
pub mod status;
pub mod storage_calls;
mod transfers;
mod waits;

// The loaded state, and the types of its public fields.
pub use crate::{
    active::{
        Active,
        gate::{Gate, Invalidation},
        health::ActiveHealth,
        hold,
        performance::{Mark, Performance},
        read_state,
    },
    data_format::DataFormat,
    transfers::Transfers,
};

// Namespaces and their mounts.
pub use crate::active::{
    mounts::limits,
    namespaces::{NamespaceState, Namespaces, SharedServices, WriteOrigin},
    served_view,
};

// The commit of a request.
pub use crate::active::{
    contention::Turn,
    intent_queue::{OpenIntent, written_intents},
};

// The claim, and the other stored records of the cluster.
pub use crate::active::{
    ACTIVATION, LEADER, claim, cluster_record, keep_claim_readable, known_nodes,
};

// Data formats, and older releases.
pub use crate::{
    data_format::{
        EngineFeature, EngineFeatures,
        search::{record_imported, search_namespaces},
    },
    migration::fence::is_fence,
};

// Replication.
pub use crate::transfers::{log_of, new_receiver, read_only};

// What a server gives its node.
pub use crate::{
    builtin::{detached_catalog, is_in_every_build},
    settings::{
        ClusterContact, DescribePlugins, JoinSettings, JoinTarget, NodeAddresses, NodeSettings,
        RenderMetrics, ShowPlugins,
    },
    waits::Waits,
};
