//! A storage in memory whose versions are revision numbers. It has one fault or none.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use conformance::{Environment, storage::Factory};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, Op, Page, Result, Storage, Version, Write, key,
};
use tokio::time::sleep;

pub(crate) const CAPABILITIES: Capabilities = Capabilities::basic()
    .with_batches(1_000, 8 << 20)
    .with_checks()
    .with_entry_limits(2_048, 64 << 10);

/// Pause that a deliberately faulty storage makes between two steps that must be atomic.
const GAP: Duration = Duration::from_millis(1);
/// Number of writes or checks that a deliberately faulty storage handles at once.
const PART: usize = 100;
/// Revision of a new storage. In a whole run, the earlier cases have used the low numbers.
const FIRST_REVISION: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum StoreFault {
    /// Deliberate bug: a batch's checks are evaluated some time before the writes.
    ChecksFirst,
    /// Deliberate bug: the storage accepts a check, but does not evaluate it.
    IgnoresSwapCheck,
    /// Deliberate bug: the storage reports a failed check, but writes.
    WritesDespiteConflict,
    /// Deliberate bug: the writes of a batch become visible one after the other.
    WritesOneByOne,
    /// Deliberate bug: the storage declares single writes, but accepts a batch with several.
    SplitsBatches,
    /// Deliberate bug: the error of a refused batch always names the first check.
    NamesFirstCheck,
    /// Deliberate bug: `apply` returns the versions before the writes.
    ReturnsOldVersions,
    /// Deliberate bug: `get` returns the revision of the whole storage.
    SharesVersions,
    /// Deliberate bug: versions begin again when a key is created again.
    CountsPerKey,
    /// Deliberate bug: versions begin again when the storage is opened again.
    ForgetsRevision,
    /// Deliberate bug: a batch with more than [`PART`] writes becomes visible in parts.
    PublishesManyWritesInParts,
    /// Deliberate bug: a batch with more than 1 MiB becomes visible in parts.
    PublishesManyBytesInParts,
    /// Deliberate bug: only the first [`PART`] checks of a batch count.
    IgnoresLateChecks,
    /// Deliberate bug: only the first 1,024 bytes of a key count.
    TruncatesKeys,
    /// Deliberate bug: the listing of the empty prefix is empty.
    ListsNoTop,
    /// Deliberate bug: a listing ends after it has read 2,000 keys.
    ScansFewKeys,
    /// Deliberate bug: a listing reads 10,000 keys after its cursor, and folds them into names.
    FoldsFewRows,
    /// Deliberate bug: `_` in the prefix of a listing matches any character, as in SQL's `LIKE`.
    MatchesPatterns,
    /// Deliberate bug: the service returns at most 5,000 names, and only a full page reports more.
    HasCappedService,
    /// Deliberate bug: a listing continues after `name0` when it skips the folder `name/`.
    SkipsNeighbours,
    /// Deliberate bug: the service has its data only in memory.
    KeepsNothing,
    /// Deliberate bug: a crash of the service loses the newest write.
    LosesNewestWrite,
    /// Deliberate bug: after its start, the service continues with the highest stored version.
    RecountsVersions,
    /// Deliberate bug: versions begin again when the service starts.
    RestartsVersions,
    /// Deliberate bug: reads find nothing while the service loads its data.
    IsEmptyWhileLoading,
}

/// A storage in memory. Clones share the data.
#[derive(Clone)]
pub(crate) struct Store {
    state: Arc<Mutex<State>>,
    capabilities: Capabilities,
    own_key_checks: bool,
    fault: Option<StoreFault>,
}

struct State {
    entries: BTreeMap<String, Entry>,
    revision: u64,
}

impl Store {
    pub(crate) fn new(capabilities: Capabilities, fault: Option<StoreFault>) -> Self {
        let state = State { entries: BTreeMap::new(), revision: FIRST_REVISION };
        Self { state: Arc::new(Mutex::new(state)), capabilities, own_key_checks: false, fault }
    }

    /// Returns a storage that has neither batches nor checks, but can compare and swap one key.
    pub(crate) fn swapping(fault: Option<StoreFault>) -> Self {
        Self { own_key_checks: true, ..Self::new(Capabilities::basic(), fault) }
    }

    fn has(&self, fault: StoreFault) -> bool {
        self.fault == Some(fault)
    }

    fn stored<'k>(&self, key: &'k str) -> &'k str {
        key.get(..1_024).filter(|_| self.has(StoreFault::TruncatesKeys)).unwrap_or(key)
    }

    /// Returns the number of writes that become visible at once, if the batch is not atomic.
    fn part(&self, writes: &[Write]) -> Option<usize> {
        let is_large = writes.iter().map(Write::bytes).sum::<usize>() > 1 << 20;
        match self.fault? {
            StoreFault::WritesOneByOne => Some(1),
            StoreFault::PublishesManyWritesInParts => Some(PART),
            StoreFault::PublishesManyBytesInParts if is_large => Some(16),
            _ => None,
        }
    }

    fn check(&self, state: &State, checks: &[Check]) -> Result<()> {
        let holds =
            |check: &Check| check.holds(state.entries.get(check.key()).map(|entry| &entry.version));
        let count = if self.has(StoreFault::IgnoresLateChecks) { PART } else { usize::MAX };
        match checks.iter().take(count).position(|check| !holds(check)) {
            None => Ok(()),
            Some(_) if self.has(StoreFault::IgnoresSwapCheck) => Ok(()),
            Some(_) if self.has(StoreFault::NamesFirstCheck) => Err(Error::check_failed(0)),
            Some(index) => Err(Error::check_failed(index)),
        }
    }

    fn write(&self, state: &mut State, writes: &[Write]) -> Vec<Version> {
        let before = state.revision;
        state.revision += 1;
        let revision = Version::from(state.revision);
        let write = |write: &Write| match write {
            Write::Delete(key) => {
                state.entries.remove(self.stored(key));
                Version::NONE
            }
            Write::Put(key, value) => {
                let version = match state.entries.get(key) {
                    _ if !self.has(StoreFault::CountsPerKey) => revision,
                    None => Version::from(1),
                    Some(old) => Version::from(number(&old.version) + 1),
                };
                state
                    .entries
                    .insert(self.stored(key).into(), Entry { value: value.clone(), version });
                if self.has(StoreFault::ReturnsOldVersions) {
                    Version::from(before)
                } else {
                    version
                }
            }
        };
        writes.iter().map(write).collect()
    }
}

