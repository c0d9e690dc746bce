//! The storage below the barrier, with the state of its commits.
//!
//! A commit in the journal is applied to the storage in single writes. Until then, reads
//! and listings take these writes from memory.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use plugin_api::{
    Capabilities, Check, Entry, Op, Page, Placement, Storage, Version, Write, async_trait,
};
use storage::{ProviderLimits, WriteGate};

use crate::{
    Result,
    journal::names::RecordNames,
    listing::{self, Lister, PageRequest},
    old_values::OldValues,
    rollback,
    turns::WaitingCommit,
};

/// Storage key of the claim, a fencing token. A node writes a new value when it becomes active, and
/// each of its commits checks that this value is still there.
pub const CLAIM_KEY: &str = "core/activation";
/// Deadline of one call of the storage.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);
/// Maximum number of writes in a journal record.
const JOURNAL_WRITES_MAX: usize = 100_000;
/// Maximum size of all keys and values in a journal record, in bytes.
const JOURNAL_BYTES_MAX: usize = 64 << 20;

/// A storage and the state of its commits. Clones share this state.
///
/// A process creates one store for its storage and opens every barrier on it. A commit may still be
/// under way when its barrier is sealed. On a storage without checks the next barrier waits for the
/// end of that commit before it reads.
#[derive(Clone)]
pub struct Store {
    pub(crate) storage: Arc<dyn Storage>,
    /// Limits of one commit. In journal mode the limits of a batch are those of the journal.
    pub(crate) limits: Capabilities,
    /// The provider that errors about a limit name.
    provider: Option<ProviderLimits>,
    pub(crate) mode: Mode,
    /// Lock that each commit holds if the storage does not support checks (preconditions). The lock
    /// contains the unfinished work of the last commit.
    pub(crate) commits: Arc<tokio::sync::Mutex<UnfinishedWork>>,
    /// The commits that wait for this lock, the oldest first.
    pub(crate) waiting: Arc<Mutex<Vec<WaitingCommit>>>,
    /// Writes that are committed in the journal, but not yet applied. Reads and listings include
    /// them.
    pending: Arc<RwLock<Option<Arc<PendingWrites>>>>,
    /// The values that a running snapshot needs. Each commit holds this lock for reading, so a
    /// snapshot begins between commits.
    pub(crate) old_values: Arc<tokio::sync::RwLock<Weak<OldValues>>>,
    /// Lock that allows only one [`PointInTime`](crate::PointInTime) at a time, because
    /// `old_values` serves only one snapshot.
    pub(crate) views: Arc<tokio::sync::Mutex<()>>,
    pub(crate) rollback: Arc<rollback::Evidence>,
    pub(crate) gate: Option<Arc<WriteGate>>,
    /// Whether each new claim of this process gets [slots](crate::journal::names). Slots are a
    /// fixed set of storage keys that journal records reuse, instead of random keys.
    pub(crate) wants_slots: bool,
    /// Chooses the storage key of each journal record: a slot if the stored claim has slots, and
    /// otherwise a random key. Each new claim replaces this value.
    pub(crate) record_names: Arc<Mutex<RecordNames>>,
}

/// Pending storage entries by key; `None` for a deleted key.
pub(crate) type PendingWrites = BTreeMap<String, Option<Entry>>;

/// How the barrier makes its commits atomic, depending on the storage's capabilities.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Mode {
    /// The storage supports write batches with checks (preconditions).
    Checked,
    /// Commits use the storage's atomic batches, which do not support checks.
    Batched,
    /// A journal makes commits atomic, because the storage accepts only single writes.
    Journaled,
}

