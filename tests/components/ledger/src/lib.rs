//! A storage with all capabilities that a component can have: batches and checks. It also
//! has an HA lock. Its data is one file in a granted folder.
//!
//! The provider `Ledger` opens a `LedgerStorage`, which implements both `Storage` and `HaLock`.
//! `State` holds the data in memory, and `file.rs` stores each change as a `Record`. Start with
//! `Ledger::open`, which rebuilds the state from the records.

mod file;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use plugin_api::{
    Bytes, Capabilities, Check, Entry, Error, HaLock, Op, Opened, Page, Provider, Result, Settings,
    Storage, Version, Write, async_trait, key,
};

use crate::file::{File, Record};

/// Maximum length of a stored value, in bytes.
const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of writes in a storage batch.
const BATCH_OPS_MAX: usize = 1_000;
/// Maximum size of a storage batch, in bytes.
const BATCH_BYTES_MAX: usize = 4 << 20;

plugin_api::export! {
    provider = Ledger,
    manifest = {
        name: "ledger",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "A storage with its lock in one file.",
    }
}

struct Ledger;

#[async_trait]
impl Provider for Ledger {
    fn name(&self) -> &str {
        "ledger"
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let folder = settings.require("path")?;
        settings.finish()?;
        let mut state = State::default();
        let file = File::open(Path::new(&folder), |record| state.apply_record(record))?;
        let ledger = Arc::new(LedgerStorage { all: Mutex::new((state, file)) });
        Ok(Opened { storage: Some(ledger.clone()), ha_lock: Some(ledger), ..Opened::default() })
    }
}

/// An open instance of the test storage `ledger`. Its state in memory matches its file.
struct LedgerStorage {
    all: Mutex<(State, File)>,
}

/// In-memory state of the test storage after all records of its file are applied.
#[derive(Default)]
struct State {
    values: BTreeMap<String, StoredValue>,
    locks: BTreeMap<String, LockState>,
    /// Total number of storage writes.
    written: u64,
}

/// A value, and the number of the write that stored it, which is its version.
struct StoredValue {
    value: Bytes,
    number: u64,
}

/// Owner and lifetime of an HA lock that was acquired and not released.
struct LockState {
    owner: String,
    ttl_ms: u32,
    until: Instant,
}

// === impl State ===

impl State {
    /// Applies a record of the storage file to the in-memory state. When the file is opened, each
    /// lock gets its full TTL again, because the elapsed time is unknown.
    fn apply_record(&mut self, record: Record) {
        match record {
            Record::Written(written) => self.written = written,
            Record::Lock { key, ttl_ms: 0, .. } => _ = self.locks.remove(&key),
            Record::Lock { key, owner, ttl_ms } => {
                let until = Instant::now() + Duration::from_millis(ttl_ms.into());
                self.locks.insert(key, LockState { owner, ttl_ms, until });
            }
            Record::Writes { before, writes } => {
                self.written = before;
                for write in writes {
                    self.written += 1;
                    match write {
                        Write::Put(key, value) => {
                            self.values.insert(key, StoredValue { value, number: self.written });
                        }
                        Write::Delete(key) => _ = self.values.remove(&key),
                    }
                }
            }
        }
    }

    /// Returns the owner of an HA lock, unless the lock has expired.
    fn owner(&self, lock: &str) -> Option<&str> {
        let held = self.locks.get(lock).filter(|lock| Instant::now() < lock.until);
        held.map(|lock| lock.owner.as_str())
    }

    fn version(&self, key: &str) -> Option<Version> {
        self.values.get(key).map(|stored| Version::from(stored.number))
    }

    /// Returns the file records that rebuild the storage's current values and locks.
    fn records(&self) -> Vec<Record> {
        let value = |(key, stored): (&String, &StoredValue)| Record::Writes {
            before: stored.number - 1,
            writes: vec![Write::Put(key.clone(), stored.value.clone())],
        };
        let lock = |(key, lock): (&String, &LockState)| Record::Lock {
            key: key.clone(),
            owner: lock.owner.clone(),
            ttl_ms: lock.ttl_ms,
        };
        let mut records: Vec<Record> = self.values.iter().map(value).collect();
        records.extend(self.locks.iter().map(lock));
        records.push(Record::Written(self.written));
        records
    }
}

