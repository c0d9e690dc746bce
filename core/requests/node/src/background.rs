//! Background work of an active node: lease expiry, intents, maintenance of mounts, key rotation.
//!
//! `workers` repeats a step until the activation ends. The steps are in `leases`, `intents`,
//! `periodic` and `keyring`. `work` runs one piece of work in a transaction. `scheduler` runs leases
//! and intents concurrently, with a limit for each mount. `awaited` runs an intent for a request.
//! `presence` shows other processes that a shared storage is in use. `namespaces` runs the workers of
//! each namespace, and `deletion` deletes one. `stream` deletes old records of the commit log.
//! `usage` counts tokens and secrets for the metrics.

pub(crate) mod awaited;
mod deletion;
pub(crate) mod dr_wait;
pub(crate) mod intents;
pub(crate) mod keyring;
mod last_rollback;
pub(crate) mod leases;
pub(crate) mod namespaces;
pub(crate) mod periodic;
pub(crate) mod presence;
pub(crate) mod rotation;
pub(crate) mod scheduler;
pub(crate) mod stream;
pub(crate) mod usage;
pub(crate) mod work;
pub(crate) mod workers;
