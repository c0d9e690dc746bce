//! The backend of `sys/`, with the endpoints that administer the services of an active node: mounts,
//! policies, leases, audit devices, response wrapping, key rotation, plugins and metrics.
//!
//! [`Services`] contains these services. It is an [`sdk::Engine`], as every secrets engine is, and
//! [`backend`] mounts it. The endpoints of this crate reach the node only through the trait [`Control`].
//! The crates `backup`, `supervision` and `node` add their own endpoints through [`Endpoints`].
//!
//! Start with `sys.rs`. Most other files define the routes, parameters and handlers of one family
//! of endpoints; `seal.rs` is a short one.
//!
//! Routes declare more than their handlers; the route builder in `sdk` has the details. Several
//! declarations concern *twins*, which are paths that reach the same object. A `deny` for a path
//! also holds for its twins. `reaches` names paths whose `deny` holds for the endpoint, and
//! `distinct` declares that each pattern of an endpoint has an object of its own.
//!
//! `acting_on` limits the twins of a pattern to those with the same object. With `strict_twins`, a
//! `deny` for a twin with the same handler holds even against an explicit rule for the requested
//! path. With `closing_alone`, a `deny` for all paths of a pattern does not hold for their twins.

mod attempts;
mod audit_devices;
mod capabilities;
mod conditions;
mod connectivity;
mod control;
mod cors;
mod endpoints;
mod errors;
pub mod events;
mod explain;
mod finding;
mod help;
mod hold;
mod host_info;
pub mod import;
mod internal;
mod introspection;
mod key_text;
mod kv;
mod leases;
mod locked_users;
mod log;
mod metrics;
mod mfa;
mod mount_info;
mod mount_params;
mod mounts;
mod namespaces;
mod openapi;
mod password_policies;
mod path_filters;
mod permissions;
mod plugin_catalog;
mod plugin_mounts;
mod plugins;
mod policies;
mod policy_gaps;
mod public;
mod quotas;
mod raw;
mod readiness;
pub mod recover;
mod recovery_mode;
mod rekey;
mod remount;
mod replication;
mod root_token;
mod rotate;
mod seal;
mod seals;
mod services;
mod survivors;
mod sys;
mod token_cipher;
mod tools;
mod ui_headers;
mod unwrapped;
mod user_names;
mod values;
mod versions;
mod wrapping;

pub use crate::{
    attempts::TOKEN_REQUIRED,
    conditions::Fault,
    connectivity::{Connectivity, NodeConnection, NodeRole},
    control::{Control, HaNode, MetricsFormat, Part, SealAccess},
    cors::Cors,
    endpoints::Endpoints,
    errors::seal_error,
    finding::{Finding, Severity, one_line},
    help::help,
    hold::undo_window_reason,
    key_text::decode_key,
    log::{LogControl, LogQuery, LogStream},
    namespaces::{
        lock::UNLOCK_PATH,
        not_found as namespace_not_found,
        progress::DeletionProgress,
        record::{NAMESPACE_DELETIONS, NAMESPACE_IDS, NAMESPACE_RECORDS, NamespaceRecord},
    },
    path_filters::filter::{PathFilter, PathFilters, SHARED_FILTERS, is_built_in},
    public::{PublicEndpoint, PublicHandler, is_public_path},
    readiness::{Difference, Readiness, ReadinessState},
    recover::{Overwrite, RecoveryHost, Replaced, resume_recovery},
    recovery_mode::{RecoveryToken, ReplayGuard, recovery_backend},
    replication::{
        status::{
            ComparisonStatus, CopyStatus, Following, RemoteCluster, ReplicationDetails,
            ReplicationLag, ReplicationProblem, ReplicationStatus, SecondaryStatus,
        },
        surface::check_dr_secondary,
    },
    rotate::transaction,
    seal::NodeStatus,
    seals::REKEYS,
    services::Services,
    survivors::REVOKED_ONLY_HERE,
    sys::{SysSettings, backend},
    ui_headers::UiHeaders,
    values::Time,
    versions::InstalledVersion,
};
