//! Assembles a server from its configuration and runs it until a signal stops it.
//!
//! [`run`] does everything: it loads the configuration, opens the providers, starts the node and
//! its HTTP listeners, and waits. [`ServerOptions`] holds the options of the start, including
//! [`DevOptions`] for a development server. SIGHUP reloads certificates, audit devices, plugins,
//! seals and the log level; SIGUSR1 and SIGUSR2 log diagnostics; SIGTERM and SIGINT stop the server.
//! [`run_dev_cluster`] starts several servers as a development cluster.
//! This crate prints nothing: a failed start is an [`Error`], and everything else goes to the log.
//!
//! Start reading in `lifecycle`. `setup` opens storage and seal, `dev` prepares a development
//! server, and `join` reaches the cluster that a new node joins. `providers` lists the providers
//! that are linked into the binary.
//! The crate `offline` uses the public modules to open the same providers without a server.

mod allocator;
mod available;
mod bundled_accounts;
mod cloud_keys;
mod compared;
mod conditions;
#[cfg(feature = "consul")]
mod consul_service;
pub mod criteria;
mod dev;
mod diagnostics;
pub mod error;
pub mod join;
pub mod key_vault;
pub mod lifecycle;
mod link_port;
pub mod listeners;
mod lockout;
pub mod logging;
mod options;
pub mod peer;
mod peer_unseal;
pub mod plugins;
mod pod_labels;
pub mod process;
pub mod providers;
mod registration;
mod registry;
pub mod reload;
mod safety_folders;
pub mod seals;
mod self_init;
pub mod setup;
mod signals;
mod snapshot_buckets;
pub mod startup;
mod storage_accounts;
mod storage_health;
mod storage_limits;
mod systemd;
mod telemetry;
mod web_ui;

pub use external::{DeclaredPlugin, LAUNCHER, confinement_gaps, launch};
pub use node::VerifyReport;
pub use plugin_api::{Placement, Properties, Setting, SettingType};
pub use plugin_host::{Catalog, ProviderKind, hcl_string};
pub use safety_folders::safety_folders;

pub use crate::{
    available::{
        KEY_VAULT_CERTIFICATE_SETTINGS, PluginCopy, ProviderInfo, available_providers,
        tang_thumbprints,
    },
    cloud_keys::key_grant_settings,
    dev::{
        DevServer,
        cluster::{
            DevCluster, DevClusterEvent, DevClusterOptions, DevNode, DevNodeState, run_dev_cluster,
        },
    },
    error::{Error, Result},
    lifecycle::run,
    options::{DevKv, DevOptions, DevTls, ServerOptions},
    providers::Providers,
};
