//! The queue of intents. An intent is background work that a request has stored with its commit.
//!
//! The glossary and some comments call an intent a *task*. An intent is *inherited* if an earlier
//! activation has stored it, and *held* while it waits for the end of a hold.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use access::REVOKE_INTENTS;
use backoff::Backoff;
use barrier::Transaction;
use fair::KeyedLimiter;
use logical::{INTENTS, Namespace};
use mount::PURGE_INTENTS;
use parking_lot::Mutex;
use sys::NAMESPACE_DELETIONS;
use tokio::{
    sync::Notify,
    time::{Instant, timeout_at},
};

use crate::{active::Active, waits::ATTEMPT_TIME};

/// Storage folders of the background work for backends, revocations, removed mounts and deleted
/// namespaces. Each namespace has its own folders, and one queue holds the full keys of all.
pub(crate) const FOLDERS: [&str; 4] = [INTENTS, REVOKE_INTENTS, PURGE_INTENTS, NAMESPACE_DELETIONS];

/// Pause after the first failure of background work. It doubles with each further failure.
const PAUSE_MIN: Duration = Duration::from_secs(1);

const PAUSE_MAX: Duration = Duration::from_secs(600);

/// A task in the queue.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct OpenIntent {
    /// Time of the next attempt at this background work.
    pub at: Instant,
    /// Storage key of the task.
    pub key: String,
    /// Number of failed attempts at this background work since the node last loaded its state.
    pub failures: u32,
    /// Whether the task was found in the storage, rather than written by this activation.
    pub is_inherited: bool,
}

/// Queue of unfinished background work, ordered by the time of the next attempt.
pub(crate) struct IntentQueue {
    open: Mutex<BTreeSet<OpenIntent>>,
    changed: Notify,
    /// The intents that wait for the end of the hold: whether each is inherited, by storage key.
    held: Mutex<BTreeMap<String, bool>>,
    /// Locks by storage key. A worker or request holds the lock while it carries out the intent.
    /// Otherwise a slow creation could end after the deletion that has replaced it.
    pub(crate) running: KeyedLimiter,
    /// Time at which backends repeat the background work that an earlier activation has left.
    second_round: Instant,
}

/// Returns the storage keys that a transaction writes below these folders of any namespace.
pub fn written_intents(transaction: &Transaction, folders: &[&str]) -> Vec<String> {
    transaction.filter_puts(|key, _| {
        let (_, in_namespace) = Namespace::split_key(key);
        folders.iter().any(|folder| in_namespace.starts_with(folder)).then(|| key.to_owned())
    })
}

impl Active {
    /// Queues the intents that a transaction has written so far, when it commits. The caller may then
    /// take them out of the transaction. [`commit`](Self::commit) queues those that stay in it.
    pub fn queue_intents_on_commit(&self, transaction: &Transaction) {
        self.intents.add_on_commit(transaction, None);
    }

    /// Queues the held intents again, after a reason for holding them has ended.
    pub fn resume_held_intents(&self) {
        self.intents.release();
    }

    /// Reports whether any intent waits for [`resume_held_intents`](Self::resume_held_intents).
    pub fn has_held_intents(&self) -> bool {
        self.intents.has_held()
    }
}

impl IntentQueue {
    /// Creates the queue of background work for a node that becomes active or reloads its state.
    pub(crate) fn new(late_call_time: Duration) -> Self {
        Self {
            open: Mutex::default(),
            changed: Notify::new(),
            held: Mutex::default(),
            running: KeyedLimiter::default(),
            second_round: Instant::now() + late_call_time,
        }
    }

    /// Adds the intents that a transaction writes, as soon as the transaction is committed. The
    /// intent with the key `awaited` is due later, because the request carries it out itself.
    pub(crate) fn add_on_commit(
        self: &Arc<Self>,
        transaction: &Transaction,
        awaited: Option<&str>,
    ) {
        let keys = written_intents(transaction, &FOLDERS);
        if !keys.is_empty() {
            let queue = Arc::clone(self);
            let awaited = awaited.unwrap_or_default().to_owned();
            transaction.on_commit(Box::new(move || queue.add_written(keys, &awaited)));
        }
    }

