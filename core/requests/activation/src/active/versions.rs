//! The stored history of the server versions that have been active.

use jiff::Timestamp;
use logical::{Error, Result, View};
use sys::InstalledVersion;

use crate::{migration, settings::NodeSettings};

/// Storage key of the history. Vault's folder `core/versions/` would mark the data as foreign.
pub(crate) const HISTORY: &str = "core/version-history";
/// Maximum number of versions in the history. The oldest ones are dropped.
const VERSIONS_MAX: usize = 256;

/// The history at the start of an activation.
#[derive(Default)]
pub(crate) struct History {
    pub(super) versions: Vec<InstalledVersion>,
    /// Whether only releases before 0.3.0 have been active so far.
    pub(crate) ends_before_0_3: bool,
}

/// Reads the history. Adds the version of this node if it is new and the storage is writable.
pub(super) async fn open(
    view: &dyn View,
    settings: &NodeSettings,
    is_writable: bool,
    now: Timestamp,
) -> Result<History> {
    let key = migration::fence::history_key(view).await?;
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
    let ends_before_0_3 = migration::exemptions::ends_before_0_3(&history);

    let version = settings.identity.version.as_str();
    if is_writable && history.iter().all(|known| known.version != version) {
        history.push(InstalledVersion { version: version.to_owned(), installed: now });
        history.drain(..history.len().saturating_sub(VERSIONS_MAX));
        view.put_record(key, &history)?;
    }
    Ok(History { versions: history, ends_before_0_3 })
}
