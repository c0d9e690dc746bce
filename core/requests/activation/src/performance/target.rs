//! The data of a performance secondary, as the receiver of the primary's changes uses it.
//!
//! After each change set, the memory of the activation follows the storage. Requests wait while a set
//! needs several commits, or changes something that the memory holds.
//!
//! A *stage* is a change set that needs several commits.
//!
//! A stage is *marked* once the secondary has stored all of it. The receiver must then apply it,
//! even after a crash.

use std::{collections::BTreeSet, mem, sync::Arc};

use async_trait::async_trait;
use barrier::{Barrier, CommitLog, Transaction};
use logical::{Error, Result};
use mount::{TransactionView, translate};
use outlined::outlined;
use parking_lot::Mutex;
use plugin_api::ErrorKind;
use replication::{Change, Target};

use super::{
    departures::{self, FirstCopy, Removed},
    filtered,
};
use crate::{
    active::{Active, gate::Invalidation},
    data_format::{EngineFeatures, commit_received},
    errors::barrier_cause,
};

/// Folder of the role, the link and the position of the secondary.
const OWN_RECORDS: &str = "core/replication/";

/// Number of outdated keys from which the node loads its state again instead.
const OUTDATED_MAX: usize = 100_000;

struct Secondary {
    barrier: Barrier,
    log: CommitLog,
    engines: EngineFeatures,
    /// `None` before the activation has loaded its state.
    active: Option<Arc<Active>>,
    set: Mutex<ChangeSetState>,
}

/// The change set that is being applied.
#[derive(Default)]
struct ChangeSetState {
    /// Whether the set needs several commits.
    is_staged: bool,
    /// The mounts and namespaces that the set removes. `None` if it has not been prepared.
    removed: Option<Removed>,
    /// Whether the set changes the record of a mount or a namespace.
    has_records: bool,
    /// Applied keys of which the activation holds something in memory.
    outdated: BTreeSet<String>,
    needs_reload: bool,
}

/// Returns the target of a performance secondary. Before its state is loaded, `active` is `None`,
/// and the target only finishes a marked stage.
pub fn target(
    barrier: &Barrier,
    log: &CommitLog,
    engines: EngineFeatures,
    active: Option<&Arc<Active>>,
) -> Arc<dyn Target> {
    Arc::new(Secondary {
        barrier: barrier.clone(),
        log: log.clone(),
        engines,
        active: active.cloned(),
        set: Mutex::default(),
    })
}

#[async_trait]
#[outlined]
impl Target for Secondary {
    fn barrier(&self) -> &Barrier {
        &self.barrier
    }

    fn log(&self) -> &CommitLog {
        &self.log
    }

    async fn commit(&self, transaction: Transaction) -> barrier::Result<()> {
        let committed =
            commit_received(&self.engines, self.active.as_deref(), &self.log, transaction).await;
        committed.inspect_err(|error| self.abandon_set(error))
    }

    /// Reports whether a full copy deletes an entry that the primary lacks. That holds for all keys
    /// except those of the secondary's own role, link and position.
    ///
    /// The receiver asks about local keys only during the first copy. That copy thus also deletes
    /// the tokens, leases and local mounts, which refer to policies and namespaces that are gone.
    fn is_replicated(&self, key: &str, _: bool) -> bool {
        !key.starts_with(OWN_RECORDS) || key == sys::SHARED_FILTERS
    }

    fn mark_filtered(&self, key: &str) -> Option<Change> {
        departures::is_record(key).then(|| filtered::mark(key))
    }

    async fn prepare(&self, changes: &[Change]) -> barrier::Result<()> {
        let prepared = self.note_records(changes).await.map_err(to_barrier);
        prepared.inspect_err(|error| self.abandon_set(error))
    }

    fn accepts(&self, change: &Change) -> bool {
        // Writes of mount data always apply, because the last settings of a removed mount may be
        // needed to revoke its leases. Other changes are skipped if they lie in a removed mount or
        // namespace.
        (change.value.is_some() && mount::keys::class_of_data(&change.key).is_some())
            || self.set.lock().removed.as_ref().is_none_or(|it| !it.has_data_at(&change.key))
    }