/// Returns the rest of a key that begins with a prefix. In a pattern, `_` matches any character.
fn below<'k>(key: &'k str, prefix: &str, is_pattern: bool) -> Option<&'k str> {
    let (start, rest) = key.split_at_checked(prefix.len())?;
    let matches = || start.bytes().zip(prefix.bytes()).all(|(a, b)| a == b || b == b'_');
    (start == prefix || is_pattern && matches()).then_some(rest)
}

fn number(version: &Version) -> u64 {
    version.as_bytes().try_into().map(u64::from_be_bytes).unwrap_or_default()
}

#[async_trait]
impl Storage for Store {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, _op: Op, key: &str) -> Result<Option<Entry>> {
        key::check_key(key)?;
        let state = self.state.lock();
        let mut entry = state.entries.get(self.stored(key)).cloned();
        if let (true, Some(entry)) = (self.has(StoreFault::SharesVersions), &mut entry) {
            entry.version = Version::from(state.revision);
        }
        Ok(entry)
    }

    async fn list(&self, _op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let state = self.state.lock();
        let is_pattern = self.has(StoreFault::MatchesPatterns);
        let names = state.entries.keys().filter_map(|key| below(key, prefix, is_pattern));
        let names = names.take(match self.fault {
            Some(StoreFault::ListsNoTop) if prefix.is_empty() => 0,
            Some(StoreFault::ScansFewKeys) if after.is_empty() => 2_000,
            _ => usize::MAX,
        });
        let names = names.map(|rest| match rest.split_once('/') {
            Some((folder, _)) => format!("{folder}/"),
            None => rest.to_owned(),
        });
        let rows = if self.has(StoreFault::FoldsFewRows) { 10_000 } else { usize::MAX };
        let mut names: BTreeSet<String> =
            names.filter(|name| name.as_str() > after).take(rows).collect();
        if self.has(StoreFault::SkipsNeighbours) {
            for folder in names.clone().iter().filter_map(|name| name.strip_suffix('/')) {
                names.remove(&format!("{folder}0"));
            }
        }
        if self.has(StoreFault::HasCappedService) {
            names = names.into_iter().take(5_000).collect();
        }
        let limit = if limit == 0 { usize::MAX } else { limit };
        Ok(Page { more: names.len() > limit, keys: names.into_iter().take(limit).collect() })
    }

    async fn apply(&self, _op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        if self.own_key_checks {
            self.capabilities.check_batch_or_swap(checks, writes)?;
        } else if !self.has(StoreFault::SplitsBatches) {
            self.capabilities.check_batch(checks, writes)?;
        }
        if self.has(StoreFault::ChecksFirst) {
            self.check(&self.state.lock(), checks)?;
            sleep(GAP).await;
            return Ok(self.write(&mut self.state.lock(), writes));
        }
        if let Some(part) = self.part(writes) {
            self.check(&self.state.lock(), checks)?;
            let mut versions = Vec::new();
            for part in writes.chunks(part) {
                versions.extend(self.write(&mut self.state.lock(), part));
                sleep(GAP).await;
            }
            return Ok(versions);
        }
        let mut state = self.state.lock();
        if self.has(StoreFault::WritesDespiteConflict) {
            let checked = self.check(&state, checks);
            return checked.and(Ok(self.write(&mut state, writes)));
        }
        self.check(&state, checks)?;
        Ok(self.write(&mut state, writes))
    }
}

#[async_trait]
impl Factory for Store {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        Ok(Arc::new(self.clone()))
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        self.open().await.map(Some)
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        if self.has(StoreFault::ForgetsRevision) {
            self.state.lock().revision = 0;
        }
        self.open().await.map(Some)
    }

    fn own_key_checks(&self) -> bool {
        self.own_key_checks
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Environment for Store {
    async fn restart(&self) -> Result<bool> {
        if self.has(StoreFault::IsEmptyWhileLoading) {
            let mut loading = std::mem::take(&mut self.state.lock().entries);
            sleep(Duration::from_secs(1)).await;
            self.state.lock().entries.append(&mut loading);
        }

        let mut state = self.state.lock();
        if self.has(StoreFault::KeepsNothing) {
            state.entries.clear();
        }
        if self.has(StoreFault::RestartsVersions) {
            state.revision = 0;
        }
        if self.has(StoreFault::RecountsVersions) {
            let versions = state.entries.values().map(|entry| number(&entry.version));
            state.revision = versions.max().unwrap_or_default();
        }
        Ok(true)
    }

    async fn crash(&self) -> Result<bool> {
        if self.has(StoreFault::LosesNewestWrite) {
            let mut state = self.state.lock();
            let newest = state.revision;
            state.entries.retain(|_, entry| number(&entry.version) != newest);
        }
        self.restart().await
    }
}
