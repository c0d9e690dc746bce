//! The stored history of the server versions that have been active.

use jiff::Timestamp;
use logical::{Error, Result, View};
use sys::InstalledVersion;

/// Storage key of the history. Vault's folder `core/versions/` would mark the data as foreign.
const HISTORY: &str = "core/version-history";
/// Maximum number of versions in the history. The oldest ones are dropped.
const VERSIONS_MAX: usize = 256;

/// Reads the history. `current` is added if it is new; it is `None` if the storage is read-only.
pub(super) async fn open(
    view: &dyn View,
    current: Option<&str>,
    now: Timestamp,
) -> Result<Vec<InstalledVersion>> {
    // A damaged history begins again.
    let stored = Error::unless_damaged(view.get(HISTORY).await)?.flatten();
    let mut history: Vec<InstalledVersion> = match stored.map(|it| serde_json::from_slice(&it)) {
        None => Vec::new(),
        Some(Ok(history)) => history,
        Some(Err(error)) => {
            tracing::warn!(%error, "cannot parse {HISTORY}, so sys/version-history is empty");
            return Ok(Vec::new());
        }
    };
    if let Some(version) = current.filter(|it| history.iter().all(|known| known.version != *it)) {
        history.push(InstalledVersion { version: version.to_owned(), installed: now });
        history.drain(..history.len().saturating_sub(VERSIONS_MAX));
        view.put_record(HISTORY, &history)?;
    }
    Ok(history)
}
