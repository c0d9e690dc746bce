//! Background work of an active node: lease expiry, intents, maintenance of mounts, key rotation.
//!
//! `workers` repeats a step until the activation ends. The steps are in `leases`, `intents`,
//! `periodic` and `keyring`. `work` runs one piece of work in a transaction. `scheduler` runs leases
//! and intents concurrently, with a limit for each mount. `awaited` runs an intent for a request.
//! `presence` shows other processes that a shared storage is in use. `namespaces` runs the workers of
//! each namespace, and `deletion` deletes one. `stream` deletes old records of the commit log.
//! `usage` counts tokens and secrets for the metrics. `interruption` keeps cancelled work out of the log.
//! `intent_owner` finds the mount of an intent, and decides which cluster carries it out.

mod awaited;
mod deletion;
mod dr_wait;
mod intent_owner;
mod intents;
pub mod interruption;
mod keyring;
mod last_rollback;
mod leases;
mod namespaces;
mod periodic;
pub mod presence;
mod rotation;
mod scheduler;
mod stream;
pub(crate) mod usage;
mod work;
pub(crate) mod workers;

// Running workers.
pub use self::workers::{StepResult, Workers, catch_panic, spawn, start, with};

// The steps that the workers of an activation repeat.
pub use self::{
    intents::carry_out_intents,
    keyring::maintain_keyring,
    namespaces::{load_namespaces, run_namespace_workers},
    periodic::maintain_mounts,
    stream::{trim_commit_log, watch_stream},
    usage::watch_usage,
};

// Background work that concerns a request.
pub use self::{awaited::Awaited, dr_wait::warn_of_dr_wait, rotation::Rotation};

// Parts of the steps, which the tests of `node` run without a worker.
pub use self::{
    keyring::update_keyring,
    leases::{expire_leases, find_leases, read_leases},
    periodic::maintain_mounts_once,
    scheduler::RUNNING_PER_QUEUE_MAX,
    work::{Work, is_mount_data_needed},
};
