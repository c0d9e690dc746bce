//! Reads all keys or all entries of a cluster from any storage, in the byte order of the keys.
//! No scan returns a [foreign](crate::ownership) entry, or a [lock entry](is_lock_entry).
//!
//! A storage lists one folder and reads one value with each call. So a scan sends many calls at
//! the same time. Its memory depends on their number and on the depth of the folders, and not on
//! the number of entries. A scan is not a consistent view: it may or may not see concurrent writes.
//!
//! A scan fails if it can prove that a listing [omits entries](omissions).

use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use plugin_api::{EntryStream, Error, ErrorKind, Op, Result, Storage, key::check_key};
use tokio::task::JoinHandle;

use self::omissions::LARGE_FOLDER_KEYS;
use crate::{
    list_patiently,
    ownership::{Foreign, folders_of, has_own_prefix, is_lock_entry},
};

mod expected;
pub(crate) mod omissions;
pub(crate) mod probe;
#[cfg(test)]
mod tests;

/// Maximum time for reading one value.
const CALL_TIME_MAX: Duration = Duration::from_secs(60);
/// Page size for the folder that the scan has reached. It is large, because some storages read the
/// whole folder for each page.
const PAGE_NAMES: usize = if cfg!(test) { 1_000 } else { 100_000 };
/// Page size for the folders that the scan lists in advance.
const EARLY_PAGE_NAMES: usize = 128;
/// Number of waiting keys and folders among which the scan looks for folders to list in advance.
const LOOKAHEAD: usize = 1_024;
/// Size of the keys and values at which a batch of entries is complete, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// A scan over all keys of a cluster. After an error, the scan is incomplete and must be dropped.
pub struct KeyScan {
    reader: Reader,
    parallel: usize,
    /// The keys and folders that the scan has not handled yet, in the order of the keys.
    waiting: VecDeque<Waiting>,
    /// The last keys that the scan has returned, which tell whether a folder was large.
    recent: VecDeque<String>,
    foreign: Foreign,
}

/// The storage of a scan, with the settings that its tasks need.
#[derive(Clone)]
struct Reader {
    storage: Arc<dyn Storage>,
    /// Name of the storage backend for errors; empty if it is unknown.
    backend: Arc<str>,
    /// The key after which the scan has started. Empty for a scan from the beginning.
    start: Arc<str>,
    /// Whether a listing that omits entries fails the scan.
    is_strict: bool,
}

/// The arguments of one call of [`Storage::list`].
struct Listing {
    folder: String,
    after: String,
    limit: usize,
}

/// An item that a listing has returned and that the scan has not handled yet.
enum Waiting {
    Key(String),
    /// The names after `after` in a folder, which the scan has not listed yet.
    Folder {
        prefix: String,
        after: String,
    },
    /// An [expected] name that a listing lacks. It usually does not exist.
    Unlisted {
        listing: Arc<Listing>,
        name: String,
    },
    /// The position after the `last` name of a folder, according to a listing.
    End {
        listing: Arc<Listing>,
        last: String,
    },
    /// The folder of another cluster.
    Cluster(String),
    /// A foreign path: its name is no valid key, or it is a folder that the server may not read.
    Stray(String),
}

/// A scan over all entries of a cluster. It leaves out a key that is deleted before its value is
/// read. After an error, the scan is incomplete and must be dropped.
pub struct EntryScan {
    keys: KeyScan,
    /// Running reads, in the order of their keys. Each is a task, so that it also ends in time
    /// while the caller is busy.
    reads: VecDeque<ReadTask>,
    /// The value that stands for an entry which the storage reports as corrupt.
    corrupt_value: Option<Bytes>,
}

type ReadTask = JoinHandle<Result<Option<(String, Bytes)>>>;

// === impl Waiting ===

