//! The data of a secondary: writes changes within the limits of its storage, and stores its position.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use barrier::{CommitLimits, Position};
use bytes::Bytes;
use futures_util::future::join_all;
use storage::{folders_of, has_own_prefix};

use super::stage;
use crate::{
    Change, Error, Kind, Progress, Result, Target,
    state::{State, folder, state_key},
};

/// Maximum number of commits that run at the same time.
const COMMITS_MAX: usize = 8;
/// Maximum number of writes in a commit. Some storages take more, but block other writers meanwhile.
const WRITES_MAX: usize = 4_096;
/// Maximum size of a commit with several writes, in bytes.
const BYTES_MAX: usize = 2 << 20;
/// Bytes that a commit reserves for the key and the value of the [`State`].
const STATE_BYTES: usize = 512;
/// Maximum number of characters of a key that an error shows.
const SHOWN_CHARS_MAX: usize = 256;

/// The stored data and the position of a secondary.
pub(super) struct Replica {
    pub(super) target: Arc<dyn Target>,
    pub(super) kind: Kind,
    pub(super) progress: Arc<Progress>,
    pub(super) limits: CommitLimits,
    /// The stored state. It is valid after [`recover`](Self::recover).
    pub(super) state: State,
    /// Whether an entry has exceeded a limit since the last stored change set. The secondary then
    /// asks for current values, because an operator may have shortened the entry on the primary.
    pub(super) wants_current_values: bool,
    /// Whether a commit had an unknown outcome. It may still take effect until the next activation
    /// replaces the claim, so no other commit may follow.
    has_unknown_outcome: AtomicBool,
}

/// Number and size of the writes in a commit.
#[derive(Clone, Copy, Default)]
pub(super) struct Load {
    writes: usize,
    pub(super) bytes: usize,
}

/// What the secondary does with a valid change.
#[derive(Eq, PartialEq)]
pub(super) enum Admission {
    Write,
    /// The change deletes a key that is too long for the storage, and so cannot exist.
    Skip,
}

// === impl Load ===

impl Load {
    pub(super) fn of(change: &Change) -> Self {
        let bytes = change.key.len() + change.value_bytes() + CommitLimits::WRITE_OVERHEAD;
        Self { writes: 1, bytes }
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self { writes: self.writes + other.writes, bytes: self.bytes + other.bytes }
    }
}

// === impl Replica ===

impl Replica {
    pub(super) fn new(target: Arc<dyn Target>, kind: Kind, progress: Arc<Progress>) -> Self {
        Self {
            limits: target.log().limits(),
            target,
            kind,
            progress,
            state: State::default(),
            wants_current_values: false,
            has_unknown_outcome: AtomicBool::new(false),
        }
    }

    /// Reads the state, finishes a marked stage, and deletes all other parts.
    pub(super) async fn recover(&mut self) -> Result<Option<Position>> {
        self.check_no_unknown_outcome()?;
        self.state = State::load(self.target.barrier(), self.kind).await?;

        if self.state.mark.is_some() {
            self.target.pause().await;
            stage::apply(self).await?;
        }

        self.progress.start_at(self.state.position);
        stage::discard(self).await?;
        Ok(self.state.position)
    }

    /// Reports whether a key belongs to this receiver's own records.
    pub(super) fn is_receiver_record(&self, key: &str) -> bool {
        key.starts_with(folder(self.kind))
    }

    /// Checks that the storage can hold a change, and that its key is replicated.
    ///
    /// Each change is checked before it is staged, because a marked stage must never fail.
    pub(super) fn check(&self, change: &Change) -> Result<Admission> {
        let key = &change.key;
        let CommitLimits { bytes, key_bytes, value_bytes, .. } = self.limits;
        let too_large =
            |part, bytes, limit| Error::TooLarge { key: shortened_key(key), part, bytes, limit };

        if key.len() > key_bytes {
            return match change.value {
                Some(_) => Err(too_large("key", key.len(), key_bytes)),
                None => Ok(Admission::Skip),
            };
        }

        let room = bytes.saturating_sub(key.len() + CommitLimits::WRITE_OVERHEAD).min(value_bytes);
        if change.value_bytes() > room {
            return Err(too_large("value", change.value_bytes(), room));
        }

        if plugin_api::key::check_key(key).is_err()
            || self.is_receiver_record(key)
            || self.target.log().is_private(key)
        {
            let what = format!("the key {:?}, which is not replicated", shortened_key(key));
            return Err(Error::Protocol(what));
        }

        Ok(Admission::Write)
    }

    /// Reports whether one commit can contain these writes and the state.
    pub(super) fn fits_with_state(&self, load: Load) -> bool {
        self.fits(load.plus(Load { writes: 1, bytes: STATE_BYTES + CommitLimits::WRITE_OVERHEAD }))
    }

    fn fits(&self, load: Load) -> bool {
        load.writes <= self.limits.writes.min(WRITES_MAX)
            && load.bytes <= self.limits.bytes.min(BYTES_MAX)
    }

    /// Applies complete change sets and stores the state after them, in one commit.
    pub(super) async fn apply_atomically(
        &mut self,
        changes: Vec<Change>,
        state: State,
    ) -> Result<()> {
        debug_assert!(
            self.state.position.is_some() && self.state.mark.is_none(),
            "a change set applies to consistent data"
        );

        if changes.is_empty() {
            return self.store(state).await;
        }

        let changes = last_change_per_key(changes);
        self.prepare(&changes).await?;

        let mut writes = self.accepted(changes);
        writes.push(self.state_write(&state));
        self.commit(writes).await?;
        self.state = state;

        self.target.resume().await;
        Ok(())
    }

