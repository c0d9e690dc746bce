//! A file that holds disk space for revocations, also if another program fills the disk.

use std::{
    fs,
    io::{self, Read as _},
    path::PathBuf,
};

use crate::engine::folder::{Folder, private_file_options};

/// The server adds a deletion of this key to a batch that may use the reserve.
pub(crate) const RESERVE_KEY: &str = "core/reserve";
/// Size of the complete reserve, in bytes.
const RESERVE_BYTES: u64 = 1 << 20;

/// The reserve of a storage folder. Its errors are ignored, because the storage works without it.
pub(crate) struct Reserve {
    path: PathBuf,
    is_complete: bool,
}

impl Reserve {
    pub(crate) fn new(folder: &Folder) -> Self {
        Self { path: folder.internal().join("reserve"), is_complete: false }
    }

    /// Frees the reserved space.
    pub(crate) fn release(&mut self) {
        self.is_complete = false;
        fs::remove_file(&self.path).ok();
    }

    /// Takes as much of the missing space as the disk has.
    pub(crate) fn refill(&mut self) {
        self.is_complete = self.is_complete || self.extend().is_ok();
    }

    /// Appends bytes until the file has its full size.
    fn extend(&self) -> io::Result<u64> {
        let mut file = private_file_options().truncate(false).append(true).open(&self.path)?;
        let missing = RESERVE_BYTES.saturating_sub(file.metadata()?.len());
        io::copy(&mut io::repeat(0xff).take(missing), &mut file)
    }
}
