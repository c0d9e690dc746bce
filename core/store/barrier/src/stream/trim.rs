//! Deletion of old log records.
//!
//! The oldest records go first, so the remaining ones are consecutive. The newest record stays, because it tells
//! the next activation the last number.

use plugin_api::Write;

use super::{
    Context, HISTORY,
    history::SPARE_HISTORY,
    records::{self, RecordName},
};
use crate::{CommitLog, Result, store::Mode};

/// Maximum number of records that one step deletes.
const DELETIONS_MAX: usize = 1024;
/// Maximum number of batches in one step.
const BATCHES_MAX: usize = 16;
/// Maximum number of deletions in one record of a journal, which does them one by one while commits
/// wait.
const JOURNALED_DELETIONS_MAX: usize = 8;

impl CommitLog {
    /// Deletes some records that are needless, or beyond the size limit. Reports whether more remain.
    pub(super) async fn trim(&self) -> Result<bool> {
        let (newest, oldest) = {
            let state = self.0.state.lock();
            (state.newest, state.oldest)
        };
        // The rest is room for the records until the next call.
        let bytes_max = self.0.options.log_bytes / 16 * 15;
        let is_due = |name: RecordName| {
            let is_beyond = newest.offset.saturating_sub(name.offset) > bytes_max;
            name.last < newest.last && (is_beyond || name.last <= self.0.state.lock().needless)
        };
        if newest.last == 0 || !oldest.is_none_or(is_due) {
            return Ok(false);
        }
        let (has_more, oldest) = delete_oldest(&self.0.context, is_due).await?;
        self.0.state.lock().oldest = oldest;
        Ok(has_more)
    }
}

/// Deletes some records of a log that is no longer kept. At the end, deletes the empty history that
/// marks this work. Reports whether more remains.
pub(super) async fn remove_log(context: &Context) -> Result<bool> {
    let (has_more, _) = delete_oldest(context, |_| true).await?;
    if !has_more {
        context
            .write([SPARE_HISTORY, HISTORY].map(|key| Write::Delete(key.to_owned())).into())
            .await?;
    }
    Ok(has_more)
}

/// Deletes some of the oldest records while they are due. Returns whether more may be due, and the
/// first record that is not.
async fn delete_oldest(
    context: &Context,
    is_due: impl Fn(RecordName) -> bool,
) -> Result<(bool, Option<RecordName>)> {
    let store = &context.barrier.inner.store;
    let batch = match store.mode {
        Mode::Checked | Mode::Batched => {
            let fitting = store.limits.max_batch_bytes / records::KEY_BYTES;
            DELETIONS_MAX.min(store.limits.max_batch_ops).min(fitting).max(1)
        }
        Mode::Journaled => JOURNALED_DELETIONS_MAX,
    };
    let limit = DELETIONS_MAX.min(batch * BATCHES_MAX);
    let names = records::after(store, 0, limit).await?;
    let due: Vec<_> = names.iter().take_while(|name| is_due(**name)).collect();
    for names in due.chunks(batch) {
        context.lifetime.check()?;
        context.write(names.iter().map(|name| Write::Delete(name.key())).collect()).await?;
    }
    Ok((due.len() >= limit, names.get(due.len()).copied()))
}
