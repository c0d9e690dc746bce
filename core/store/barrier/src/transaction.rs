//! Transactions: reads go to the store, writes are buffered, and one commit writes them all.
//!
//! The commit checks that the values which the transaction has read are unchanged. It does not
//! check listings: a new name in a folder is no conflict.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use crypto::{RootKey, sha256};
use jiff::Timestamp;
use parking_lot::Mutex;
use plugin_api::{Check, Page, Write};

use crate::{
    Barrier, Claim, ReadSet, Result, RotationChange, Stream,
    commit::Batch,
    detached::detached,
    entry::OVERHEAD,
    found::{Found, Value},
    keyring::UPGRADES,
    listing::{self, PageRequest},
    root_key::RootKeyChange,
    rotate::KeyChange,
};

/// Maximum number of keyring upgrade entries that one transaction deletes.
const UPGRADES_MAX: usize = 64;
/// Number of writes below which large work makes no progress. The revocation of a token needs five.
const WRITES_MIN: usize = 6;
/// Bytes of a commit that remain beside its largest value, for the storage keys and small records.
const SMALL_WRITES_BYTES: usize = 8 << 10;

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
        if let Some(known) = self.known(key) {
            return self.plaintext(key, known);
        }
        self.record_key(key);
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

    /// Works like [`find`](Self::find). If `peeks` is set, the commit does not check the value.
    pub async fn find_or_peek<'a>(
        &'a self,
        key: &'a str,
        peeks: bool,
    ) -> Result<Option<Found<'a>>> {
        let found = |value| Found { barrier: &self.barrier, key, value };
        if let Some(known) = self.known(key) {
            return Ok(known.map(found));
        }
        self.record_key(key);
        let stored = self.barrier.load_encrypted(key).await?;
        let mut state = self.state.lock();
        let value =
            if peeks { state.known(key).unwrap_or(stored) } else { state.record(key, stored) };
        Ok(value.map(found))
    }

    /// Returns the value of a key like [`get`](Self::get), but the commit does not check it. A
    /// second call may return another value.
    pub async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        if let Some(known) = self.known(key) {
            return self.plaintext(key, known);
        }
        self.record_key(key);
        let found = self.barrier.get(key).await?;
        // Another task may have written the key in the meantime.
        self.known(key).map_or(Ok(found), |known| self.plaintext(key, known))
    }

    /// Returns the value that this transaction has written or read, unless it is damaged. Never
    /// reads the storage.
    pub fn seen(&self, key: &str) -> Option<Bytes> {
        self.plaintext(key, self.known(key)?).ok()?
    }

    /// Buffers a storage write until the transaction commits.
    pub fn put(&self, key: &str, value: impl Into<Bytes>) {
        self.state.lock().writes.insert(key.to_owned(), Some(value.into()));
    }

    /// Buffers the deletion of a storage key.
    pub fn delete(&self, key: &str) {
        self.state.lock().writes.insert(key.to_owned(), None);
    }

    /// Returns the number of writes that a large piece of work may use in this transaction. A quarter
    /// of the storage's limit remains for the claim and the other records of the request.
    pub fn writes_max(&self) -> usize {
        let most = self.barrier.inner.store.limits.max_batch_ops / 4 * 3;
        most.checked_shr(self.halvings).unwrap_or(0).max(WRITES_MIN)
    }

    /// Returns the size in bytes of the largest plaintext that fits into a commit whose other writes
    /// are small.
    pub fn value_bytes_max(&self) -> usize {
        let limits = &self.barrier.inner.store.limits;
        let in_batch = limits.max_batch_bytes.saturating_sub(SMALL_WRITES_BYTES);
        limits.max_value_bytes.min(in_batch).saturating_sub(OVERHEAD)
    }

    /// Returns the size in bytes of the largest plaintext that fits beside the buffered writes, and
    /// that each replication secondary can store.
    pub fn value_room(&self) -> usize {
        let size = |(key, value): (&String, &Option<Bytes>)| {
            key.len() + value.as_ref().map_or(0, |it| it.len() + OVERHEAD)
        };
        let used: usize = self.state.lock().writes.iter().map(size).sum();
        let batch_bytes = self.barrier.inner.store.limits.max_batch_bytes;
        let in_batch = batch_bytes.saturating_sub(used + SMALL_WRITES_BYTES + OVERHEAD);
        let room = self.value_bytes_max().min(in_batch);
        let log = self.claim.as_ref().and_then(Claim::stream).and_then(Stream::log);
        let Some(log) = log else { return room };
        let least = log.entry_limits();
        room.min(least.value_bytes).min(least.entry_bytes.saturating_sub(SMALL_WRITES_BYTES))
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

    /// Returns the present root key, for a new record of a seal. A commit with writes fails with a
    /// conflict if the stored keyring has another root key by then.
    pub fn root_key(&self) -> Result<RootKey> {
        let root_key = self.barrier.with_keyring(|keyring| Ok(keyring.root_key().clone()))?;
        self.state.lock().root_key_hash.get_or_insert_with(|| sha256(root_key.expose()));
        Ok(root_key)
    }

    /// Replaces the root key. `records` are the unencrypted entries from which the seal recovers
    /// the new root key. The commit fails with a conflict if one of their checks does not hold.
    ///
    /// If the commit fails, the old root key is still valid, unless the error has `maybe_applied`
    /// set.
    pub fn change_root_key(&self, root_key: RootKey, records: Vec<(Check, Write)>) {
        self.change_keys(|change| change.root_key = Some(RootKeyChange { root_key, records }));
    }

    /// Adds a new active barrier key. It encrypts all later commits; the old keys still decrypt.
    pub fn rotate(&self, now: Timestamp) {
        self.change_keys(|change| change.rotate = Some(now));
    }

    /// Changes the key rotation settings. Returns
    /// [`Error::RotationConfig`](crate::Error::RotationConfig) if a value is out of range.
    pub fn configure_rotation(&self, rotation: RotationChange) -> Result<()> {
        rotation.check()?;
        self.change_keys(|change| change.rotation = rotation);
        Ok(())
    }

    /// Stores the keyring's encryption count if it has changed. The active node calls this every
    /// few minutes.
    pub fn persist_counters(&self) -> Result<()> {
        if self.barrier.with_keyring(|keyring| Ok(keyring.has_unsaved_count()))? {
            self.change_keys(|_| {});
        }
        Ok(())
    }

    /// Deletes old keyring upgrade entries. The active node calls this some minutes after a
    /// rotation. A standby that has not read the entries by then reads the keyring instead.
    pub async fn remove_upgrades(&self) -> Result<()> {
        for name in self.list(UPGRADES, "", UPGRADES_MAX.min(self.writes_max())).await?.keys {
            self.delete(&format!("{UPGRADES}{name}"));
        }
        Ok(())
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

    /// Reports whether any value that this transaction has read has changed since. A handler may
    /// then have read inconsistent entries, which can cause an internal error.
    pub async fn is_outdated(&self) -> Result<bool> {
        let reads: Vec<_> = self.state.lock().reads.iter().map(unchanged_read).collect();
        for check in reads {
            if !self.barrier.inner.store.holds(&check).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Commits a transaction that has no writes, which only runs its callbacks. Returns `false` and
    /// does nothing if it has writes.
    pub fn commit_if_read_only(&mut self) -> bool {
        let state = self.state.get_mut();
        let is_read_only = !state.has_writes();
        if is_read_only {
            state.callbacks.drain(..).for_each(|callback| callback());
        }
        is_read_only
    }

    /// Does all writes or none, then runs the callbacks. A commit continues even if this future is
    /// dropped.
    ///
    /// After [`Error::Conflict`](crate::Error::Conflict) a value that was read has changed. The
    /// caller runs the handler again, in a new transaction.
    ///
    /// After [`Error::Storage`](crate::Error::Storage) with `maybe_applied` the outcome is unknown.
    /// The callbacks have not run, so the caller must drop its cached copies of the written keys.
    pub async fn commit(mut self) -> Result<()> {
        if self.commit_if_read_only() {
            return Ok(());
        }
        let Self { barrier, claim, claim_only, is_replicated, state, .. } = self;
        let state = state.into_inner();
        detached(async move {
            let State { reads, writes, plain_checks, plain_writes, callbacks, .. } = state;
            let stream = claim.as_ref().and_then(Claim::stream);
            let log = stream.and_then(Stream::log).cloned();
            let claim = claim.as_ref().map(Claim::check);
            let mut batch = Batch { claim, log, is_replicated, ..Batch::default() };
            if !claim_only {
                batch.checks.extend(reads.iter().map(unchanged_read));
            }
            for (key, value) in writes {
                batch.writes.push(barrier.encrypt_write(key, value)?);
            }
            batch.checks.extend(plain_checks);
            batch.writes.extend(plain_writes);
            let tracked = stream.map(|stream| stream.track(&batch.writes, state.keys.is_some()));
            let may_use_reserve = state.may_use_reserve
                || batch.writes.iter().all(|it| matches!(it, Write::Delete(_)));
            let committed = match (state.keys, state.root_key_hash) {
                (None, None) if may_use_reserve => {
                    Box::pin(barrier.commit_with_reserve(batch)).await
                }
                (None, None) => barrier.commit(batch).await.map(drop),
                // This rare step is boxed, because it would make the future of each commit large.
                (change, hash) => {
                    Box::pin(barrier.commit_keys(change.map(|it| *it), hash, batch)).await
                }
            };
            if committed.is_ok() {
                callbacks.into_iter().for_each(|callback| callback());
            }
            // A standby may return the new values only when the caches of this node have them too.
            if let Some(tracked) = tracked {
                tracked.finish(&committed);
            }
            committed
        })
        .await
    }

    fn record_key(&self, key: &str) {
        if let Some(reads) = &self.read_set {
            reads.add_key(key);
        }
    }

    fn known(&self, key: &str) -> Option<Option<Value>> {
        self.state.lock().known(key)
    }

    fn plaintext(&self, key: &str, value: Option<Value>) -> Result<Option<Bytes>> {
        value.map(|value| value.plaintext(&self.barrier, key)).transpose()
    }

    /// Records a keyring change that takes effect when the transaction commits.
    fn change_keys(&self, change: impl FnOnce(&mut KeyChange)) {
        change(self.state.lock().keys.get_or_insert_default());
    }
}

/// Returns the check that a key still has the value that was read.
fn unchanged_read((key, found): (&String, &FirstRead)) -> Check {
    match found.as_ref().and_then(Value::source) {
        None => Check::Absent(key.clone()),
        Some(source) => Check::VersionIs(key.clone(), source.stamp.version),
    }
}

// === impl State ===

impl State {
    fn has_writes(&self) -> bool {
        !self.writes.is_empty() || !self.plain_writes.is_empty() || self.keys.is_some()
    }

    /// Returns the value of a key that this transaction has written or read. The outer `None` means
    /// that it has done neither.
    fn known(&self, key: &str) -> Option<Option<Value>> {
        match self.writes.get(key) {
            Some(written) => Some(written.clone().map(Value::Written)),
            None => self.reads.get(key).cloned(),
        }
    }

    /// Records a read, and returns the value that the transaction has for the key. Another task may
    /// have written or read the key in the meantime.
    fn record(&mut self, key: &str, found: FirstRead) -> Option<Value> {
        let first = self.reads.entry(key.to_owned()).or_insert(found);
        self.writes.get(key).map_or_else(|| first.clone(), |it| it.clone().map(Value::Written))
    }
}
