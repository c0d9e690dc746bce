//! Transactions: reads go to the store, writes are buffered, and one commit writes them all.
//!
//! The commit checks that the values which the transaction has read are unchanged. It does not
//! check listings: a new name in a folder is no conflict.

mod commit;
mod keys;
mod limits;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{Check, Page, Write};

use crate::{
    Barrier, Claim, ReadSet, Result,
    found::{Found, Value},
    listing::{self, PageRequest},
    rotate::KeyChange,
};

/// Callback that runs after a successful commit.
pub type Callback = Box<dyn FnOnce() + Send>;

/// Reads and buffered writes of one request. Several tasks may share a transaction.
///
/// Nothing is written before [`commit`](Self::commit).
pub struct Transaction {
    barrier: Barrier,
    claim: Option<Claim>,
    /// The commit checks only the claim (fencing token), and not the values that were read.
    claim_only: bool,
    is_replicated: bool,
    /// Number of times that the result of [`writes_max`](Self::writes_max) is halved.
    halvings: u32,
    read_set: Option<Arc<ReadSet>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    reads: BTreeMap<String, FirstRead>,
    writes: BTreeMap<String, Option<Bytes>>,
    /// Preconditions on unencrypted storage entries that the transaction's commit includes.
    plain_checks: Vec<Check>,
    /// Writes of unencrypted entries that the transaction's commit includes.
    plain_writes: Vec<Write>,
    /// The change of the keyring that the commit makes, if any.
    keys: Option<Box<KeyChange>>,
    /// SHA-256 hash of the first root key that the transaction has read. A copy of the key would
    /// survive sealing.
    root_key_hash: Option<[u8; 32]>,
    callbacks: Vec<Callback>,
    may_use_reserve: bool,
}

/// The value that a transaction has read first for a key. `None` if the key was absent.
type FirstRead = Option<Value>;

// === impl Barrier ===

impl Barrier {
    /// Begins a transaction on the barrier.
    pub fn begin(&self) -> Transaction {
        Transaction {
            barrier: self.clone(),
            claim: None,
            claim_only: false,
            is_replicated: false,
            halvings: 0,
            read_set: None,
            state: Mutex::default(),
        }
    }
}

// === impl Transaction ===

impl Transaction {
    /// Makes the commit check this claim (fencing token). It fails with
    /// [`Error::Deposed`](crate::Error::Deposed) if another activation has replaced the claim.
    #[must_use]
    pub fn with_claim(self, claim: Option<Claim>) -> Self {
        Self { claim, ..self }
    }

    /// Makes the commit check only the claim (fencing token), and not the values that were read. So
    /// the transaction may read more keys than the storage checks in one batch.
    ///
    /// An activation uses this before it serves requests, when nothing else writes under its claim.
    /// Without a claim this has no effect.
    #[must_use]
    pub fn without_read_checks(self) -> Self {
        Self { claim_only: self.claim.is_some(), ..self }
    }

    /// Marks the writes as coming from the primary cluster. A secondary refuses other writes of the
    /// data that it receives, with [`Error::Replicated`](crate::Error::Replicated).
    #[must_use]
    pub fn replicated(self) -> Self {
        Self { is_replicated: true, ..self }
    }

    /// Halves [`writes_max`](Self::writes_max) for each failure of earlier attempts. A storage may
    /// have a limit that it cannot declare, such as one on the size of deleted values.
    #[must_use]
    pub fn after_failures(self, failures: u32) -> Self {
        Self { halvings: failures, ..self }
    }

    /// Makes the transaction record each key that it reads and each prefix that it lists.
    #[must_use]
    pub fn recording(self, reads: Arc<ReadSet>) -> Self {
        Self { read_set: Some(reads), ..self }
    }

    /// Lets the commit use the space that a full storage keeps for revocations. A commit that only
    /// deletes may always use this space.
    pub fn allow_reserve(&self) {
        self.state.lock().may_use_reserve = true;
    }

    /// Returns the set in which the transaction records its reads, if it has one.
    pub const fn read_set(&self) -> Option<&Arc<ReadSet>> {
        self.read_set.as_ref()
    }

    /// Returns the value of a key: the one that this transaction has written, or else the one that
    /// it has read first.
    pub async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        if let Some(known) = self.written_or_read(key) {
            return self.plaintext(key, known);
        }

        self.add_to_read_set(key);
        let found = self.barrier.load_encrypted(key).await?;