    /// Applies changes in as many commits as they need. The data is inconsistent in between.
    pub(super) async fn apply_in_pieces(&self, changes: Vec<Change>) -> Result<()> {
        debug_assert!(
            self.state.position.is_none() || self.state.mark.is_some(),
            "only the first copy and a marked stage are applied in pieces"
        );

        self.write(self.accepted(last_change_per_key(changes))).await
    }

    /// Drops the changes that [`Target::accepts`] declines.
    fn accepted(&self, changes: Vec<Change>) -> Vec<Change> {
        changes.into_iter().filter(|change| self.target.accepts(change)).collect()
    }

    /// Shows changes to the target before they are applied.
    pub(super) async fn prepare(&self, changes: &[Change]) -> Result<()> {
        self.check_no_unknown_outcome()?;
        self.note_outcome(self.target.prepare(changes).await)
    }

    /// Stores the state, if it has changed.
    pub(super) async fn store(&mut self, state: State) -> Result<()> {
        if state == self.state {
            return Ok(());
        }

        // The barrier does not notice lost commits during a commit of only private keys, and the
        // state of a DR secondary is private. So `settled` looks for lost commits first.
        if self.kind == Kind::Dr {
            self.target.log().settled().await?;
        }

        self.commit(vec![self.state_write(&state)]).await?;
        self.state = state;
        Ok(())
    }

    /// Writes changes of different keys, in several commits at the same time. No commit is running
    /// any more when this returns an error.
    pub(super) async fn write(&self, changes: Vec<Change>) -> Result<()> {
        let mut commits = Vec::new();
        let mut batch = Vec::new();
        let mut load = Load::default();

        for change in changes {
            if !batch.is_empty() && !self.fits(load.plus(Load::of(&change))) {
                commits.push(self.commit(mem::take(&mut batch)));
                load = Load::default();
            }
            if commits.len() == COMMITS_MAX {
                join_all(mem::take(&mut commits)).await.into_iter().collect::<Result<()>>()?;
            }

            load = load.plus(Load::of(&change));
            batch.push(change);
        }

        if !batch.is_empty() {
            commits.push(self.commit(batch));
        }
        join_all(commits).await.into_iter().collect()
    }

    /// Drops the changes that would harm another cluster, whose data is in a folder of the same
    /// storage. In a folder that has an unknown keyring, only the deletions are dropped.
    ///
    /// Only keys outside the server's own top-level folders are checked, such as those from
    /// `sys/raw`. An error instead would stop the replication of all secrets because of one such
    /// entry.
    async fn protect_other_clusters(&self, changes: &mut Vec<Change>) -> Result<()> {
        let outside = changes.iter().filter(|it| !has_own_prefix(&it.key));
        let folders: BTreeSet<_> =
            outside.flat_map(|it| folders_of(&it.key)).map(str::to_owned).collect();

        let log = self.target.log();
        for folder in folders {
            let is_inside = |change: &Change| change.key.starts_with(&folder);
            let is_deleted = |change: &Change| change.value.is_none() && is_inside(change);
            if log.has_cluster_at(&folder).await? {
                tracing::warn!(
                    folder,
                    "entries are not replicated: another cluster has their path"
                );
                changes.retain(|it| !is_inside(it));
            } else if changes.iter().any(is_deleted) && log.has_unknown_keyring_at(&folder).await? {
                tracing::warn!(folder, "entries beside an unknown keyring are not deleted");
                changes.retain(|it| !is_deleted(it));
            }
        }
        Ok(())
    }

    /// Commits changes, and reports the replicated keys among them to the target.
    async fn commit(&self, mut changes: Vec<Change>) -> Result<()> {
        self.protect_other_clusters(&mut changes).await?;

        self.check_no_unknown_outcome()?;
        let transaction = self.target.log().begin();
        let mut keys = Vec::with_capacity(changes.len());
        for Change { key, value } in changes {
            match value {
                Some(value) => transaction.put(&key, value),
                None => transaction.delete(&key),
            }
            if !self.is_receiver_record(&key) {
                keys.push(key);
            }
        }

        self.note_outcome(self.target.commit(transaction).await)?;
        if !keys.is_empty() {
            self.target.applied(&keys).await;
        }
        Ok(())
    }

    fn state_write(&self, state: &State) -> Change {
        Change { key: state_key(self.kind), value: Some(state.encode()) }
    }

    /// Converts the result of a commit, and notes an unknown outcome.
    fn note_outcome(&self, committed: barrier::Result<()>) -> Result<()> {
        if matches!(&committed, Err(barrier::Error::Storage(cause)) if cause.maybe_applied) {
            self.has_unknown_outcome.store(true, SeqCst);
        }
        Ok(committed?)
    }

    /// Fails after a commit with an unknown outcome, which no other commit may follow.
    fn check_no_unknown_outcome(&self) -> Result<()> {
        if self.has_unknown_outcome.load(SeqCst) { Err(Error::Inactive) } else { Ok(()) }
    }
}

/// Returns the start of a key, for an error.
fn shortened_key(key: &str) -> String {
    key.chars().take(SHOWN_CHARS_MAX).collect()
}

/// Returns the last change of each key, in the order of the keys.
fn last_change_per_key(changes: Vec<Change>) -> Vec<Change> {
    if changes.is_sorted_by(|a, b| a.key < b.key) {
        return changes;
    }

    let mut values = BTreeMap::<String, Option<Bytes>>::new();
    values.extend(changes.into_iter().map(|change| (change.key, change.value)));
    values.into_iter().map(|(key, value)| Change { key, value }).collect()
}
