//! The state with which a standby answers reads: a read-only [`Active`], and the keys that the active
//! node has changed since.
//!
//! The active node numbers its commits. The standby's *position* is the last commit up to which it
//! has dropped all outdated values from memory. A request notes the position, runs, and then waits
//! for a [`Confirmation`]. If no later commit has changed what it has read, its answer was current
//! when the active node confirmed it.

use std::{
    collections::VecDeque,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use audit::DeclaredDevice;
use barrier::{KeyList, ReadSet};
use identity::Profiles;
use jiff::Timestamp;
use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::{Notify, oneshot, watch},
    time::timeout,
};

use crate::active::{Active, outdated::Held};

/// Maximum number of changed keys that a standby keeps. A request that began before the oldest of
/// them has a conflict.
const KEYS_MAX: usize = 32_768;

/// What a standby needs to answer reads during one activation of the active node.
pub struct ReadState {
    /// The loaded state, which has no claim and no workers.
    pub active: Active,
    /// The audit stanzas with which the state was loaded.
    pub declared_audit: Arc<Vec<DeclaredDevice>>,
    /// Time after which a request with a conflict makes no further attempt.
    catch_up_max: Duration,
    /// `None` after [`close`](Self::close).
    position: watch::Sender<Option<u64>>,
    history: RwLock<History>,
    history_grew: Notify,
    /// The requests that wait for the next call. `None` after [`close`](Self::close).
    waiting: Mutex<Option<Vec<Waiter>>>,
    request_waits: Notify,
}

/// A request that waits for a call to the active node.
pub(crate) type Waiter = oneshot::Sender<Arc<Confirmation>>;

/// What the active node has said in one call.
pub struct Confirmation {
    /// Number of the last finished commit.
    pub number: u64,
    /// Keys of the commits that were running. The standby may have read their values already.
    pub running: Vec<KeyList>,
    /// Time on the clock of the active node.
    pub now: Timestamp,
}

/// The keys of consecutive commits.
#[derive(Clone, Default)]
pub struct Commits {
    /// Number of the last commit.
    pub number: u64,
    /// Index up to which a clustered storage must have applied its log to have these commits.
    pub progress: Option<u64>,
    /// The keys that the commits have written.
    pub keys: Vec<KeyList>,
}

/// The latest commits, the oldest first.
struct History {
    /// Number of the commit that precedes the oldest one.
    after: u64,
    /// The commits that each call to the active node has reported.
    calls: VecDeque<Commits>,
    /// Sum of the [`weight`] of `calls`.
    keys: usize,
}

/// What an attempt of a request depends on.
pub struct Reads<'a> {
    /// Position before the request looked up its namespace.
    pub request_start: u64,
    /// Position at the start of the attempt.
    pub attempt_start: u64,
    /// The keys that the request has read.
    pub keys: &'a ReadSet,
    /// Reports whether the attempt may have used the cached entity with an ID.
    pub uses_entity: &'a dyn Fn(&str) -> bool,
}

/// The part of a request that a later commit has outdated.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Conflict {
    /// Another attempt reads the data again.
    Attempt,
    /// All attempts share the namespace, the mount's settings, the quota and the audit devices.
    Request,
}

impl ReadState {
    /// Creates the state. `active` must have been loaded after the commit with the number `position`.
    pub fn new(
        active: Active,
        declared_audit: Arc<Vec<DeclaredDevice>>,
        position: u64,
        catch_up_max: Duration,
    ) -> Self {
        Self {
            active,
            declared_audit,
            catch_up_max,
            position: watch::Sender::new(Some(position)),
            history: RwLock::new(History { after: position, calls: VecDeque::new(), keys: 0 }),
            history_grew: Notify::new(),
            waiting: Mutex::new(Some(Vec::new())),
            request_waits: Notify::new(),
        }
    }

    /// Returns the position, or `None` if the state is closed.
    pub fn position(&self) -> Option<u64> {
        *self.position.borrow()
    }

    /// Waits until the position has reached a commit, and returns the position. Returns `None` if
    /// the request that `began` then has no time left, so that a slow link costs only one attempt.
    pub async fn catch_up(&self, number: u64, began: Instant) -> Option<u64> {
        let left = self.catch_up_max.checked_sub(began.elapsed())?;
        let mut position = self.position.subscribe();
        let reached = position.wait_for(|position| position.is_none_or(|it| it >= number));
        *timeout(left, reached).await.ok()?.ok()?
    }

    /// Waits for the next call to the active node. Returns `None` if the call fails.
    ///
    /// A call that is already running does not count: it can miss a commit that the request has seen.
    pub async fn confirmation(&self) -> Option<Arc<Confirmation>> {
        let (waiter, confirmed) = oneshot::channel();
        self.waiting.lock().as_mut()?.push(waiter);
        self.request_waits.notify_one();
        confirmed.await.ok()
    }

