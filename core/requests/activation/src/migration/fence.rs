//! The fence: an unreadable entry in place of the version history.
//!
//! Data format 2 must stop release 0.1.0 (`0404d27e`), but not 0.2.0 (`493be298`). Both have the same
//! format checks, but only the first fails if it cannot decrypt the history.

use barrier::Transaction;
use bytes::Bytes;
use logical::{Error, Result, View};
use mount::TransactionView;
use plugin_api::Write;

use crate::active::versions::HISTORY;

/// The data format that needs the fence. Later formats change the cluster record instead.
pub(crate) const FORMAT: u32 = 2;
/// Storage key of the history after the fence has taken its place.
const MOVED_HISTORY: &str = "core/version-history-2";
/// An entry with an unknown encryption format, for which `0404d27e` asks for a newer server.
const FENCE: &[u8] = b"\0\0\0\x01\xffThis data needs Strongroom 0.2.0 or later.";

/// Returns the storage key that contains the version history now.
pub(crate) async fn history_key(view: &dyn View) -> Result<&'static str> {
    Ok(if has_moved(view).await? { MOVED_HISTORY } else { HISTORY })
}

/// Moves the history, and writes the fence. `493be298` overwrites the fence when it becomes active, so
/// each activation repeats this.
pub(crate) async fn write(transaction: &Transaction) -> Result<()> {
    let view = TransactionView(transaction);
    if !has_moved(&view).await? {
        let history = Error::unless_damaged(view.peek(HISTORY).await)?.flatten();
        transaction.put(MOVED_HISTORY, history.unwrap_or_else(|| Bytes::from_static(b"[]")));
    }

    transaction.overwrite_plain(Write::Put(HISTORY.to_owned(), Bytes::from_static(FENCE)));
    Ok(())
}

/// Reports whether a stored entry is the fence, which is not encrypted.
pub fn is_fence(key: &str, stored: &[u8]) -> bool {
    key == HISTORY && stored == FENCE
}

/// Reports whether the moved history exists. A damaged entry counts too.
async fn has_moved(view: &dyn View) -> Result<bool> {
    let moved = Error::unless_damaged(view.peek(MOVED_HISTORY).await)?;
    Ok(moved.is_none_or(|entry| entry.is_some()))
}
