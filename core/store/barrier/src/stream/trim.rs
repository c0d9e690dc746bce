//! Deletion of old log records.
//!
//! The oldest records go first, so the remaining ones are consecutive. The newest record stays,
//! because it tells the next activation the last number.
//!
//! A record is *due* for deletion if no secondary needs it, or if it exceeds the size of the log.

use plugin_api::Write;

use super::{
    Context, HISTORY,
    history::SPARE_HISTORY,
    records::{self, RecordName},
};
use crate::{CommitLog, Result, Store, store::Mode};

/// Maximum number of records that one step deletes.
const DELETIONS_MAX: usize = 1024;
/// Maximum number of batches in one step.
const BATCHES_MAX: usize = 16;
/// Maximum number of deletions in one record of a journal, which does them one by one while commits
/// wait.
const JOURNALED_DELETIONS_MAX: usize = 8;

/// The result of one step of deletions.
struct Trimmed {
    /// Whether further records may be due.
    has_more: bool,
    /// The first record that is not due, if the step has found one.
    oldest: Option<RecordName>,
}

impl CommitLog {
    /// Deletes some records that are needless, or beyond the size limit. Reports whether more remain.
    pub(super) async fn trim(&self) -> Result<bool> {
        let newest;
        let oldest;
        {
            let state = self.0.state.lock();
            newest = state.newest;
            oldest = state.oldest;
        }

        let is_due = |name| self.is_due(name, newest);
        // The log is empty, or an earlier step has found the oldest record, and that is still not
        // due. This saves a listing.
        if newest.last == 0 || !oldest.is_none_or(is_due) {
            return Ok(false);
        }

        let trimmed = delete_oldest(&self.0.context, is_due).await?;
        self.0.state.lock().oldest = trimmed.oldest;
        Ok(trimmed.has_more)
    }

    /// Reports whether a record is to be deleted from a log that ends with `newest`.
    fn is_due(&self, name: RecordName, newest: RecordName) -> bool {
        // One sixteenth of the limit stays free for the records that are written until the next
        // call of `trim`.
        let bytes_max = self.0.options.log_bytes / 16 * 15;
        let is_beyond_limit = newest.offset.saturating_sub(name.offset) > bytes_max;
        name.last < newest.last
            && (is_beyond_limit || name.last <= self.0.state.lock().deletable_up_to)
    }
}

/// Deletes some records of a log that is no longer kept. At the end, deletes the empty history that
/// marks this work. Reports whether more remains.
pub(super) async fn remove_log(context: &Context) -> Result<bool> {
    let has_more = delete_oldest(context, |_| true).await?.has_more;
    if !has_more {
        let deletions =
            Vec::from([SPARE_HISTORY, HISTORY].map(|key| Write::Delete(key.to_owned())));
        context.write(deletions).await?;
    }
    Ok(has_more)
}

/// Deletes some of the oldest records while they are due.
async fn delete_oldest(context: &Context, is_due: impl Fn(RecordName) -> bool) -> Result<Trimmed> {
    let store = &context.barrier.inner.store;
    let batch_size = deletions_per_batch(store);
    let limit = DELETIONS_MAX.min(batch_size * BATCHES_MAX);

    let names = records::after(store, 0, limit).await?;
    let due: Vec<_> = names.iter().take_while(|name| is_due(**name)).collect();
    for names in due.chunks(batch_size) {
        context.lifetime.check()?;
        context.write(names.iter().map(|name| Write::Delete(name.key())).collect()).await?;
    }

    Ok(Trimmed { has_more: due.len() >= limit, oldest: names.get(due.len()).copied() })
}

fn deletions_per_batch(store: &Store) -> usize {
    match store.mode {
        Mode::Checked | Mode::Batched => {
            let fitting = store.limits.max_batch_bytes / records::KEY_BYTES;
            DELETIONS_MAX.min(store.limits.max_batch_ops).min(fitting).max(1)
        }
        Mode::Journaled => JOURNALED_DELETIONS_MAX,
    }
}
