//! The server's configuration: parses and validates HCL or JSON files.
//!
//! [`Config::load`] reads files and folders, applies environment variables and returns a
//! [`Config`] with typed values and all defaults. The keys are those of Vault and OpenBao. An
//! invalid value, an unknown key or a repeated key is an error with file and line. One error names
//! all such problems. A known key without effect on this server is a warning. The letter case of
//! keys does not matter.
//!
//! The stanzas of providers (`storage`, `ha_storage`, `seal`) become a [`Stanza`] of plain strings,
//! which only the provider interprets.
//!
//! Start reading at [`Config`]. Each key is either read into a field or listed in a
//! `WITHOUT_EFFECT` constant.

mod address;
mod audit;
mod backends;
mod config;
mod env;
mod error;
mod ha_lock;
mod import;
mod initialize;
mod limits;
mod listener;
mod load;
mod lockout;
mod log;
mod log_file;
mod migration;
mod peer_unseal;
mod permissions;
mod placeholder;
mod plugin;
mod problems;
mod program;
mod raft;
mod registration;
mod repeated;
mod seal;
mod section;
mod stanza;
mod storage;
mod telemetry;
mod witness;

pub use hcl::network;

pub use crate::{
    address::Address,
    audit::{AuditStanza, audit_options},
    backends::{Backends, OnlyRaft},
    config::{Config, LoadedConfig},
    env::ExpandAddress,
    error::{Error, Location, Result},
    ha_lock::{HA_LOCK_TTL, HA_LOCK_TTL_MAX},
    import::SourceConfig,
    initialize::{EvalType, Expression, FirstNode, InitRequestBlock, InitStanza, ValueSource},
    limits::{FILES_MAX, SEALS_MAX},
    listener::*,
    lockout::{LockoutStanza, UserLockout},
    log::{LogFormat, LogLevel, LogSettings},
    log_file::LogFileSettings,
    migration::MigrationConfig,
    plugin::{PluginGrant, PluginStanza},
    problems::Rejection,
    program::{ProgramRights, ProgramStanza},
    raft::{JoinAddress, Pem, RaftJoin, RetryJoin, SearchText},
    registration::PodRegistration,
    seal::{HealthChecks, SealStanza, complete_key_grant},
    stanza::Stanza,
};