    /// Returns what the commits up to a confirmation have outdated of a request, if anything.
    pub fn conflict(&self, reads: &Reads<'_>, until: &Confirmation) -> Option<Conflict> {
        let history = self.history.read();
        if reads.request_start < history.after {
            return Some(Conflict::Request);
        }

        // `None` is less than each conflict, so the maximum is the gravest one.
        let mut gravest = None;
        for commits in history.calls.iter().rev() {
            if commits.number <= reads.request_start {
                break;
            }
            if commits.number > until.number {
                continue;
            }

            let conflict = self.conflict_with_any(reads, &commits.keys);
            // A commit before the start of the attempt can only outdate what all attempts share.
            if commits.number > reads.attempt_start || conflict == Some(Conflict::Request) {
                gravest = gravest.max(conflict);
            }
        }
        gravest.max(self.conflict_with_any(reads, &until.running))
    }

    /// Returns the gravest conflict of a request with the keys of some commits.
    fn conflict_with_any(&self, reads: &Reads<'_>, lists: &[KeyList]) -> Option<Conflict> {
        keys(lists).filter_map(|key| self.conflict_with(reads, key)).max()
    }

    /// Returns what the change of one storage key outdates of a request.
    fn conflict_with(&self, reads: &Reads<'_>, key: &str) -> Option<Conflict> {
        match self.active.held(key).map(|found| found.held) {
            Some(
                Held::Namespace(_)
                | Held::NamespaceIndex
                | Held::Mount(..)
                | Held::Quotas
                | Held::Audit,
            ) => Some(Conflict::Request),
            // Each first login creates an entity, so entities do not always count as read.
            Some(Held::Profiles(Profiles::OfEntity(id))) if !(reads.uses_entity)(id) => None,
            Some(_) => Some(Conflict::Attempt),
            None => reads.keys.overlaps(key).then_some(Conflict::Attempt),
        }
    }

    /// Waits until a request needs a confirmation, at most for `idle`. Returns all such requests.
    pub async fn take_waiters(&self, idle: Duration) -> Vec<Waiter> {
        let any_waits = async {
            while self.waiting.lock().as_ref().is_none_or(Vec::is_empty) {
                self.request_waits.notified().await;
            }
        };
        let _ = timeout(idle, any_waits).await;

        // Requests that are about to finish can then share the call.
        tokio::task::yield_now().await;
        self.waiting.lock().as_mut().map(mem::take).unwrap_or_default()
    }

    /// Returns the number of requests that wait for the next call.
    pub fn waiters(&self) -> usize {
        self.waiting.lock().as_ref().map_or(0, Vec::len)
    }

    /// Adds the commits that have finished since the previous call.
    pub fn record(&self, commits: Commits) {
        let mut history = self.history.write();
        while history.keys > KEYS_MAX
            && let Some(oldest) = history.calls.pop_front()
        {
            history.keys -= weight(&oldest);
            history.after = oldest.number;
        }

        history.keys += weight(&commits);
        history.calls.push_back(commits);
        self.history_grew.notify_one();
    }

    /// Waits for commits after the position, and returns all of them. Returns `None` if some are no
    /// longer known.
    pub async fn unapplied(&self) -> Option<Commits> {
        loop {
            let position = self.position()?;
            let commits = self.history.read().since(position)?;
            if commits.number > position {
                return Some(commits);
            }
            self.history_grew.notified().await;
        }
    }

    /// Sets the position. The memory must have nothing that the commits up to `number` outdate.
    pub fn advance(&self, number: u64) {
        self.position.send_modify(|position| *position = position.map(|_| number));
    }

    /// Lets all running requests be forwarded, and starts to close the backends.
    pub fn close(&self) {
        self.position.send_replace(None);
        *self.waiting.lock() = None;
        self.active.namespaces.close();
    }
}

impl History {
    /// Merges the commits after a position. Returns `None` if some of them are no longer known.
    fn since(&self, position: u64) -> Option<Commits> {
        if position < self.after {
            return None;
        }

        let mut all = Commits::default();
        for commits in self.calls.iter().rev().take_while(|it| it.number > position) {
            all.number = all.number.max(commits.number);
            all.progress = all.progress.max(commits.progress);
            all.keys.extend_from_slice(&commits.keys);
        }
        Some(all)
    }
}

/// Returns the keys of several commits.
pub fn keys(lists: &[KeyList]) -> impl Iterator<Item = &str> {
    lists.iter().flat_map(|list| list.iter())
}

/// Returns how much some commits count towards [`KEYS_MAX`].
fn weight(commits: &Commits) -> usize {
    1 + keys(&commits.keys).count()
}