impl Waiting {
    /// Reports whether the item belongs to a folder or to one of its subfolders.
    fn is_in(&self, folder: &str) -> bool {
        match self {
            Self::Key(path) | Self::Cluster(path) | Self::Stray(path) => path.starts_with(folder),
            Self::Folder { prefix, .. } => prefix.starts_with(folder),
            Self::Unlisted { listing, .. } | Self::End { listing, .. } => {
                listing.folder.starts_with(folder)
            }
        }
    }
}

// === impl Foreign ===

impl Foreign {
    /// Finds the foreign entries outside the cluster's own prefixes. This usually takes one listing.
    pub async fn find(storage: &Arc<dyn Storage>) -> Result<Self> {
        let mut scan = KeyScan::new(Arc::clone(storage), 1);
        while let Some(first) = scan.waiting.front() {
            match first {
                Waiting::Folder { prefix, .. } if has_own_prefix(prefix) => {
                    scan.waiting.pop_front();
                }
                Waiting::Unlisted { .. } | Waiting::End { .. } => {
                    scan.waiting.pop_front();
                }
                _ => drop(scan.advance().await?),
            }
        }
        Ok(scan.foreign)
    }
}

// === impl KeyScan ===

impl KeyScan {
    /// Starts at the first key. At most `parallel` listings run at the same time.
    pub fn new(storage: Arc<dyn Storage>, parallel: usize) -> Self {
        Self::after(storage, parallel, "")
    }

    /// Starts after `key`, which need not exist.
    pub fn after(storage: Arc<dyn Storage>, parallel: usize, key: &str) -> Self {
        // The rest of each folder that contains `key` is waiting, the innermost folder first.
        let mut waiting = VecDeque::new();
        let mut prefix = String::new();
        let mut rest = key;
        while let Some((folder, inner)) = rest.split_once('/') {
            let after = format!("{folder}/");
            waiting.push_front(Waiting::Folder { prefix: prefix.clone(), after: after.clone() });
            prefix.push_str(&after);
            rest = inner;
        }
        waiting.push_front(Waiting::Folder { prefix, after: rest.to_owned() });

        Self {
            reader: Reader { storage, backend: "".into(), start: key.into(), is_strict: true },
            parallel: parallel.max(1),
            waiting,
            recent: VecDeque::new(),
            foreign: Foreign::default(),
        }
    }

    /// Sets the name of the storage backend, for the error about an incomplete listing.
    #[must_use]
    pub fn of_backend(mut self, name: &str) -> Self {
        self.reader.backend = name.into();
        self
    }

    /// Makes the scan return the omitted keys that it finds, instead of failing. This is for work that
    /// cannot stop halfway. Other keys may still be missing.
    #[must_use]
    pub fn tolerating_omissions(mut self) -> Self {
        self.reader.is_strict = false;
        self
    }

