//! What an activation knows about performance replication.
//!
//! A secondary may need several commits to apply one change set, and nobody may act on half of it.
//! So work notes a [`Mark`] before it reads, and checks the mark before it commits or answers.
//!
//! A *change set* is a group of the primary's changes that takes the secondary to a later position.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use barrier::{Barrier, Transaction};
use logical::{Error, Result};
use parking_lot::Mutex;
use replication::{Kind, Roles, stored_position};
use tokio::{sync::Notify, time::timeout};

use crate::waits::Waits;

/// The state of performance replication in one activation.
pub struct Performance {
    /// Number of the primary's last commit that a secondary had when the activation began. `None`
    /// until its first copy has ended, and 0 on other clusters.
    pub(crate) applied_before: Option<u64>,
    /// Odd while a change set is being applied.
    version: AtomicU64,
    /// Whether new work waits, although running work may finish.
    delays_new_work: AtomicBool,
    resumed: Notify,
    /// The ID of the replication and its epoch, as they were last read.
    pub(crate) origin: Mutex<Option<ReplicationEpoch>>,
    /// Time for which a request waits until a change set is applied.
    change_set_wait_max: Duration,
    /// [`Waits::primary_commit`], unless a test has shortened it.
    pub commit_wait_max: Mutex<Duration>,
}

/// The ID of a replication, and its epoch. Each promotion begins a new epoch.
#[derive(Clone)]
pub(crate) struct ReplicationEpoch {
    pub(crate) id: Arc<str>,
    pub(crate) epoch: u64,
}

/// A period in which the replicated data was consistent.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Mark(u64);

impl Performance {
    pub(crate) async fn load(barrier: &Barrier, roles: Roles, waits: &Waits) -> Result<Self> {
        let applied_before = if roles.is_performance_secondary() {
            let stored = stored_position(barrier, Kind::Performance).await;
            stored.map_err(Error::internal)?.map(|position| position.number)
        } else {
            Some(0)
        };

        Ok(Self {
            applied_before,
            version: AtomicU64::default(),
            delays_new_work: AtomicBool::default(),
            resumed: Notify::new(),
            origin: Mutex::default(),
            change_set_wait_max: waits.change_set,
            commit_wait_max: Mutex::new(waits.primary_commit),
        })
    }

    /// Reports whether the cluster has data to serve. A secondary has none during its first copy.
    pub fn has_data(&self) -> bool {
        self.applied_before.is_some()
    }

    /// Prepares the transaction in which an activation loads its state. An interrupted first copy may
    /// lack built-in mounts and policies. The next copy replaces those that the activation creates.
    pub(crate) fn for_loading(&self, transaction: Transaction) -> Transaction {
        let transaction = transaction.without_read_checks();
        if self.has_data() { transaction } else { transaction.replicated() }
    }

    /// Returns the present mark, also while a change set is being applied.
    fn mark(&self) -> Mark {
        Mark(self.version.load(SeqCst))
    }

    /// Waits until no change set is being applied. Fails if that takes too long for a request.
    pub async fn enter(&self) -> Result<Mark> {
        let mark = self.mark();
        if mark.is_consistent() && !self.delays_new_work.load(SeqCst) {
            return Ok(mark);
        }

        Box::pin(timeout(self.change_set_wait_max, self.whole())).await.map_err(|late| {
            let text = "this performance secondary is still applying changes of its primary; retry \
                        the request, and check \"strongroom operator replication status\"";
            Error::unavailable(text, late)
        })
    }

    /// Waits until no change set is being applied, without a limit.
    pub(crate) async fn whole(&self) -> Mark {
        loop {
            // Created before the check, so that no end is missed.
            let resumed = self.resumed.notified();
            let mark = self.mark();
            if mark.is_consistent() && !self.delays_new_work.load(SeqCst) {
                return mark;
            }
            resumed.await;
        }
    }

    /// Fails with a conflict if the work since `mark` may have read half of a change set.
    pub fn check(&self, mark: Mark) -> Result<()> {
        if self.mark() == mark { Ok(()) } else { Err(mount::conflict()) }
    }

    /// Makes new work wait, and running work repeat itself.
    pub(crate) fn pause(&self) {
        // The version becomes the next higher odd number: 2 becomes 3, and 3 becomes 5.
        let _ = self.version.fetch_update(SeqCst, SeqCst, |version| Some((version + 1) | 1));
    }

    /// Makes only new work wait. Repeating running work after each change of an entity could starve it.
    pub(crate) fn hold(&self) {
        self.delays_new_work.store(true, SeqCst);
    }

    /// Ends the effects of [`pause`](Self::pause) and [`hold`](Self::hold).
    pub(crate) fn resume(&self) {
        self.delays_new_work.store(false, SeqCst);
        // An odd version becomes the next even one. An even version stays, so that the marks of
        // running work remain valid if only new work has waited.
        let _ = self.version.fetch_update(SeqCst, SeqCst, |version| Some(version + version % 2));
        self.resumed.notify_waiters();
    }
}

impl Mark {
    /// Reports whether no change set was being applied at this mark.
    const fn is_consistent(self) -> bool {
        self.0.is_multiple_of(2)
    }
}
