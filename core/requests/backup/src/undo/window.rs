//! The stored marker of the [`UndoWindow`].
//!
//! A restore writes the marker with the data, so that the first activation finds it. That activation
//! replaces its value by the end of the window. The marker is not encrypted, because the restoring
//! node may lack the keys of the snapshot.

use activation::{
    active::{Active, hold::undo_window::UndoWindow},
    storage_calls::{op, storage_error},
};
use bytes::Bytes;
use jiff::Timestamp;
use logical::Result;
use plugin_api::{ErrorKind, Write};

use crate::{Archives, copy::Edits};

/// Storage key of the marker. Release 0.4.0 ignores it: it neither replicates nor verifies a key that
/// begins with `core/restore`.
pub const UNDO_WINDOW_MARKER: &str = "core/restore-undo-window";
/// Value of the marker until the first activation.
const NOT_BEGUN: &str = "restored";

/// Returns the sentences that tell an operator about the window of a restore at `now`.
pub fn describe_undo_window(now: Timestamp) -> String {
    format!(
        "To keep the undo safe, lease expiry and scheduled rotation in other systems wait for {} \
         minutes once the cluster is active, at least until {:.0}. To resume them earlier, run \
         \"strongroom operator hold end-undo-window\".",
        UndoWindow::LENGTH.as_secs() / 60,
        UndoWindow::end_after(now)
    )
}

impl Edits {
    /// Adds a new marker or none. Either way, a marker in the archive is dropped, because it belongs
    /// to an earlier restore.
    pub fn with_undo_window(mut self, opens_window: bool) -> Self {
        let value = opens_window.then(|| Bytes::from(NOT_BEGUN));
        self.entries.insert(UNDO_WINDOW_MARKER.to_owned(), value);
        self
    }
}

impl Archives {
    /// Returns the undo window of a new activation, and stores its end for the next one.
    pub async fn load_undo_window(&self, active: &Active) -> Result<Option<UndoWindow>> {
        // A damaged marker counts as a new one, so it delays the work only once.
        let stored_end = match self.storage.get(op(), UNDO_WINDOW_MARKER).await {
            Ok(None) => return Ok(None),
            Ok(Some(marker)) => str::from_utf8(&marker.value).ok().and_then(|it| it.parse().ok()),
            Err(error) if error.kind == ErrorKind::Corrupt => None,
            Err(error) => return Err(storage_error(error)),
        };

        let window = UndoWindow::until(stored_end, active.clock.now());
        let end = window.map(|window| window.end);
        // A storage that accepts no writes must still serve reads.
        if end != stored_end
            && active.claim.is_some()
            && let Err(error) = store_end(active, end).await
        {
            tracing::warn!(
                error = error.with_cause(),
                "cannot store the end of the undo window; the next active node tries again"
            );
        }
        Ok(window)
    }
}

/// Stores the end of the window. `None` deletes the marker.
pub async fn store_end(active: &Active, end: Option<Timestamp>) -> Result<()> {
    let key = UNDO_WINDOW_MARKER.to_owned();
    let transaction = active.begin();
    transaction.overwrite_plain(match end {
        Some(end) => Write::Put(key, end.to_string().into()),
        None => Write::Delete(key),
    });

    transaction.allow_reserve();
    active.commit(transaction).await
}
