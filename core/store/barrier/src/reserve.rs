//! Lets revocations and deletions use the space that a full storage keeps in reserve.

use plugin_api::{ErrorKind, Write};
use storage::RESERVE_KEY;

use crate::{Barrier, Error, Result, commit::Batch, store::Mode};

impl Barrier {
    /// Commits a batch. If a storage with checks is full, sends the batch again with a deletion of
    /// `RESERVE_KEY`. This deletion asks the storage to use its reserve.
    pub(crate) async fn commit_with_reserve(&self, mut batch: Batch) -> Result<()> {
        let is_checked = self.inner.store.mode == Mode::Checked;
        let full = match self.commit(batch.clone()).await {
            Err(Error::Storage(error)) if is_checked && is_rejected_as_full(&error) => error,
            result => return result.map(drop),
        };

        batch.writes.push(Write::Delete(RESERVE_KEY.to_owned()));
        match self.commit(batch).await {
            // The batch has no room for the additional write, so the caller gets the real cause.
            Err(Error::Storage(error)) if error.kind == ErrorKind::TooLarge => {
                Err(Error::Storage(full))
            }
            result => result.map(drop),
        }
    }
}

/// Reports whether the storage is full, and has certainly not applied the batch.
pub(crate) fn is_rejected_as_full(error: &plugin_api::Error) -> bool {
    error.kind == ErrorKind::Full && !error.maybe_applied
}
