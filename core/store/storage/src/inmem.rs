//! A storage in memory, for development and tests. Its data is lost when it is dropped. Several
//! nodes of one process may share it.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use async_trait::async_trait;
use parking_lot::RwLock;
use plugin_api::{
    Account, Capabilities, Check, Entry, Error, Op, Opened, Page, Placement, Properties, Provider,
    Result, Settings, Storage, Version, Write, key,
};

use crate::InmemLock;

#[cfg(test)]
mod tests;

/// Maximum number of writes in one batch of the in-memory storage.
const BATCH_OPS_MAX: usize = 100_000;
/// Maximum size of all keys and values in one batch, in bytes.
const BATCH_BYTES_MAX: usize = 64 << 20;
/// Maximum number of names in one page of a listing. Writes wait while a page is listed.
const PAGE_MAX: usize = 4096;

/// A storage in memory.
pub struct Inmem {
    content: RwLock<Content>,
    capabilities: Capabilities,
}

#[derive(Default)]
struct Content {
    entries: BTreeMap<Box<str>, Entry>,
    /// Number of batches that the in-memory storage has applied. It is the version of the entries
    /// that the last batch wrote.
    revision: u64,
}

/// Provider of `storage "inmem"`. Each call of `open` creates an empty storage. With `ha_enabled =
/// true` it also creates an HA lock.
pub struct InmemProvider;

// === impl Inmem ===

impl Inmem {
    /// Creates an empty in-memory storage with the default limits.
    pub fn new() -> Self {
        let capabilities =
            Capabilities::basic().with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX).with_checks();
        Self { content: RwLock::default(), capabilities }
    }

    /// Creates an empty storage with this maximum length of a value, in bytes.
    pub fn with_max_value_bytes(bytes: usize) -> Self {
        let mut inmem = Self::new();
        let key_bytes = inmem.capabilities.max_key_bytes;
        inmem.capabilities = inmem.capabilities.with_entry_limits(key_bytes, bytes);
        inmem
    }
}

impl Default for Inmem {
    fn default() -> Self {
        Self::new()
    }
}

#[async_trait]
impl Storage for Inmem {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, _op: Op, key: &str) -> Result<Option<Entry>> {
        key::check_key(key)?;
        Ok(self.content.read().entries.get(key).cloned())
    }

    async fn list(&self, _op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
        Ok(children(&self.content.read().entries, prefix, after, limit))
    }

    async fn apply(&self, _op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch(checks, writes)?;
        let mut content = self.content.write();
        let Content { entries, revision } = &mut *content;

        let holds = |check: &Check| check.holds(entries.get(check.key()).map(|it| &it.version));
        if let Some(failed) = checks.iter().position(|check| !holds(check)) {
            return Err(Error::check_failed(failed));
        }

        *revision += 1;
        let version = Version::from(*revision);
        Ok(writes.iter().map(|write| apply_write(entries, write, version)).collect())
    }
}

/// Applies one write, and returns the version that its key has afterwards.
fn apply_write(
    entries: &mut BTreeMap<Box<str>, Entry>,
    write: &Write,
    version: Version,
) -> Version {
    match write {
        Write::Put(key, value) => {
            entries.insert(key.as_str().into(), Entry { value: value.clone(), version });
            version
        }
        Write::Delete(key) => {
            entries.remove(key.as_str());
            Version::NONE
        }
    }
}

/// Returns one page of the children of `prefix`.
///
/// The search skips the keys inside each subfolder, so the size of a subfolder does not matter.
fn children(entries: &BTreeMap<Box<str>, Entry>, prefix: &str, after: &str, limit: usize) -> Page {
    let mut page = Page::default();
    let mut from = Bound::Included(format!("{prefix}{after}"));
    loop {
        let start = from.as_ref().map(String::as_str);
        let Some((key, _)) = entries.range::<str, _>((start, Bound::Unbounded)).next() else {
            return page;
        };
        let Some(rest) = key.strip_prefix(prefix) else {
            return page;
        };

        let name = match rest.find('/') {
            Some(slash) => rest.get(..=slash).unwrap_or(rest),
            None => rest,
        };
        if name > after {
            if page.keys.len() == limit {
                page.more = true;
                return page;
            }
            page.keys.push(name.to_owned());
        }

        from = match name.strip_suffix('/') {
            // '0' follows '/' in ASCII, so this is the first possible key after the subtree.
            Some(folder) => Bound::Included(format!("{prefix}{folder}0")),
            None => Bound::Excluded(key.to_string()),
        };
    }
}

// === impl InmemProvider ===

#[async_trait]
impl Provider for InmemProvider {
    fn name(&self) -> &str {
        "inmem"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn properties(&self) -> Properties {
        Properties::new(Placement::Memory).without_group_commit()
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let ha_enabled = settings.take_bool("ha_enabled")?.unwrap_or_default();
        settings.finish()?;
        Ok(Opened {
            storage: Some(Arc::new(Inmem::new())),
            ha_lock: ha_enabled.then(|| Arc::new(InmemLock::new()) as _),
            ..Opened::default()
        })
    }
}