    /// Returns the next key, or `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<String>> {
        while !self.waiting.is_empty() {
            if let Some(key) = self.advance().await? {
                if self.recent.len() == LARGE_FOLDER_KEYS {
                    self.recent.pop_front();
                }
                self.recent.push_back(key.clone());
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    /// Returns the foreign entries that the scan has passed.
    pub fn foreign(&self) -> &Foreign {
        &self.foreign
    }

    /// Handles the first waiting item, and returns it if it is a key of the cluster.
    async fn advance(&mut self) -> Result<Option<String>> {
        let storage = self.reader.storage.as_ref();
        // These items stay in the queue, because `list_folders` takes them from there.
        let stays = |it: &Waiting| matches!(it, Waiting::Folder { .. } | Waiting::Unlisted { .. });
        match self.waiting.pop_front_if(|first| !stays(first)) {
            Some(Waiting::Key(key)) if is_lock_entry(&key) => {}
            // Such a key always belongs to this cluster. It is only examined for the warning about
            // another cluster inside this cluster's folders.
            Some(Waiting::Key(key)) if has_own_prefix(&key) => {
                if self.foreign.overlap.is_none() {
                    self.foreign.overlap = probe::overlap(storage, &key).await?;
                }
                return Ok(Some(key));
            }
            Some(Waiting::Key(key)) => {
                if probe::is_stray(storage, &key).await? {
                    self.foreign.add_stray(key);
                } else {
                    self.foreign.note_keyring(&key);
                    return Ok(Some(key));
                }
            }
            Some(Waiting::Stray(path)) => self.foreign.add_stray(path),
            Some(Waiting::Cluster(folder)) => {
                self.foreign.clusters.insert(folder);
            }
            Some(Waiting::End { listing, last }) => {
                Box::pin(self.end_folder(&listing, &last)).await?;
            }
            Some(Waiting::Folder { .. } | Waiting::Unlisted { .. }) | None => {
                self.list_folders().await?;
            }
        }
        Ok(None)
    }

    /// Checks that a folder really ends after the name `last`, and continues with any further names.
    async fn end_folder(&mut self, listing: &Listing, last: &str) -> Result<()> {
        let folder = listing.folder.as_str();
        self.reader.check_from_beginning(folder, last).await?;

        let is_large = self.recent.len() == LARGE_FOLDER_KEYS
            && self.recent.front().is_some_and(|key| key.starts_with(folder));
        if !is_large {
            return Ok(());
        }

        let rest = self.reader.find_rest(listing, last).await?;
        // The rest replaces the items for the expected names after `last`.
        while !rest.is_empty() && self.waiting.front().is_some_and(|item| item.is_in(folder)) {
            self.waiting.pop_front();
        }
        for item in rest.into_iter().rev() {
            self.waiting.push_front(item);
        }
        Ok(())
    }

    /// Replaces the first waiting folders by one page of their content, and looks for the unlisted
    /// names among them.
    async fn list_folders(&mut self) -> Result<()> {
        // Takes items from the front, and starts a listing for each folder. In `passed`, `None`
        // marks the position of a listing.
        let mut passed = Vec::new();
        let mut listings = Vec::new();
        while listings.len() < self.parallel && passed.len() < LOOKAHEAD {
            match self.waiting.pop_front() {
                None => break,
                Some(Waiting::Folder { prefix, after }) => {
                    let limit = if passed.is_empty() { PAGE_NAMES } else { EARLY_PAGE_NAMES };
                    let listing = Listing { folder: prefix, after, limit };
                    listings.push(tokio::spawn(list_unless_foreign(self.reader.clone(), listing)));
                    passed.push(None);
                }
                Some(Waiting::Unlisted { listing, name }) => {
                    listings.push(tokio::spawn(self.reader.clone().find_unlisted(listing, name)));
                    passed.push(None);
                }
                item => passed.push(item),
            }
        }

        // Puts the items back, the last one first, so that they keep their order.
        for item in passed.into_iter().rev() {
            if let Some(item) = item {
                self.waiting.push_front(item);
            } else if let Some(listing) = listings.pop() {
                for child in join_read(listing).await?.into_iter().rev() {
                    self.waiting.push_front(child);
                }
            }
        }
        Ok(())
    }
}

/// Returns the items for one page of a folder, or a single item for a folder that is unreadable or
/// belongs to another cluster.
async fn list_unless_foreign(reader: Reader, listing: Listing) -> Result<Vec<Waiting>> {
    let (storage, prefix) = (reader.storage.as_ref(), listing.folder.as_str());
    let mut listed = reader.page(&listing).await;
    if prefix.is_empty() || has_own_prefix(prefix) {
        return reader.items_of(listing, listed?).await;
    }

    if listed.as_ref().is_err_and(|error| error.kind == ErrorKind::PermissionDenied) {
        // A folder such as `lost+found` belongs to another user, and counts as foreign. But the
        // denial may also be general or temporary. So the root must be readable, and a second
        // attempt must fail.
        list_patiently(storage, "", "", 1).await?;
        listed = reader.page(&listing).await;
    }
    let page = match listed {
        Err(error) if error.kind == ErrorKind::PermissionDenied && listing.after.is_empty() => {
            return Ok(vec![Waiting::Stray(listing.folder)]);
        }
        listed => listed?,
    };

    // The test for another cluster follows the listing, so it also notices a cluster that has just
    // been initialized. The scan has already tested the outer folders, unless it has started inside
    // them.
    for folder in folders_of(prefix).filter(|it| *it == prefix || reader.start.starts_with(prefix))
    {
        if probe::is_cluster(storage, folder).await? {
            return Ok(vec![Waiting::Cluster(folder.to_owned())]);
        }
    }
    reader.items_of(listing, page).await
}

/// Classifies a name that the listing of `prefix` has returned.
fn classify(prefix: &str, name: &str) -> Waiting {
    let path = format!("{prefix}{name}");
    let folder = path.strip_suffix('/');

    if check_key(folder.unwrap_or(&path)).is_err() {
        Waiting::Stray(path)
    } else if folder.is_some() {
        Waiting::Folder { prefix: path, after: String::new() }
    } else {
        Waiting::Key(path)
    }
}

/// Reads an entry. Returns `None` if it is missing, and `corrupt_value`, if set, for a corrupt value.
async fn read_entry(
    storage: Arc<dyn Storage>,
    key: String,
    corrupt_value: Option<Bytes>,
) -> Result<Option<(String, Bytes)>> {
    let value = match storage.get(Op::within(CALL_TIME_MAX), &key).await {
        Err(error) if error.kind == ErrorKind::Corrupt => Some(corrupt_value.ok_or(error)?),
        entry => entry?.map(|entry| entry.value),
    };
    Ok(value.map(|value| (key, value)))
}

/// Waits for the result of a task that reads from the storage.
async fn join_read<T>(call: JoinHandle<Result<T>>) -> Result<T> {
    let interrupted = |_| Error::new(ErrorKind::Cancelled, "a read of the storage was interrupted");
    call.await.map_err(interrupted)?
}

// === impl EntryScan ===

impl EntryScan {
    /// Starts at the first entry. At most `parallel` reads and `parallel` listings run at the same
    /// time.
    pub fn new(storage: Arc<dyn Storage>, parallel: usize) -> Self {
        Self::after(storage, parallel, "")
    }

    /// Starts after `key`, which need not exist.
    pub fn after(storage: Arc<dyn Storage>, parallel: usize, key: &str) -> Self {
        Self {
            keys: KeyScan::after(storage, parallel, key),
            reads: VecDeque::new(),
            corrupt_value: None,
        }
    }

    /// Sets the name of the storage backend, for the error about an incomplete listing.
    #[must_use]
    pub fn of_backend(self, name: &str) -> Self {
        Self { keys: self.keys.of_backend(name), ..self }
    }

    /// Makes the scan return a corrupt entry with an empty value, and [tolerate
    /// omissions](KeyScan::tolerating_omissions), instead of failing.
    #[must_use]
    pub fn tolerating_faults(self) -> Self {
        Self { keys: self.keys.tolerating_omissions(), corrupt_value: Some(Bytes::new()), ..self }
    }

    /// Returns the foreign entries that the scan has passed.
    pub fn foreign(&self) -> &Foreign {
        self.keys.foreign()
    }

    /// Returns the next key with its value, or `None` after the last one.
    pub async fn next_entry(&mut self) -> Result<Option<(String, Bytes)>> {
        loop {
            while self.reads.len() < self.keys.parallel {
                let Some(key) = self.keys.next().await? else { break };
                let storage = self.keys.reader.storage.clone();
                let corrupt_value = self.corrupt_value.clone();
                self.reads.push_back(tokio::spawn(read_entry(storage, key, corrupt_value)));
            }

            let Some(read) = self.reads.pop_front() else { return Ok(None) };
            if let Some(entry) = join_read(read).await? {
                return Ok(Some(entry));
            }
        }
    }
}

#[async_trait]
impl EntryStream for EntryScan {
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES {
            let Some((key, value)) = self.next_entry().await? else { break };
            bytes += key.len() + value.len();
            batch.push((key, value));
        }
        Ok(batch)
    }
}
