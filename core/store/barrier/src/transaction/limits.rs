//! Limits of the work that fits into one transaction.

use bytes::Bytes;

use super::Transaction;
use crate::{Claim, Stream, entry::OVERHEAD};

/// Lowest result of `writes_max`. With fewer writes, work that spans several transactions makes no
/// progress. For example, the revocation of one token needs five.
const WRITES_MIN: usize = 6;
/// Bytes of a commit that remain beside its largest value, for the storage keys and small records.
const SMALL_WRITES_BYTES: usize = 8 << 10;

impl Transaction {
    /// Returns the number of writes that a large piece of work may use in this transaction. A quarter
    /// of the storage's limit remains for the claim and the other records of the request.
    pub fn writes_max(&self) -> usize {
        let most = self.barrier.inner.store.limits.max_batch_ops / 4 * 3;
        most.checked_shr(self.halvings).unwrap_or(0).max(WRITES_MIN)
    }

    /// Returns the size in bytes of the largest plaintext that fits into a commit whose other writes
    /// are small.
    pub fn value_bytes_max(&self) -> usize {
        let limits = &self.barrier.inner.store.limits;
        let in_batch = limits.max_batch_bytes.saturating_sub(SMALL_WRITES_BYTES);
        limits.max_value_bytes.min(in_batch).saturating_sub(OVERHEAD)
    }

    /// Returns the size in bytes of the largest plaintext that fits beside the buffered writes, and
    /// that each replication secondary can store.
    pub fn value_room(&self) -> usize {
        let used: usize = self.state.lock().writes.iter().map(encrypted_size).sum();
        let batch_bytes = self.barrier.inner.store.limits.max_batch_bytes;
        let in_batch = batch_bytes.saturating_sub(used + SMALL_WRITES_BYTES + OVERHEAD);
        let room = self.value_bytes_max().min(in_batch);

        let log = self.claim.as_ref().and_then(Claim::stream).and_then(Stream::log);
        let Some(log) = log else { return room };

        let least = log.entry_limits();
        room.min(least.value_bytes).min(least.entry_bytes.saturating_sub(SMALL_WRITES_BYTES))
    }
}

/// Returns the number of bytes that a buffered write takes in a batch.
fn encrypted_size((key, value): (&String, &Option<Bytes>)) -> usize {
    key.len() + value.as_ref().map_or(0, |value| value.len() + OVERHEAD)
}
