//! A sorted map in a temporary file, so that the memory of an import does not grow with the data.
//!
//! The file has no name, so it disappears when the process ends, even after `kill -9`. It holds
//! only what a storage would hold: keys, and encrypted values.

use std::{
    collections::BTreeMap,
    fs::File,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{Capabilities, Check, Entry, ErrorKind, Op, Page, Storage, Version, Write, key};
use redb::{
    BackendError, Database, ReadOnlyTable, ReadableDatabase, ReadableTable, StorageBackend,
    TableDefinition,
};

use crate::{Error, Result};

#[cfg(test)]
mod tests;

const ENTRIES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("entries");
/// Size of the page cache of the database, in bytes.
const CACHE_BYTES: usize = 16 << 20;
/// Maximum size of the writes that wait in memory, in bytes. One transaction for each write would
/// be many times slower.
const UNSAVED_BYTES_MAX: usize = 4 << 20;
/// Estimated memory of a waiting write besides its key and value, in bytes.
const WRITE_OVERHEAD_BYTES: usize = 128;
/// Maximum number of keys in one page of a listing.
const PAGE_MAX: usize = 1024;
/// Maximum number of writes in one batch.
const BATCH_OPS_MAX: usize = 100_000;
/// Maximum size of all keys and values in one batch, in bytes.
const BATCH_BYTES_MAX: usize = 256 << 20;
/// Maximum size of a value in bytes, if the destination sets no limit.
pub(crate) const VALUE_BYTES_MAX: usize = 128 << 20;

type Table = ReadOnlyTable<&'static str, &'static [u8]>;

/// A temporary storage. Clones share the content. All calls block for a short time.
#[derive(Clone)]
pub struct Scratch {
    content: Arc<Mutex<Content>>,
    capabilities: Capabilities,
    folder: Arc<PathBuf>,
}

struct Content {
    /// The entries as of the last transaction. `None` until the next read.
    saved: Option<Table>,
    database: Database,
    /// Writes since the last transaction. `None` is a deletion.
    unsaved: BTreeMap<String, Option<Bytes>>,
    unsaved_bytes: usize,
    /// Message of the first I/O error. All later calls fail with this message.
    failure: Option<String>,
}

/// Iterator over the keys with a prefix, in byte order. It ends after an error.
pub struct Keys {
    scratch: Scratch,
    prefix: String,
    /// First possible key of the next page. `None` after the last page.
    from: Option<String>,
    page: std::vec::IntoIter<String>,
}

/// A file that is never synchronized, because nobody reads it after a crash.
#[derive(Debug)]
struct UnsyncedFile(File);

// === impl Scratch ===

impl Scratch {
    /// Creates an empty storage in a temporary file in `folder`.
    pub fn new(folder: &Path) -> Result<Self> {
        Self::with_limits(folder, key::KEY_BYTES_MAX, VALUE_BYTES_MAX)
    }

    /// Creates an empty storage whose [`Storage::apply`] refuses longer keys and values. The limits
    /// are in bytes.
    pub fn with_limits(folder: &Path, key_bytes: usize, value_bytes: usize) -> Result<Self> {
        let database = create_database(folder)
            .map_err(|error| Error::fatal(io_error_message(folder, &error)))?;
        let unsaved = BTreeMap::new();
        let content = Content { saved: None, database, unsaved, unsaved_bytes: 0, failure: None };

        let capabilities = Capabilities::basic()
            .with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX)
            .with_checks()
            .with_entry_limits(key_bytes, value_bytes.min(VALUE_BYTES_MAX));
        let folder = Arc::new(folder.to_owned());
        Ok(Self { content: Arc::new(Mutex::new(content)), capabilities, folder })
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.access(|content| content.get(key))
    }

    /// Writes a value. Unlike [`Storage::put`], this accepts any key and any size.
    pub fn insert(&self, key: String, value: Bytes) -> Result {
        self.access(|content| {
            content.set(key, Some(value));
            content.save_if_full()
        })
    }

    /// Returns all whole keys that begin with `prefix`, in byte order. The prefix may be any text.
    /// The caller may read and write while it iterates.
    pub fn keys(&self, prefix: String) -> Keys {
        let from = Some(prefix.clone());
        Keys { scratch: self.clone(), prefix, from, page: Vec::new().into_iter() }
    }

    /// Fails if a call has had an I/O error, for example because the disk is full. The layers above
    /// a storage turn such an error into the error of one request.
    pub fn check(&self) -> Result {
        self.access(|_| Ok(()))
    }

    /// Runs a call on the content, and remembers its error.
    fn access<T>(&self, call: impl FnOnce(&mut Content) -> Result<T, redb::Error>) -> Result<T> {
        let mut content = self.content.lock();
        if let Some(failure) = &content.failure {
            return Err(Error::fatal(failure));
        }

        let result = call(&mut content);
        result.map_err(|error| {
            let failure = io_error_message(&self.folder, &error);
            content.failure = Some(failure.clone());
            Error::fatal(failure)
        })
    }
}

