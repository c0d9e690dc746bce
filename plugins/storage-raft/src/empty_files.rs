//! Empty Raft files that an older release has created beside the data of another server.

use std::path::Path;

use plugin_api::Result;

use crate::{folder::NodeFolder, log::LogStore, state::State};

/// Fails if the node has no data, and the configured folder has the data of another server.
///
/// Older releases started in such a folder, so existing Raft files do not prove that it is ours.
pub(crate) fn refuse_foreign_data(configured: &Path, log: &LogStore, state: &State) -> Result<()> {
    if log.last_log_id().is_none() && state.position().applied.is_none() {
        NodeFolder::refuse_foreign_data(configured)?;
    }
    Ok(())
}
