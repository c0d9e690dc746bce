//! Access to the files of the Raft log. Tests replace it by a simulated disk that loses power.

use std::{
    fs::{self, DirBuilder, OpenOptions},
    io,
    os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

#[cfg(test)]
pub(crate) mod simulated;

/// Free disk space that ordinary writes and checkpoints need, in bytes.
pub(crate) const FREE_BYTES_MIN: u64 = 128 << 20;

/// The folder with the Raft log's files, either real or simulated for tests.
pub(crate) trait Disk: Send + Sync + 'static {
    /// Returns the path of a Raft log file, for error messages.
    fn path(&self, name: &str) -> PathBuf;

    /// Returns the names of all files in the Raft log's folder.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Opens an existing file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Box<dyn File>>;

    /// Creates an empty file, or replaces an existing one.
    fn create(&self, name: &str) -> io::Result<Box<dyn File>>;

    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes the creation and deletion of the Raft log's files durable.
    fn sync(&self) -> io::Result<()>;

    /// Returns the free disk space for this process, in bytes.
    fn free_space(&self) -> io::Result<u64>;
}

/// An open file of the Raft log, either real or simulated for tests.
pub(crate) trait File: Send + Sync + 'static {
    /// Returns the file's length in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Reads exactly `length` bytes of the file at `offset`.
    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>>;

    /// Writes all bytes to the file at `offset`. The file grows if necessary.
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Reserves disk space for a file of this length, if that is possible. The length of the file
    /// does not change.
    fn reserve(&self, _length: u64) {}

    /// Makes all writes to the file durable.
    fn sync(&self) -> io::Result<()>;
}

/// A folder of the Raft storage on the real file system.
pub(crate) struct Folder(PathBuf);

impl Folder {
    /// Opens a folder. Creates it if it does not exist; its parent folder must then be durable.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let path = path.canonicalize()?;

        // After a power failure, a new folder exists only if its parent was synced.
        if let Some(parent) = path.parent() {
            fs::File::open(parent)?.sync_all()?;
        }
        Ok(Self(path))
    }
}

/// Returns the names of all entries of a folder.
pub(crate) fn file_names(folder: &Path) -> io::Result<Vec<String>> {
    let name = |file: io::Result<fs::DirEntry>| Ok(file?.file_name().to_string_lossy().into());
    fs::read_dir(folder)?.map(name).collect()
}

impl Disk for Folder {
    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        file_names(&self.0)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn File>> {
        let file = OpenOptions::new().read(true).write(true).open(self.path(name))?;
        Ok(Box::new(file))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true).mode(0o600);
        Ok(Box::new(options.open(self.path(name))?))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    fn sync(&self) -> io::Result<()> {
        fs::File::open(&self.0)?.sync_all()
    }

    fn free_space(&self) -> io::Result<u64> {
        free_space(&self.0)
    }
}

/// Returns the number of bytes that are free on the disk of a folder.
pub(crate) fn free_space(folder: &Path) -> io::Result<u64> {
    let status = rustix::fs::statvfs(folder)?;
    Ok(status.f_bavail * status.f_frsize)
}

impl File for fs::File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn reserve(&self, length: u64) {
        crate::system::reserve(self, length);
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}