    /// Queues the background work that an earlier activation has left. Intents of backends run
    /// twice: at once, and again when no call of that activation can take effect any more.
    pub(crate) fn add_inherited(&self, keys: Vec<String>) {
        let of_backends =
            keys.iter().filter(|key| Namespace::split_key(key).1.starts_with(INTENTS));
        self.open.lock().extend(of_backends.map(|key| self.in_second_round(key)));

        let at = Instant::now();
        self.add(keys.into_iter().map(|key| OpenIntent {
            at,
            key,
            failures: 0,
            is_inherited: true,
        }));
    }

    /// Reports whether an intent must stay stored, because its background work runs a second time.
    pub(crate) fn is_due_again(&self, key: &str) -> bool {
        self.open.lock().contains(&self.in_second_round(key))
    }

    /// Returns the queue entry for the second run of an inherited intent.
    fn in_second_round(&self, key: &str) -> OpenIntent {
        OpenIntent { at: self.second_round, key: key.to_owned(), failures: 0, is_inherited: true }
    }

    /// Queues the intents of a commit. The request carries out `awaited` itself, so that intent is
    /// due only after the time of one attempt.
    fn add_written(&self, keys: Vec<String>, awaited: &str) {
        let now = Instant::now();
        self.add(keys.into_iter().map(|key| {
            let at = if key == awaited { now + ATTEMPT_TIME } else { now };
            OpenIntent { at, key, failures: 0, is_inherited: false }
        }));
    }

    /// Queues background work that has no stored intent. `key` is a full storage key that names it.
    pub(crate) fn add_unstored(&self, key: String) {
        self.add_written(vec![key], "");
    }

    fn add(&self, open: impl Iterator<Item = OpenIntent>) {
        self.open.lock().extend(open);
        self.changed.notify_one();
    }

    /// Keeps an intent until [`release`](Self::release), if `is_held` returns true. Returns the
    /// result of `is_held`. After `true`, the caller must not carry out the intent.
    pub(crate) fn hold_if(&self, open: &OpenIntent, is_held: impl FnOnce() -> bool) -> bool {
        // The lock comes first, so that a release cannot miss this intent.
        let mut held = self.held.lock();
        let is_held = is_held();
        if is_held {
            // A task that this activation has written replaces an inherited one with its key.
            *held.entry(open.key.clone()).or_insert(true) &= open.is_inherited;
        }
        is_held
    }

    /// Reports whether a task waits for the end of a hold.
    fn has_held(&self) -> bool {
        !self.held.lock().is_empty()
    }

    /// Queues the intents that were held.
    pub(crate) fn release(&self) {
        let held = std::mem::take(&mut *self.held.lock());
        let at = Instant::now();
        self.add(held.into_iter().map(|(key, is_inherited)| OpenIntent {
            at,
            key,
            failures: 0,
            is_inherited,
        }));
    }

    /// Removes an intent that is due from the queue of background work, and returns it.
    pub(crate) fn next(&self) -> Option<OpenIntent> {
        let mut open = self.open.lock();
        let is_due = open.first()?.at <= Instant::now();
        if is_due { open.pop_first() } else { None }
    }

    /// Schedules another attempt at failed background work, and returns the pause before it.
    pub(crate) fn retry(&self, failed: OpenIntent) -> Duration {
        let pause = Backoff::new(PAUSE_MIN, PAUSE_MAX).after(failed.failures);
        let next =
            OpenIntent { at: Instant::now() + pause, failures: failed.failures + 1, ..failed };

        self.open.lock().insert(next);
        self.changed.notify_one();
        pause
    }

    /// Waits until background work is due, or until the queue has changed.
    pub(crate) async fn wait(&self) {
        let next = self.open.lock().first().map(|first| first.at);
        match next {
            Some(at) => drop(timeout_at(at, self.changed.notified()).await),
            None => self.changed.notified().await,
        }
    }
}