/// Unfinished work of the last commit in the journal.
#[derive(Default)]
pub(crate) enum UnfinishedWork {
    /// The last commit has left no unfinished work in the journal.
    #[default]
    None,
    /// The commit was reported as failed, but its journal record may have been written. The record
    /// must be deleted.
    Uncertain(JournalRecord),
    /// The journal record is written. Its writes must be applied, then it must be deleted.
    Unapplied { record: JournalRecord, writes: Vec<Write> },
    /// The journal record is written, but it is *conditional*: it counts as committed only if the
    /// first of `writes` has taken effect, which is not known yet. Only a change of the root key
    /// uses such a record (`root_key.rs`).
    ///
    /// The record must be stored again, with `head` as its encrypted value. Then its writes must be
    /// applied if the storage shows the first one. In both cases, the record must be deleted.
    Undecided { record: JournalRecord, head: Bytes, writes: Vec<Write> },
    /// The writes of the journal record are applied. It must be deleted.
    Applied(JournalRecord),
    /// Other nodes may have written since the last commit. Commits fail until the journal is
    /// recovered (`take_over.rs`).
    Unknown,
}

/// Storage key of a journal record and the number of its parts.
#[derive(Clone)]
pub(crate) struct JournalRecord {
    pub(crate) key: String,
    pub(crate) parts: usize,
}

// === impl JournalRecord ===

impl JournalRecord {
    /// Returns the storage key of a part of the record.
    pub(crate) fn part(&self, number: usize) -> String {
        format!("{}/{number:06}", self.key)
    }
}

// === impl Store ===

impl Store {
    /// Wraps a storage so that a barrier can commit to it.
    pub fn new(storage: Arc<dyn Storage>) -> Self {
        let capabilities = storage.capabilities();
        let mode = match (capabilities.atomic_batch(), capabilities.checks) {
            (true, true) => Mode::Checked,
            (true, false) => Mode::Batched,
            (false, _) => Mode::Journaled,
        };
        let limits = match mode {
            Mode::Checked | Mode::Batched => capabilities,
            Mode::Journaled => journal_limits(capabilities),
        };

        Self {
            storage,
            limits,
            provider: None,
            mode,
            commits: Arc::default(),
            waiting: Arc::default(),
            pending: Arc::default(),
            old_values: Arc::default(),
            views: Arc::default(),
            rollback: Arc::default(),
            gate: None,
            wants_slots: false,
            record_names: Arc::default(),
        }
    }

    /// Tells the store where its storage keeps the data. A shared storage may remember deleted
    /// keys, which slows its listings. So its journal reuses a fixed set of keys, the slots
    /// (`journal/names.rs`).
    #[must_use]
    pub fn placed(mut self, placement: Placement) -> Self {
        self.wants_slots = placement == Placement::Shared && self.mode == Mode::Journaled;
        self
    }

    /// Tells the store which provider has declared the limits of its storage.
    #[must_use]
    pub fn of_provider(mut self, provider: Option<ProviderLimits>) -> Self {
        self.provider = provider;
        self
    }

    /// Fails with cause and remedy if the provider's limits are too low for a new cluster, or for
    /// the data of another cluster.
    pub fn check_minimums(&self) -> Result<(), String> {
        self.provider.as_ref().map_or(Ok(()), |it| it.check(self.storage.capabilities()))
    }

    /// Names the provider in an error about one of its limits.
    pub(crate) fn explain(&self, error: plugin_api::Error) -> plugin_api::Error {
        match &self.provider {
            Some(provider) => provider.explain(error),
            None => error,
        }
    }

    /// Returns the storage below this store.
    pub fn storage(&self) -> &Arc<dyn Storage> {
        &self.storage
    }