    async fn applied(&self, keys: &[String]) {
        let Some(active) = &self.active else { return };
        if !self.has_data() {
            return;
        }

        let mut set = self.set.lock();
        set.outdated.extend(keys.iter().filter(|key| active.held(key).is_some()).cloned());
        if set.outdated.len() > OUTDATED_MAX {
            set.outdated.clear();
            set.needs_reload = true;
        }
    }

    async fn pause(&self) {
        let mut set = self.set.lock();
        set.is_staged = true;
        set.removed = None;
        self.pause_requests();
    }

    async fn resume(&self) {
        let set = mem::take(&mut *self.set.lock());
        let Some(active) = &self.active else { return };

        // After the first copy, or with `needs_reload`, the memory is not updated key by key.
        // Requests stay paused until the next activation has loaded everything again.
        if set.needs_reload || !self.has_data() {
            return active.gate.invalidate(Invalidation::NewRole);
        }

        match update_activation(active, &set).await {
            Ok(()) => active.performance.resume(),
            Err(error) => {
                tracing::error!(
                    error = error.with_cause(),
                    "cannot update the server state after changes of the primary, so the node \
                     loads it again; check the storage"
                );
                active.performance.pause();
                active.gate.invalidate(Invalidation::Outdated);
            }
        }
    }
}

impl Secondary {
    /// Reports whether the first copy has ended.
    fn has_data(&self) -> bool {
        self.active.as_ref().is_none_or(|active| active.performance.has_data())
    }

    /// Makes new requests wait, and running ones repeat themselves.
    fn pause_requests(&self) {
        if let Some(active) = &self.active {
            active.performance.pause();
        }
    }

    /// Stores what the secondary must know about the records of mounts and namespaces before they
    /// change, and finds the data that it must keep.
    async fn note_records(&self, changes: &[Change]) -> Result<()> {
        let has_data = self.has_data();
        let first_copy = if has_data { FirstCopy::Finished } else { FirstCopy::Running };

        let known = self.set.lock().removed.take();
        let mut removed = match known {
            Some(removed) => removed,
            // A crash may have interrupted the stage after the change of a record.
            None if has_data && self.set.lock().is_staged => {
                Removed::load(&TransactionView(&self.log.begin())).await?
            }
            None => Removed::default(),
        };

        // Otherwise a new request could read a new secret with the policy from before this set.
        if let Some(active) = &self.active
            && changes.iter().any(|change| active.held(&change.key).is_some())
        {
            active.performance.hold();
        }

        for change in changes.iter().filter(|change| departures::is_record(&change.key)) {
            self.set.lock().has_records = true;
            self.pause_requests();
            if has_data && departures::clear_returning(self, change).await? {
                self.set.lock().needs_reload = true;
            }

            let transaction = self.log.begin();
            departures::note(&TransactionView(&transaction), change, first_copy).await?;
            self.commit(transaction).await.map_err(translate)?;
            if has_data {
                removed.note(&change.key, change.value.as_ref())?;
            }
        }

        self.set.lock().removed = Some(removed);
        Ok(())
    }

    /// Lets requests continue with the old data after a change set has failed. They keep waiting if
    /// a part of the set may be stored: it needs several commits, or its commit has an unknown
    /// outcome.
    fn abandon_set(&self, error: &barrier::Error) {
        let mut set = self.set.lock();
        let is_unknown = matches!(error, barrier::Error::Storage(cause) if cause.maybe_applied);
        if set.is_staged || is_unknown {
            return;
        }

        set.removed = None;
        if let Some(active) = &self.active {
            active.performance.resume();
        }
    }
}

/// Brings the leases and the memory of an activation in line with an applied set.
async fn update_activation(active: &Active, set: &ChangeSetState) -> Result<()> {
    // This comes first, because it keeps a deleted namespace from leaving the memory.
    if set.has_records {
        departures::settle(active).await?;
    }
    active.outdate(&Vec::from_iter(set.outdated.iter().map(String::as_str))).await
}

/// Returns the barrier's error that has caused an error. Any other one comes from a stored record.
pub(super) fn to_barrier(error: Error) -> barrier::Error {
    barrier_cause(&error, ErrorKind::Corrupt)
}
