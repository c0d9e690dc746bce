//! The format number in `state.redb`. It applies to all files of a Raft node, its log included.

use std::{fs::File, io, os::unix::fs::FileExt as _, path::Path};

use parking_lot::Mutex;
use redb::{
    BackendError, Database, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition,
    WriteTransaction,
};

use super::{CACHE_BYTES, StateError, blocking::catch_panic};

/// The newest format that this server reads, and the one that it writes. A database without a
/// number has format 1.
pub(super) const FORMAT: u32 = 1;

/// Database table with the format number as its only entry.
pub(super) const FORMAT_TABLE: TableDefinition<'static, (), u32> = TableDefinition::new("format");

pub(super) fn store(write: &WriteTransaction) -> Result<(), StateError> {
    write.open_table(FORMAT_TABLE)?.insert((), FORMAT)?;
    Ok(())
}

/// Refuses a database with a newer format, without changing the file. Other problems of the file
/// show when it is opened for use.
pub(crate) fn check(folder: &Path) -> Result<(), StateError> {
    match catch_panic(|| read(&folder.join("state.redb"))) {
        Ok(found) if found > FORMAT => Err(StateError::NewerFormat { found, known: FORMAT }),
        _ => Ok(()),
    }
}

/// Reads the format number of a database file, without changing the file.
fn read(path: &Path) -> Result<u32, StateError> {
    let backend = UnchangedFile::open(path)?;
    let db = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(backend)?;
    let table = db.begin_read()?.open_table(FORMAT_TABLE)?;
    Ok(table.get(())?.map_or(FORMAT, |number| number.value()))
}

/// A backend of redb that reads a file, but keeps all writes in memory. After a crash, redb writes
/// repairs even if it only has to read the database.
#[derive(Debug)]
pub(super) struct UnchangedFile {
    file: File,
    changes: Mutex<FileChanges>,
}

#[derive(Debug)]
struct FileChanges {
    length: u64,
    /// All writes, in their order.
    writes: Vec<FileWrite>,
}

#[derive(Debug)]
struct FileWrite {
    offset: u64,
    data: Vec<u8>,
}

impl FileWrite {
    /// Copies the overlapping part of this write into `out`, which was read at `read_offset`.
    fn copy_into(&self, read_offset: u64, out: &mut [u8]) {
        let target = out.iter_mut().skip(self.offset.saturating_sub(read_offset) as usize);
        let source = self.data.iter().skip(read_offset.saturating_sub(self.offset) as usize);
        target.zip(source).for_each(|(target, source)| *target = *source);
    }
}

impl UnchangedFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        Ok(Self { file, changes: Mutex::new(FileChanges { length, writes: vec![] }) })
    }
}

impl StorageBackend for UnchangedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes.lock().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        // `set_len` may have made the file longer than it is on the disk.
        let stored = self.file.metadata()?.len().saturating_sub(offset).min(out.len() as u64);
        let (in_file, beyond) = out.split_at_mut(stored as usize);
        self.file.read_exact_at(in_file, offset)?;
        beyond.fill(0);

        let changes = self.changes.lock();
        if offset.saturating_add(out.len() as u64) > changes.length {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }

        for write in &changes.writes {
            write.copy_into(offset, out);
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.changes.lock().length = length;
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.changes.lock().writes.push(FileWrite { offset, data: data.to_vec() });
        Ok(())
    }
}
