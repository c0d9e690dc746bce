//! A consistent view of a storage that offers no snapshots, while commits continue.
//!
//! A *view* is one [`PointInTime`]. The server uses it to take a snapshot, and `old_values.rs`
//! keeps the values that commits replace meanwhile.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;

use crate::{Barrier, Result, journal, old_values::OldValues};

/// Converts the entries of a scan over the storage to the entries of one point in time.
///
/// The view covers only the commits of its own [`Store`](crate::Store). So after the scan, the caller
/// must check that its claim is still stored, and that no commit had an unknown outcome.
pub struct PointInTime {
    old_values: Arc<OldValues>,
    _only_view: OwnedMutexGuard<()>,
}

impl Barrier {
    /// Returns a view of the storage as it is now. Waits for the end of an earlier view, and for the
    /// running commits. Later commits wait only if the values that they have replaced fill 64 MiB.
    pub async fn point_in_time(&self) -> Result<PointInTime> {
        let store = &self.inner.store;
        let only_view = Arc::clone(&store.views).lock_owned().await;

        // Without atomic batches, a change of the root key consists of several commits. This lock
        // keeps the view from beginning between them.
        let _keys = self.lock_keyring().await?;
        // Each commit holds this lock for reading, so the view begins between commits.
        let mut current = store.old_values.write().await;
        // A scan does not see the writes that are pending in the journal.
        drop(store.finish_and_lock_commits().await?);

        let old_values = Arc::default();
        *current = Arc::downgrade(&old_values);
        Ok(PointInTime { old_values, _only_view: only_view })
    }
}

impl PointInTime {
    /// Takes the next entries of a scan that began after this view, in the order of their keys.
    /// Returns the entries that the storage had up to the last of these keys. An empty batch marks
    /// the end of the scan.
    pub fn correct(&self, read: Vec<(String, Bytes)>) -> Vec<(String, Bytes)> {
        let mut entries = self.old_values.correct(read);
        // The journal was empty when the view began.
        entries.retain(|(key, _)| !key.starts_with(journal::FOLDER));
        entries
    }
}

impl Drop for PointInTime {
    fn drop(&mut self) {
        // This ends the snapshot, and wakes the commits that wait for memory.
        self.old_values.correct(Vec::new());
    }
}
