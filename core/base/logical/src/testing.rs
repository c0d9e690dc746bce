//! An in-memory [`View`] for tests. Writes take effect at once, and commit hooks run on
//! [`Memory::commit`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Error, Page, PrefixView, Result, View};

type Effect = Box<dyn FnOnce() + Send>;

/// The value of an entry that cannot be read.
const DAMAGED: &[u8] = b"\0damaged";

/// In-memory storage with a single transaction.
#[derive(Default)]
pub struct Memory {
    entries: Mutex<BTreeMap<String, Bytes>>,
    effects: Mutex<Vec<Effect>>,
}

impl Memory {
    /// Runs the commit hooks.
    pub fn commit(&self) {
        let effects = std::mem::take(&mut *lock(&self.effects));
        effects.into_iter().for_each(|effect| effect());
    }

    /// Returns a storage with the same entries and no commit hooks.
    pub fn fork(&self) -> Self {
        Self { entries: Mutex::new(self.entries()), effects: Mutex::default() }
    }

    /// Makes an existing entry unreadable, as a flipped bit does.
    #[track_caller]
    pub fn damage(&self, key: &str) {
        let old = lock(&self.entries).insert(key.to_owned(), Bytes::from_static(DAMAGED));
        assert!(old.is_some(), "there is no entry {key}");
    }

    /// Returns all entries.
    pub fn entries(&self) -> BTreeMap<String, Bytes> {
        lock(&self.entries).clone()
    }

    /// Returns all keys of the in-memory storage in order.
    pub fn keys(&self) -> Vec<String> {
        lock(&self.entries).keys().cloned().collect()
    }
}

#[async_trait]
impl View for Memory {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        match lock(&self.entries).get(key).cloned() {
            Some(value) if value == DAMAGED => Err(Error::damaged(key, "a test has damaged it")),
            value => Ok(value),
        }
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.get(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let entries = lock(&self.entries);
        let below = entries.keys().filter_map(|key| key.strip_prefix(prefix));
        let names: BTreeSet<String> = below
            .map(|rest| match rest.split_once('/') {
                Some((folder, _)) => format!("{folder}/"),
                None => rest.to_owned(),
            })
            .filter(|name| name.as_str() > after)
            .collect();
        let limit = if limit == 0 { usize::MAX } else { limit };
        let more = names.len() > limit;
        Ok(Page { keys: names.into_iter().take(limit).collect(), more })
    }

    fn seen(&self, key: &str) -> Option<Bytes> {
        lock(&self.entries).get(key).cloned()
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        lock(&self.entries).insert(key.to_owned(), value);
        Ok(())
    }

    fn delete(&self, key: &str) -> Result<()> {
        lock(&self.entries).remove(key);
        Ok(())
    }

    fn on_commit(&self, effect: Effect) {
        lock(&self.effects).push(effect);
    }

    fn local(&self) -> PrefixView<'_> {
        PrefixView::local_of(self)
    }
}

/// Locks a mutex, even if a test has panicked while it held the lock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