// === impl LedgerStorage ===

impl LedgerStorage {
    fn open(&self) -> MutexGuard<'_, (State, File)> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends a record to the storage's file and applies it to the state in memory.
    fn write(ledger: &mut (State, File), record: Record) -> Result<()> {
        let (state, file) = ledger;
        file.append(&record)?;
        state.apply_record(record);
        if file.is_long() { file.rewrite(&state.records()) } else { Ok(()) }
    }
}

#[async_trait]
impl Storage for LedgerStorage {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
            .with_batches(BATCH_OPS_MAX, BATCH_BYTES_MAX)
            .with_checks()
            .with_entry_limits(key::KEY_BYTES_MAX, VALUE_BYTES_MAX)
    }

    async fn get(&self, _op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities().check_entry(key, 0)?;
        let ledger = self.open();
        let stored = ledger.0.values.get(key);
        Ok(stored.map(|StoredValue { value, number }| Entry {
            value: value.clone(),
            version: Version::from(*number),
        }))
    }

    async fn list(&self, _op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let ledger = self.open();
        let below = ledger.0.values.range(prefix.to_owned()..);
        let rests = below.map_while(|(key, _)| key.strip_prefix(prefix));
        let names = rests.map(|rest| rest.split_inclusive('/').next().unwrap_or(rest));
        let mut keys: Vec<String> = names.filter(|it| *it > after).map(str::to_owned).collect();
        keys.dedup();
        let more = limit > 0 && keys.len() > limit;
        if more {
            keys.truncate(limit);
        }
        Ok(Page { keys, more })
    }

    async fn apply(&self, _op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities().check_batch(checks, writes)?;
        let mut ledger = self.open();
        let state = &ledger.0;
        let fails = |check: &Check| !check.holds(state.version(check.key()).as_ref());
        if let Some(index) = checks.iter().position(fails) {
            return Err(Error::check_failed(index));
        }
        if writes.is_empty() {
            return Ok(Vec::new());
        }
        let before = state.written;
        Self::write(&mut ledger, Record::Writes { before, writes: writes.to_vec() })?;
        let version = |(number, write): (u64, &Write)| match write {
            Write::Put(..) => Version::from(number),
            Write::Delete(_) => Version::NONE,
        };
        Ok((before + 1..).zip(writes).map(version).collect())
    }
}

#[async_trait]
impl HaLock for LedgerStorage {
    async fn acquire(
        &self,
        _op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        key::check_key(key)?;
        let mut ledger = self.open();
        if ledger.0.owner(key).is_some_and(|holder| holder != owner) {
            return Ok(None);
        }
        Self::write(&mut ledger, lock(key, owner, ttl))?;
        Ok(Some(ttl))
    }

    async fn renew(
        &self,
        _op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let mut ledger = self.open();
        if ledger.0.owner(key) != Some(owner) {
            return Ok(None);
        }
        Self::write(&mut ledger, lock(key, owner, ttl))?;
        Ok(Some(ttl))
    }

    async fn release(&self, _op: Op, key: &str, owner: &str) -> Result<()> {
        let mut ledger = self.open();
        if ledger.0.owner(key) != Some(owner) {
            return Ok(());
        }
        Self::write(&mut ledger, lock(key, owner, Duration::ZERO))
    }
}

/// Returns the record of a lock that `owner` holds for `ttl`. The server passes whole milliseconds.
fn lock(key: &str, owner: &str, ttl: Duration) -> Record {
    let ttl_ms = u32::try_from(ttl.as_millis()).unwrap_or(u32::MAX);
    Record::Lock { key: key.to_owned(), owner: owner.to_owned(), ttl_ms }
}
