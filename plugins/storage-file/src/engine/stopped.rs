//! Reads the folder of a stopped server for a migration, without changing a file.

use std::{
    fs::File,
    ops::Bound,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use plugin_api::{Capabilities, Check, Entry, Error, Op, Page, Result, Storage, Version, Write};

use crate::{
    FileError,
    engine::{Changes, PAGE_MAX, folder, journal::Journal, layout::INTERNAL, origin, tree},
};

/// The entries in the folder of a stopped server, including those that a crash has left in the
/// journal. It refuses writes, and its calls block the thread.
///
/// Unlike other storages, it may list a key that the journal deletes. Such a key has no value.
pub struct StoppedFolder {
    root: PathBuf,
    /// Committed changes that may be missing in the files.
    journal: Changes,
    /// Locks that keep a server from starting on the folder.
    _locks: Vec<File>,
}

impl StoppedFolder {
    /// Opens an existing folder. Fails with `conflict` if a server uses it.
    pub fn open(path: &Path) -> Result<Self> {
        let root = path.canonicalize().map_err(|error| FileError::io("open", path, error))?;
        if !root.is_dir() {
            return Err(FileError::NotAFolder(path.to_owned()).into());
        }
        origin::check(&root)?;

        let locks = folder::lock_unchanged(&root)?;
        let records = Journal::read_unchanged(&root.join(INTERNAL).join("journal"))?;
        Ok(Self { root, journal: records.into_iter().flatten().collect(), _locks: locks })
    }
}

#[async_trait]
impl Storage for StoppedFolder {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
    }

    async fn get(&self, _op: Op, key: &str) -> Result<Option<Entry>> {
        let value = match self.journal.get(key) {
            Some(value) => value.clone(),
            None => tree::read(&self.root, key)?,
        };
        Ok(value.map(Entry::hashed))
    }

    async fn list(&self, _op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
        let Page { mut keys, more } = tree::list(&self.root, prefix, after, limit)?;

        // The journal may have keys that the files lack.
        let later = self.journal.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let inside = later.map_while(|(key, _)| key.strip_prefix(prefix));
        let children = inside.filter_map(|rest| rest.split_inclusive('/').next());
        keys.extend(children.filter(|name| *name > after).map(str::to_owned));
        keys.sort_unstable();
        keys.dedup();

        let more = more || keys.len() > limit;
        keys.truncate(limit);
        Ok(Page { keys, more })
    }

    async fn apply(&self, _op: Op, _: &[Check], _: &[Write]) -> Result<Vec<Version>> {
        Err(Error::unsupported("writing to the folder of a stopped server"))
    }
}