        // A damaged value is recorded too, so that a commit which replaces it checks its version.
        let found = found.map(|value| value.decrypted(&self.barrier, key));
        let known = self.state.lock().record(key, found);
        self.plaintext(key, known)
    }

    /// Reads a key like [`get`](Self::get), but does not decrypt its value yet. The caller may find
    /// its parsed form in the cache.
    pub fn find<'a>(&'a self, key: &'a str) -> impl Future<Output = Result<Option<Found<'a>>>> {
        self.find_or_peek(key, false)
    }

    /// Works like [`find`](Self::find). If `peeks` is set, the commit does not check the value, as
    /// after [`peek`](Self::peek).
    pub async fn find_or_peek<'a>(
        &'a self,
        key: &'a str,
        peeks: bool,
    ) -> Result<Option<Found<'a>>> {
        let found = |value| Found { barrier: &self.barrier, key, value };
        if let Some(known) = self.written_or_read(key) {
            return Ok(known.map(found));
        }

        self.add_to_read_set(key);
        let stored = self.barrier.load_encrypted(key).await?;

        // Another task may have written or read the key in the meantime.
        let mut state = self.state.lock();
        let value = if peeks {
            state.written_or_read(key).unwrap_or(stored)
        } else {
            state.record(key, stored)
        };
        Ok(value.map(found))
    }

    /// Returns the value of a key like [`get`](Self::get), but the commit does not check it. A
    /// second call may return another value.
    pub async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        if let Some(known) = self.written_or_read(key) {
            return self.plaintext(key, known);
        }

        self.add_to_read_set(key);
        let found = self.barrier.get(key).await?;

        // Another task may have written the key in the meantime.
        match self.written_or_read(key) {
            Some(known) => self.plaintext(key, known),
            None => Ok(found),
        }
    }

    /// Returns the value that this transaction has written or read, unless it is damaged. Never
    /// reads the storage.
    pub fn seen(&self, key: &str) -> Option<Bytes> {
        self.plaintext(key, self.written_or_read(key)?).ok()?
    }

    /// Buffers a storage write until the transaction commits.
    pub fn put(&self, key: &str, value: impl Into<Bytes>) {
        self.state.lock().writes.insert(key.to_owned(), Some(value.into()));
    }

    /// Buffers the deletion of a storage key.
    pub fn delete(&self, key: &str) {
        self.state.lock().writes.insert(key.to_owned(), None);
    }

    /// Buffers the write of an unencrypted entry, such as a record of the seal. The commit fails if
    /// the check does not hold.
    pub fn write_plain(&self, check: Check, write: Write) {
        let mut state = self.state.lock();
        state.plain_checks.push(check);
        state.plain_writes.push(write);
    }

    /// Buffers the write of an unencrypted entry whose version the storage cannot read.
    pub fn overwrite_plain(&self, write: Write) {
        self.state.lock().plain_writes.push(write);
    }

    /// Makes the commit fail if the check of an unencrypted entry does not hold.
    pub fn check_plain(&self, check: Check) {
        self.state.lock().plain_checks.push(check);
    }

    /// Lists the names below a prefix as they will be after the commit. Otherwise this works like
    /// [`Storage::list`](plugin_api::Storage::list).
    pub async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        if let Some(reads) = &self.read_set {
            reads.add_prefix(prefix);
        }
        let changes = listing::changes(&self.state.lock().writes, prefix);
        let request = PageRequest { prefix, after, limit };
        listing::merged(self.barrier.lister()?, &changes, request).await
    }

    /// Adds a callback that runs after a successful commit. Callbacks run in the order in which
    /// they were added.
    ///
    /// A callback must neither block nor panic.
    pub fn on_commit(&self, callback: Callback) {
        self.state.lock().callbacks.push(callback);
    }

    /// Returns the keys below a prefix to which the commit would write values.
    pub fn puts_below(&self, prefix: &str) -> Vec<String> {
        let changes = listing::changes(&self.state.lock().writes, prefix);
        changes.into_iter().filter_map(|(key, is_put)| is_put.then_some(key)).collect()
    }

    /// Returns the results of `select` for the keys and values that the commit would write. `select`
    /// must not use the transaction.
    pub fn filter_puts<T>(&self, select: impl Fn(&str, &[u8]) -> Option<T>) -> Vec<T> {
        let state = self.state.lock();
        state.writes.iter().filter_map(|(key, value)| select(key, value.as_deref()?)).collect()
    }

    /// Reports whether the commit would write or delete a key that `matches`.
    pub fn changes_any(&self, matches: impl Fn(&str) -> bool) -> bool {
        self.state.lock().writes.iter().any(|(key, _)| matches(key))
    }

    /// Passes each key whose value the commit checks, and whether the commit would write a new value
    /// to it. `visit` must not use the transaction.
    pub fn visit_reads(&self, mut visit: impl FnMut(&str, bool)) {
        let state = self.state.lock();
        for key in state.reads.keys() {
            visit(key, state.writes.get(key).is_some_and(Option::is_some));
        }
    }

    /// Reports whether the buffered writes only delete keys that do not exist. An unreadable key
    /// counts as existing. The commit does not check these reads.
    pub async fn changes_no_value(&self) -> bool {
        let changes = listing::changes(&self.state.lock().writes, "");
        for (key, is_put) in changes {
            if is_put || !matches!(self.barrier.load_encrypted(&key).await, Ok(None)) {
                return false;
            }
        }
        true
    }

    /// Reports whether the commit would write anything.
    pub fn has_writes(&self) -> bool {
        self.state.lock().has_writes()
    }

    fn add_to_read_set(&self, key: &str) {
        if let Some(reads) = &self.read_set {
            reads.add_key(key);
        }
    }

    fn written_or_read(&self, key: &str) -> Option<Option<Value>> {
        self.state.lock().written_or_read(key)
    }

    fn plaintext(&self, key: &str, value: Option<Value>) -> Result<Option<Bytes>> {
        value.map(|value| value.plaintext(&self.barrier, key)).transpose()
    }
}

// === impl State ===

impl State {
    fn has_writes(&self) -> bool {
        !self.writes.is_empty() || !self.plain_writes.is_empty() || self.keys.is_some()
    }

    /// Returns the value of a key that this transaction has written or read. The outer `None` means
    /// that it has done neither.
    fn written_or_read(&self, key: &str) -> Option<Option<Value>> {
        match self.writes.get(key) {
            Some(written) => Some(written.clone().map(Value::Written)),
            None => self.reads.get(key).cloned(),
        }
    }

    /// Records a read, and returns the value that the transaction has for the key. Another task may
    /// have written or read the key in the meantime.
    fn record(&mut self, key: &str, found: FirstRead) -> Option<Value> {
        let first = self.reads.entry(key.to_owned()).or_insert(found);
        match self.writes.get(key) {
            Some(written) => written.clone().map(Value::Written),
            None => first.clone(),
        }
    }
}
