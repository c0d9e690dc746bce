//! Writes, reads and deletes many keys with batches and concurrent calls, so that large cases stay
//! feasible on a slow storage.

use std::time::Duration;

use futures_util::future::join_all;
use plugin_api::{Capabilities, Entry, Result, Storage, Write};
use tokio::time::sleep;

use crate::{
    case::{Verdict, abbreviated, fail},
    storage::{op, walk},
};

/// Maximum number of concurrent calls.
const CALLS_MAX: usize = 32;
/// Maximum number of writes in a batch.
const BATCH_WRITES_MAX: usize = 500;
/// Maximum number of writes in all running calls. A storage that queues them still meets each deadline.
pub(super) const RUNNING_WRITES_MAX: usize = 1_000;
/// Pauses before the repetitions of a batch that a service has throttled or aborted.
const RETRY_PAUSES: [Duration; 3] =
    [Duration::from_millis(100), Duration::from_secs(1), Duration::from_secs(5)];

/// Applies writes of different keys, roughly in their order.
pub(super) async fn apply_all(storage: &dyn Storage, writes: &[Write]) -> Result<()> {
    let caps = storage.capabilities();
    for running in writes.chunks(RUNNING_WRITES_MAX) {
        for batches in batches(&caps, running).chunks(CALLS_MAX) {
            let results = join_all(batches.iter().map(|batch| apply(storage, batch))).await;
            results.into_iter().collect::<Result<()>>()?;
        }
    }
    Ok(())
}

/// Splits writes into batches that the storage accepts.
fn batches<'w>(caps: &Capabilities, mut writes: &'w [Write]) -> Vec<&'w [Write]> {
    let mut batches = Vec::new();
    while !writes.is_empty() {
        let fitting = count_fitting(writes, caps.max_batch_bytes);
        let count = fitting.min(caps.max_batch_ops).clamp(1, BATCH_WRITES_MAX);
        let (batch, rest) = writes.split_at(count);
        batches.push(batch);
        writes = rest;
    }
    batches
}

/// Returns how many of the first writes have at most `bytes_max` bytes together.
pub(super) fn count_fitting(writes: &[Write], bytes_max: usize) -> usize {
    let mut sum = 0;
    for (count, write) in writes.iter().enumerate() {
        sum += write.bytes();
        if sum > bytes_max {
            return count;
        }
    }
    writes.len()
}

async fn apply(storage: &dyn Storage, batch: &[Write]) -> Result<()> {
    for pause in RETRY_PAUSES {
        match storage.apply(op(), &[], batch).await {
            Err(error) if error.retryable => sleep(pause).await,
            result => return result.map(drop),
        }
    }
    storage.apply(op(), &[], batch).await.map(drop)
}

/// Reads keys, and returns their entries in the same order.
pub(super) async fn get_all(storage: &dyn Storage, keys: &[String]) -> Result<Vec<Option<Entry>>> {
    let mut entries = Vec::new();
    for keys in keys.chunks(CALLS_MAX) {
        entries.extend(join_all(keys.iter().map(|key| storage.get(op(), key))).await);
    }
    entries.into_iter().collect()
}

/// Returns all keys that a walk below a prefix finds, in byte order. A snapshot finds its keys so.
pub(super) async fn keys_below(storage: &dyn Storage, prefix: &str) -> Verdict<Vec<String>> {
    let mut keys = Vec::new();
    let mut waiting = vec![prefix.to_owned()];

    while !waiting.is_empty() {
        let folders = waiting.split_off(waiting.len().saturating_sub(CALLS_MAX));
        let listings = join_all(folders.iter().map(|folder| walk(storage, folder, 0))).await;
        for (folder, names) in folders.iter().zip(listings) {
            for name in names? {
                let found = if name.ends_with('/') { &mut waiting } else { &mut keys };
                found.push(format!("{folder}{name}"));
            }
        }
    }

    keys.sort_unstable();
    Ok(keys)
}

/// Deletes keys from the last to the first, which is the cheap order for a sorted array.
pub(super) async fn delete_all(storage: &dyn Storage, keys: &[String]) -> Result<()> {
    let deletions: Vec<Write> = keys.iter().rev().cloned().map(Write::Delete).collect();
    apply_all(storage, &deletions).await
}

/// Deletes all keys below a prefix. Fails if a listing then still has names.
pub(super) async fn clean(storage: &dyn Storage, prefix: &str) -> Verdict {
    let mut keys = keys_below(storage, prefix).await?;
    delete_all(storage, &keys).await?;
    let left = walk(storage, prefix, 0).await?;
    if left.is_empty() {
        return Ok(());
    }

    // An incomplete listing has hidden keys, which would make all later cases fail too.
    loop {
        let hidden = keys_below(storage, prefix).await?;
        if hidden == keys {
            return fail(format!("{} are listed after all keys were deleted", abbreviated(&left)));
        }
        delete_all(storage, &hidden).await?;
        keys = hidden;
    }
}
