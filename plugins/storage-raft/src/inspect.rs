//! Checks the settings and the folder of a node without opening or changing the folder.

use std::path::PathBuf;

use plugin_api::{Capabilities, Result, Settings};

use crate::{folder::NodeFolder, settings::RaftSettings, storage};

/// Returns the configured folder, or the error with which the node would not start. Reads neither
/// the log nor the entries, and takes no lock, so the node may be running.
pub fn inspect(settings: Settings) -> Result<PathBuf> {
    let settings = RaftSettings::read(settings)?;
    NodeFolder::inspect(&settings.path, settings.node_id.as_deref())?;
    Ok(settings.path)
}

/// Returns the features and limits that a node with these settings would have.
pub fn capabilities(settings: Settings) -> Result<Capabilities> {
    RaftSettings::read(settings).map(|settings| storage::capabilities(&settings))
}