    /// Reads an entry. A write that is pending in the journal takes precedence over the storage.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<Entry>> {
        if let Some(pending) = self.pending()
            && let Some(entry) = pending.get(key)
        {
            return Ok(entry.clone());
        }
        Ok(self.storage.get(op(), key).await.map_err(|error| self.explain(error))?)
    }

    pub(crate) async fn put(&self, key: &str, value: Bytes) -> Result<()> {
        self.write(&Write::Put(key.to_owned(), value)).await.map(drop)
    }

    pub(crate) async fn delete(&self, key: &str) -> Result<()> {
        self.write(&Write::Delete(key.to_owned())).await.map(drop)
    }

    /// Does one storage write without checks. Returns its version.
    pub(crate) async fn write(&self, write: &Write) -> Result<Version> {
        let versions = self.storage.apply(op(), &[], std::slice::from_ref(write)).await?;
        Ok(versions.first().copied().unwrap_or(Version::NONE))
    }

    /// Does one storage write if `check` holds. A storage without checks has only one writer, so
    /// it writes in any case.
    pub(crate) async fn write_if(&self, check: &Check, write: Write) -> Result<()> {
        let checks = if self.limits.checks { std::slice::from_ref(check) } else { &[] };
        Ok(self.storage.apply(op(), checks, &[write]).await.map(drop)?)
    }

    /// Lists all names of a storage folder.
    pub(crate) async fn names(&self, prefix: &str) -> Result<Vec<String>> {
        let mut names: Vec<String> = Vec::new();
        loop {
            let after = names.last().cloned().unwrap_or_default();
            let page = self.page(PageRequest { prefix, after: &after, limit: 0 }).await?;

            let is_last_page = !page.more || page.keys.is_empty();
            names.extend(page.keys);
            if is_last_page {
                return Ok(names);
            }
        }
    }

    /// Reads the entry of a check, and reports whether the check holds.
    pub(crate) async fn holds(&self, check: &Check) -> Result<bool> {
        let entry = self.get(check.key()).await?;
        Ok(check.holds(entry.as_ref().map(|entry| &entry.version)))
    }

    /// Sets or clears the journal's committed writes that are not yet applied.
    pub(crate) fn set_pending(&self, pending: Option<PendingWrites>) {
        *self.pending.write() = pending.map(Arc::new);
    }

    fn pending(&self) -> Option<Arc<PendingWrites>> {
        match self.mode {
            Mode::Checked | Mode::Batched => None,
            // The node that next opens the gate applies these writes, and may then change the
            // entries again. So the values in memory may be outdated.
            Mode::Journaled if self.gate.as_ref().is_some_and(|gate| gate.is_closed()) => None,
            Mode::Journaled => self.pending.read().clone(),
        }
    }
}

/// Returns the limits of one commit on a storage without batches.
fn journal_limits(storage: Capabilities) -> Capabilities {
    // A single write must fit into `max_batch_bytes` with its key, also if it is a part of a record.
    // Few keys are long, so they may not take much room from all values.
    let key_room = storage.max_key_bytes.min(storage.max_batch_bytes / 8);
    let value_bytes = storage.max_value_bytes.min(storage.max_batch_bytes - key_room);
    storage
        .with_entry_limits(storage.max_key_bytes, value_bytes)
        .with_batches(JOURNAL_WRITES_MAX, JOURNAL_BYTES_MAX)
}

impl<S: Storage + 'static> From<Arc<S>> for Store {
    fn from(storage: Arc<S>) -> Self {
        Self::new(storage)
    }
}

impl From<Arc<dyn Storage>> for Store {
    fn from(storage: Arc<dyn Storage>) -> Self {
        Self::new(storage)
    }
}

#[async_trait]
impl Lister for Store {
    async fn page(&self, request: PageRequest<'_>) -> Result<Page> {
        // The pending writes must be read before the storage. If they are applied in between,
        // merging them again changes nothing.
        match self.pending() {
            None => StorageLister(self).page(request).await,
            Some(pending) => {
                let changes = listing::changes(&pending, request.prefix);
                listing::merged(&StorageLister(self), &changes, request).await
            }
        }
    }
}

/// Lists the storage without the pending writes.
struct StorageLister<'a>(&'a Store);

#[async_trait]
impl Lister for StorageLister<'_> {
    async fn page(&self, request: PageRequest<'_>) -> Result<Page> {
        Ok(self.0.storage.list(op(), request.prefix, request.after, request.limit).await?)
    }
}

/// Returns the deadline for a call of the storage that begins now.
pub(crate) fn op() -> Op {
    Op::within(CALL_TIME_MAX)
}
