//! The settings of the stanza `storage "file" { … }`.

use std::path::PathBuf;

use plugin_api::{
    Declaration, Error, ErrorKind, Placement, Properties, Result, Setting, Settings,
    settings::required,
};

pub(crate) const DECLARATION: Declaration =
    Declaration::new("Files in a directory, for a single server.", SETTINGS).with_properties(
        // The engine merges concurrent batches itself.
        Properties::new(Placement::Local)
            .with_directory("path")
            .with_spare_directory("_")
            .without_group_commit(),
    );

const SETTINGS: &[Setting] = &[required("path", "The data directory.")];

/// The settings of the file storage.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct FileConfig {
    /// Folder for the file storage's data. It is created if it does not exist, with access only for
    /// the server's user.
    pub path: PathBuf,
}

impl FileConfig {
    /// Reads the storage's settings. Fails if one is missing or unknown.
    pub fn from_settings(mut settings: Settings) -> Result<Self> {
        settings.declare(SETTINGS);
        let path = settings.require("path")?;
        settings.finish()?;
        if path.is_empty() {
            let message = "the setting \"path\" is empty; set it to a folder for the data";
            return Err(Error::new(ErrorKind::ConfigInvalid, message));
        }
        Ok(Self { path: path.into() })
    }
}
