//! Layers between the barrier and a storage provider. Each layer implements the storage contract
//! and wraps another storage.
//!
//! - [`stack`] builds the whole chain of layers. Start reading there.
//! - [`Cache`], [`Limits`], [`GroupCommit`] and [`Retry`]: one layer each around any storage.
//! - [`ProviderLimits`] compares the limits of a provider with the server's needs, and
//!   [`choose_batches`] hides batches that are too small.
//! - [`WriteGate`] lets a cluster use a storage without batches or checks, and [`lock_on`] builds
//!   an HA lock on a storage.
//! - [`Group`] merges batches, for [`GroupCommit`] and for the sequencer of the barrier.
//! - [`EntryScan`] and [`KeyScan`] read all entries of a cluster, and skip [`Foreign`] ones. They
//!   fail if a listing provably omits entries.
//! - [`Inmem`] is a storage in memory for development and tests, and [`InmemLock`] is its HA lock.
//!
//! All values are ciphertext. Metrics of storage calls are recorded in `plugin-host`.

mod cache;
mod group_commit;
mod inmem;
mod inmem_lock;
mod large_values;
mod limits;
mod long_listing;
mod minimums;
mod ownership;
mod retry;
mod scan;
mod single_writes;
mod stack;
mod storage_lock;
mod tenants;
mod write_gate;

pub use crate::{
    cache::{Cache, CacheOptions, PinGuard},
    group_commit::{Group, GroupCommit, GroupMember},
    inmem::{Inmem, InmemProvider},
    inmem_lock::InmemLock,
    large_values::LargeValues,
    limits::{Limits, PARALLEL_MAX},
    long_listing::list_patiently,
    minimums::{
        BATCH_BYTES_MIN, BATCH_OPS_MIN, KEY_BYTES_MIN, ProviderLimits, VALUE_BYTES_MIN,
        has_small_batches,
    },
    ownership::{
        Foreign, HEARTBEAT_KEY, LOCK_ENTRIES, OWN_PREFIXES, SINGLE_WRITES_KEY, folders_of,
        has_own_prefix, is_lock_entry,
    },
    retry::Retry,
    scan::{EntryScan, KeyScan, omissions::is_omission, probe::is_cluster},
    single_writes::{choose_batches, used_by_new_cluster},
    stack::{Stack, StackOptions, stack},
    storage_lock::{can_swap, lock_on},
    tenants::order_fairly,
    write_gate::{TAKEOVER_WAIT, WriteGate, is_gate_taken, needs_write_gate, test_gate_timing},
};

pub use plugin_api::key::RESERVE_KEY;

/// Reports whether a batch may use the space that a full storage keeps in reserve. A batch asks for
/// that space by deleting [`RESERVE_KEY`].
pub fn uses_reserve(writes: &[plugin_api::Write]) -> bool {
    writes.iter().any(|write| write.key() == RESERVE_KEY)
}