#[async_trait]
impl Storage for Scratch {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, _op: Op, key: &str) -> plugin_api::Result<Option<Entry>> {
        key::check_key(key)?;
        Ok(Self::get(self, key).map_err(storage_error)?.map(Entry::hashed))
    }

    async fn list(
        &self,
        _op: Op,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> plugin_api::Result<Page> {
        key::check_prefix(prefix)?;
        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
        self.access(|content| content.children(prefix, after, limit)).map_err(storage_error)
    }

    async fn apply(
        &self,
        _op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> plugin_api::Result<Vec<Version>> {
        self.capabilities.check_batch(checks, writes)?;
        self.access(|content| content.apply(checks, writes)).map_err(storage_error)?
    }
}

// === impl Content ===

impl Content {
    fn get(&mut self, key: &str) -> Result<Option<Bytes>, redb::Error> {
        if let Some(value) = self.unsaved.get(key) {
            return Ok(value.clone());
        }
        Ok(self.table()?.get(key)?.map(|value| Bytes::copy_from_slice(value.value())))
    }

    fn set(&mut self, key: String, value: Option<Bytes>) {
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len) + WRITE_OVERHEAD_BYTES;
        self.unsaved_bytes += bytes;
        self.unsaved.insert(key, value);
    }

    /// Applies a batch. The inner error is that of a failed check.
    fn apply(
        &mut self,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<plugin_api::Result<Vec<Version>>, redb::Error> {
        for (index, check) in checks.iter().enumerate() {
            let version = self.get(check.key())?.map(|value| Version::of_value(&value));
            if !check.holds(version.as_ref()) {
                return Ok(Err(plugin_api::Error::check_failed(index)));
            }
        }

        let versions = writes.iter().map(|write| self.write(write)).collect();
        self.save_if_full()?;
        Ok(Ok(versions))
    }

    /// Applies one write, and returns the new version of its key.
    fn write(&mut self, write: &Write) -> Version {
        match write {
            Write::Put(key, value) => {
                self.set(key.clone(), Some(value.clone()));
                Version::of_value(value)
            }
            Write::Delete(key) => {
                self.set(key.clone(), None);
                Version::NONE
            }
        }
    }

    /// Returns one page of the keys with a prefix, starting at `from`.
    fn keys(&mut self, prefix: &str, from: &str) -> Result<Vec<String>, redb::Error> {
        let mut keys = Vec::new();
        for entry in self.table_for(prefix)?.range(from..)?.take(PAGE_MAX) {
            let (key, _) = entry?;
            if !key.value().starts_with(prefix) {
                break;
            }
            keys.push(key.value().to_owned());
        }
        Ok(keys)
    }

    /// Returns one page of the children of a folder. The search skips the content of subfolders.
    fn children(&mut self, prefix: &str, after: &str, limit: usize) -> Result<Page, redb::Error> {
        let table = self.table_for(prefix)?;
        let mut page = Page::default();
        let mut entries = table.range(format!("{prefix}{after}").as_str()..)?;
        while let Some(entry) = entries.next() {
            let (key, _) = entry?;
            let Some(rest) = key.value().strip_prefix(prefix) else { break };
            let name = rest.split_inclusive('/').next().unwrap_or(rest);

            if name > after {
                if page.keys.len() == limit {
                    page.more = true;
                    break;
                }
                page.keys.push(name.to_owned());
            }

            if let Some(folder) = name.strip_suffix('/') {
                // '0' follows '/' in ASCII, so this is the first possible key after the subfolder.
                entries = table.range(format!("{prefix}{folder}0").as_str()..)?;
            }
        }
        Ok(page)
    }

    /// Returns the table, after it has received the waiting writes with this prefix.
    fn table_for(&mut self, prefix: &str) -> Result<&Table, redb::Error> {
        let first = self.unsaved.range(prefix.to_owned()..).next();
        if first.is_some_and(|(key, _)| key.starts_with(prefix)) {
            self.save()?;
        }
        self.table()
    }

    /// Returns the saved entries, without the waiting writes. The read transaction stays open until
    /// the next save.
    fn table(&mut self) -> Result<&Table, redb::Error> {
        let table = match self.saved.take() {
            Some(table) => table,
            None => self.database.begin_read()?.open_table(ENTRIES)?,
        };
        Ok(self.saved.insert(table))
    }

    fn save_if_full(&mut self) -> Result<(), redb::Error> {
        if self.unsaved_bytes > UNSAVED_BYTES_MAX { self.save() } else { Ok(()) }
    }

    /// Writes all waiting writes to the database in one transaction.
    fn save(&mut self) -> Result<(), redb::Error> {
        // An open reader would keep the database from reusing pages.
        self.saved = None;
        self.unsaved_bytes = 0;

        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(ENTRIES)?;
        for (key, value) in std::mem::take(&mut self.unsaved) {
            match value {
                Some(value) => table.insert(key.as_str(), &*value)?,
                None => table.remove(key.as_str())?,
            };
        }
        drop(table);
        Ok(transaction.commit()?)
    }
}

// === impl Keys ===

impl Iterator for Keys {
    type Item = Result<String>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(key) = self.page.next() {
            return Some(Ok(key));
        }

        let from = self.from.take()?;
        let page = match self.scratch.access(|content| content.keys(&self.prefix, &from)) {
            Ok(page) => page,
            Err(error) => return Some(Err(error)),
        };

        if page.len() == PAGE_MAX {
            // This is the first possible key after the page.
            self.from = page.last().map(|last| format!("{last}\0"));
        }
        self.page = page.into_iter();
        self.page.next().map(Ok)
    }
}

// === impl UnsyncedFile ===

impl StorageBackend for UnsyncedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_exact_at(out, offset)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_all_at(data, offset)?)
    }
}

/// Creates a database with an empty table in a temporary file.
fn create_database(folder: &Path) -> Result<Database, redb::Error> {
    let file = UnsyncedFile(tempfile::tempfile_in(folder)?);
    let database = Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(file)?;

    let transaction = database.begin_write()?;
    transaction.open_table(ENTRIES)?;
    transaction.commit()?;
    Ok(database)
}

/// Returns the message for an I/O error of the temporary file in `folder`.
fn io_error_message(folder: &Path, error: &redb::Error) -> String {
    format!(
        "cannot use a temporary file in {}: {error}. The import needs free space of about four \
         times the size of the data; set TMPDIR or -work-dir to a folder that has it",
        folder.display()
    )
}

fn storage_error(error: Error) -> plugin_api::Error {
    plugin_api::Error::new(ErrorKind::Internal, error.to_string())
}
