//! The stored history of the server versions that have been active.
//!
//! Data format 2 must stop the release `0404d27e`, but not `493be298`. Both have the same format checks,
//! but only the first fails if it cannot decrypt the history. So a fence replaces that entry.

use barrier::Transaction;
use bytes::Bytes;
use jiff::Timestamp;
use logical::{Error, Result, View};
use mount::TransactionView;
use plugin_api::Write;
use sys::InstalledVersion;

use crate::settings::NodeSettings;

/// Storage key of the history. Vault's folder `core/versions/` would mark the data as foreign.
const HISTORY: &str = "core/version-history";
/// Storage key of the history after the fence has taken its place.
const MOVED_HISTORY: &str = "core/version-history-2";
/// An entry with an unknown encryption format, for which `0404d27e` asks for a newer server.
const FENCE: &[u8] = b"\0\0\0\x01\xffThis data needs Strongroom 0.2.0 or later.";
/// The data format that needs the fence. Later formats change the cluster record instead.
pub(crate) const FENCED_FORMAT: u32 = 2;
/// Maximum number of versions in the history. The oldest ones are dropped.
const VERSIONS_MAX: usize = 256;

/// The history at the start of an activation.
#[derive(Default)]
pub(super) struct History {
    pub(super) versions: Vec<InstalledVersion>,
    /// Whether only releases before 0.3.0 have been active so far.
    pub(super) ends_before_0_3: bool,
}

/// Reads the history. Adds the version of this node if it is new and the storage is writable.
pub(super) async fn open(
    view: &dyn View,
    settings: &NodeSettings,
    is_writable: bool,
    now: Timestamp,
) -> Result<History> {
    let key = if has_moved(view).await? { MOVED_HISTORY } else { HISTORY };
    // A damaged history begins again.
    let stored = Error::unless_damaged(view.get(key).await)?.flatten();
    let mut history: Vec<InstalledVersion> = match stored.map(|it| serde_json::from_slice(&it)) {
        None => Vec::new(),
        Some(Ok(history)) => history,
        Some(Err(error)) => {
            tracing::warn!(%error, "cannot parse {key}, so sys/version-history is empty");
            return Ok(History::default());
        }
    };
    let ends_before_0_3 = !history.is_empty() && history.iter().all(is_before_0_3);

    let version = settings.identity.version.as_str();
    if is_writable && history.iter().all(|known| known.version != version) {
        history.push(InstalledVersion { version: version.to_owned(), installed: now });
        history.drain(..history.len().saturating_sub(VERSIONS_MAX));
        view.put_record(key, &history)?;
    }
    Ok(History { versions: history, ends_before_0_3 })
}

fn is_before_0_3(installed: &InstalledVersion) -> bool {
    ["+strongroom.0.1.", "+strongroom.0.2."].iter().any(|it| installed.version.contains(it))
}

/// Moves the history, and writes the fence. `493be298` overwrites the fence when it becomes active, so
/// each activation repeats this.
pub(crate) async fn fence(transaction: &Transaction) -> Result<()> {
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

async fn has_moved(view: &dyn View) -> Result<bool> {
    Ok(Error::unless_damaged(view.peek(MOVED_HISTORY).await)?.is_none_or(|it| it.is_some()))
}
