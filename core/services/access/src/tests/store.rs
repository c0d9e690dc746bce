//! A store in memory with transactions that detect conflicts, like those of the barrier.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use bytes::Bytes;
use logical::{Page, PrefixView, Result, View};
use parking_lot::Mutex;

/// Size of all values that a transaction reports to have room for, in bytes.
const ROOM_BYTES: usize = 64 << 10;

/// An in-memory test store. Each value has the number of the commit that has written it.
#[derive(Clone, Default)]
pub(crate) struct Store {
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    keys: BTreeMap<String, (u64, Bytes)>,
    commits: u64,
    reads: u64,
}

/// A transaction on the test store.
pub(crate) struct Transaction {
    store: Store,
    state: Mutex<State>,
    /// Simulated concurrent writer: a storage key, and another transaction that commits when this
    /// transaction reads the key.
    other: Mutex<Option<(String, Box<Self>)>>,
}

#[derive(Default)]
struct State {
    reads: BTreeMap<String, Option<(u64, Bytes)>>,
    writes: BTreeMap<String, Option<Bytes>>,
    effects: Vec<Box<dyn FnOnce() + Send>>,
}

/// A value that the transaction has read was changed.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Conflict;

/// The part of a transaction that belongs to one namespace.
struct NamespaceView<'a>(&'a Transaction, PrefixView<'a>);

#[async_trait]
impl View for NamespaceView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.1.get(key).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.1.peek(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.1.list(prefix, after, limit).await
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        self.1.put(key, value)
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.1.delete(key)
    }

    fn local(&self) -> PrefixView<'_> {
        PrefixView::local_of(self)
    }

    fn in_namespace(&self, storage_prefix: &str) -> Result<Box<dyn View + '_>> {
        self.0.in_namespace(storage_prefix)
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.0.on_commit(effect);
    }
}

impl Store {
    pub(crate) fn begin(&self) -> Transaction {
        Transaction { store: self.clone(), state: Mutex::default(), other: Mutex::default() }
    }

    /// Returns the test store's keys below a prefix.
    pub(crate) fn keys(&self, prefix: &str) -> Vec<String> {
        let shared = self.shared.lock();
        shared.keys.keys().filter(|key| key.starts_with(prefix)).cloned().collect()
    }

    /// Returns the number of reads from the test store.
    pub(crate) fn reads(&self) -> u64 {
        self.shared.lock().reads
    }

    /// Reports whether any value in the test store contains this text.
    pub(crate) fn contains_text(&self, text: &str) -> bool {
        let shared = self.shared.lock();
        shared.keys.iter().any(|(key, (_, value))| {
            key.contains(text) || String::from_utf8_lossy(value).contains(text)
        })
    }
}

impl Transaction {
    /// Arranges that another transaction commits just before this transaction reads `key`.
    pub(crate) fn before(self, key: &str, other: Self) -> Self {
        Self { other: Mutex::new(Some((key.to_owned(), Box::new(other)))), ..self }
    }

    /// Commits the transaction. Returns the number of writes.
    pub(crate) fn commit(self) -> Result<usize, Conflict> {
        let state = self.state.into_inner();
        let count = state.writes.len();
        if count > 0 {
            let mut shared = self.store.shared.lock();
            let same = |(key, read): (&String, &Option<(u64, Bytes)>)| {
                shared.keys.get(key).map(|(commit, _)| *commit)
                    == read.as_ref().map(|(commit, _)| *commit)
            };
            if !state.reads.iter().all(same) {
                return Err(Conflict);
            }
            shared.commits += 1;
            let commit = shared.commits;
            for (key, value) in state.writes {
                match value {
                    Some(value) => drop(shared.keys.insert(key, (commit, value))),
                    None => drop(shared.keys.remove(&key)),
                }
            }
        }
        state.effects.into_iter().for_each(|effect| effect());
        Ok(count)
    }
}

#[async_trait]
impl View for Transaction {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        let mut state = self.state.lock();
        if let Some(written) = state.writes.get(key) {
            return Ok(written.clone());
        }
        let read = state.reads.entry(key.to_owned()).or_insert_with(|| {
            let mut shared = self.store.shared.lock();
            shared.reads += 1;
            shared.keys.get(key).cloned()
        });
        Ok(read.as_ref().map(|(_, value)| value.clone()))
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        let other = self.other.lock().take_if(|(watched, _)| watched == key);
        if let Some((_, other)) = other {
            assert!(other.commit().is_ok());
        }
        let state = self.state.lock();
        if let Some(written) = state.writes.get(key) {
            return Ok(written.clone());
        }
        if let Some(read) = state.reads.get(key) {
            return Ok(read.as_ref().map(|(_, value)| value.clone()));
        }
        let mut shared = self.store.shared.lock();
        shared.reads += 1;
        Ok(shared.keys.get(key).map(|(_, value)| value.clone()))
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let state = self.state.lock();
        let mut keys: BTreeSet<String> = {
            let mut shared = self.store.shared.lock();
            shared.reads += 1;
            shared.keys.keys().cloned().collect()
        };
        for (key, written) in &state.writes {
            match written {
                Some(_) => drop(keys.insert(key.clone())),
                None => drop(keys.remove(key)),
            }
        }
        let name = |key: &String| {
            let rest = key.strip_prefix(prefix)?;
            Some(match rest.split_once('/') {
                Some((folder, _)) => format!("{folder}/"),
                None => rest.to_owned(),
            })
        };
        let names: BTreeSet<String> = keys.iter().filter_map(name).collect();
        let mut names: Vec<String> =
            names.into_iter().filter(|name| name.as_str() > after).collect();
        let more = limit > 0 && names.len() > limit;
        if more {
            names.truncate(limit);
        }
        Ok(Page { keys: names, more })
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        self.state.lock().writes.insert(key.to_owned(), Some(value));
        Ok(())
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.state.lock().writes.insert(key.to_owned(), None);
        Ok(())
    }

    fn local(&self) -> PrefixView<'_> {
        PrefixView::local_of(self)
    }

    fn in_namespace(&self, storage_prefix: &str) -> Result<Box<dyn View + '_>> {
        Ok(Box::new(NamespaceView(self, PrefixView::new(self, storage_prefix.to_owned()))))
    }

    fn value_room(&self) -> usize {
        ROOM_BYTES.saturating_sub(self.state.lock().writes.values().flatten().map(Bytes::len).sum())
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        self.state.lock().effects.push(effect);
    }
}
