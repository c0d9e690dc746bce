//! Finds and reads the file of a plugin and checks its digest.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use plugin_api::{bounded, digest};

use crate::{LoadError, PluginSpec};

/// The maximum size of a plugin's file in bytes.
pub const FILE_BYTES_MAX: u64 = 512 << 20;

/// The content of a plugin's file. The loaders use this copy, so later changes of the file have no
/// effect.
pub(crate) struct PluginFile {
    pub(crate) bytes: Vec<u8>,
    pub(crate) digest: [u8; 32],
}

/// The file format of a plugin.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Format {
    Elf,
    Wasm,
}

/// Returns the path of a plugin's file. A relative path starts at `plugin_directory`, or at the
/// working directory if there is none.
pub(crate) fn path_of(path: &Path, plugin_directory: Option<&Path>) -> PathBuf {
    match plugin_directory {
        Some(folder) => folder.join(path),
        None => path.to_owned(),
    }
}

impl PluginFile {
    /// Reads a plugin file and computes its digest.
    pub(crate) fn read(path: &Path) -> Result<Self, LoadError> {
        let bytes = read(path)?;
        let digest = digest::sha256(&bytes);
        Ok(Self { bytes, digest })
    }

    /// Fails if the plugin file does not have the SHA-256 digest that its stanza specifies.
    pub(crate) fn check_digest(&self, spec: &PluginSpec) -> Result<(), LoadError> {
        let found = hex::encode(self.digest);
        match spec.sha256 {
            None => Err(LoadError::NoDigest { found }),
            Some(wanted) if wanted != self.digest => {
                Err(LoadError::WrongDigest { wanted: hex::encode(wanted), found })
            }
            Some(_) => Ok(()),
        }
    }

    /// Detects the format of a plugin's file by its first bytes.
    pub(crate) fn format(&self) -> Result<Format, LoadError> {
        if self.bytes.starts_with(b"\x7fELF") {
            Ok(Format::Elf)
        } else if self.bytes.starts_with(b"\0asm") {
            Ok(Format::Wasm)
        } else {
            Err(LoadError::UnknownFormat)
        }
    }
}

/// Reads a regular file of at most [`FILE_BYTES_MAX`] bytes.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, LoadError> {
    // Opening a pipe would block until there is a writer.
    let metadata = path.metadata().map_err(read_error)?;
    if !metadata.is_file() {
        return Err(LoadError::NotAFile);
    }

    // A buffer that grows would leave several times the file's size with the allocator.
    bounded::read_file(path, FILE_BYTES_MAX).map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => {
            LoadError::TooLarge { found: metadata.len(), limit: FILE_BYTES_MAX }
        }
        _ => read_error(error),
    })
}

fn read_error(error: std::io::Error) -> LoadError {
    match error.kind() {
        ErrorKind::NotFound | ErrorKind::NotADirectory => LoadError::Missing,
        _ => LoadError::Unreadable(error),
    }
}
