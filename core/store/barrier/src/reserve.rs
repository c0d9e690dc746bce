//! Lets revocations and deletions use the space that a full storage keeps in reserve.

use plugin_api::{ErrorKind, Write};
use storage::RESERVE_KEY;

use crate::{Barrier, Error, Result, commit::Batch, store::Mode};

impl Barrier {
    /// Commits a batch. If the storage is full, sends the batch again with a request for the reserve.
    pub(crate) async fn commit_with_reserve(&self, mut batch: Batch) -> Result<()> {
        let is_checked = self.inner.store.mode == Mode::Checked;
        let full = match self.commit(batch.clone()).await {
            Err(Error::Storage(it))
                if is_checked && it.kind == ErrorKind::Full && !it.maybe_applied =>
            {
                it
            }
            result => return result.map(drop),
        };
        batch.writes.push(Write::Delete(RESERVE_KEY.to_owned()));
        match self.commit(batch).await {
            Err(Error::Storage(it)) if it.kind == ErrorKind::TooLarge => Err(Error::Storage(full)),
            result => result.map(drop),
        }
    }
}
