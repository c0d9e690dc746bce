//! Reads concurrently what each activation needs, because its parts load one after the other.

use std::pin::pin;

use activation::storage_calls::op;
use futures_util::{StreamExt, TryStreamExt, stream};
use plugin_api::Storage;
use storage::Cache;

/// Number of concurrent reads. Each may need its own connection to the storage backend.
const READS_MAX: usize = 8;

/// Keys and folders in the order of their use. If this list lacks a name, the activation only needs
/// another round trip. List only entries that nobody but the holder of the claim writes, and so not
/// the claim itself.
const NAMES: &[&str] = &[
    "core/keyring",
    "core/replication/dr/role",
    "core/replication/performance/role",
    "core/history",
    "core/log/history",
    "core/cluster/local/info",
    "core/version-history-2",
    "core/version-history",
    "core/audit-declared",
    "core/audited-headers",
    "sys/quotas/rate-limit/",
    "sys/quotas/lease-count/",
    "sys/quotas/config",
    "sys/quotas/generation",
    "sys/token/batch-keys",
    "sys/token/former-keys",
    "sys/token/batch-key-times",
    "sys/policy/default",
    "sys/policy/response-wrapping",
    "sys/token/salt",
    "sys/revoke/",
    "sys/token/imported",
    "core/wrapping/jwtkey",
    "core/mount-generation",
    "core/mounts/",
    "core/auth/",
    "core/hold",
    backup::undo::window::UNDO_WINDOW_MARKER,
    backup::undo::window::UNDO_WINDOW_END,
    "core/replication/private/dr/promotions",
    "core/replication/private/performance/promotions",
    "core/replication/local/filtered/",
    "core/replication/performance/departures/",
    "core/replication/local/dr/handover",
    "core/cluster/local/secret",
];

/// Runs `load`, and meanwhile fills the cache for it. The caller has just replaced the claim.
pub(super) async fn during<T>(cache: Option<&Cache>, load: impl Future<Output = T>) -> T {
    let Some(cache) = cache else { return load.await };
    let _pins = cache.pin(NAMES);

    let reads: Vec<_> = NAMES.iter().map(|name| read(cache, name)).collect();
    let reads = stream::iter(reads).buffer_unordered(READS_MAX).try_collect::<()>();

    let mut load = pin!(load);
    tokio::select! {
        biased;
        // This cancels the remaining reads, so none of them fills the cache later.
        loaded = &mut load => loaded,
        // `load` repeats a read that has failed, and reports the error.
        _ = reads => load.await,
    }
}

async fn read(cache: &Cache, name: &str) -> plugin_api::Result<()> {
    if name.ends_with('/') {
        cache.list(op(), name, "", 0).await.map(drop)
    } else {
        cache.get(op(), name).await.map(drop)
    }
}
