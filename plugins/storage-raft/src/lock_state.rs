//! The state of the HA lock on this node: its holders, and the nodes that wait for the lock.
//!
//! The lock exists only in the memory of the Raft leader, which grants it to its own server. A
//! *grant* is the time for which the server may rely on the lock. It never outlasts the leader's
//! [lease](crate::lease).

use std::{
    collections::BTreeMap,
    sync::atomic::AtomicUsize,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    lease::{Leadership, SuspensionWatch},
    settings::TIMEOUT_MIN,
    types::NodeId,
};

/// Longest time for which a single voter grants the lock at once.
const GRANT_MAX: Duration = Duration::from_hours(365 * 24);

/// The state of the HA lock on this node.
#[derive(Default)]
pub(crate) struct LockState {
    /// The owners of the HA locks, by their keys. A server uses only one key.
    holders: Mutex<Holders>,
    /// Number of calls that wait for the HA lock.
    pub(crate) waiting: AtomicUsize,
    /// Nodes that have reported that they can become active, each with the time of its last report.
    pub(crate) ready: Mutex<BTreeMap<NodeId, Instant>>,
    /// Detects a suspension of the machine, after which earlier confirmations of the lease are
    /// invalid.
    pub(crate) suspensions: SuspensionWatch,
}

#[derive(Default)]
struct Holders {
    by_key: BTreeMap<String, Holder>,
    /// The last Raft term in which this node has given up its leadership. From then on, another
    /// node can become the leader at any time, so this node grants no lock in this term. The field
    /// shares a mutex with `by_key`, so `take` cannot grant a lock while `give_up_term` runs.
    last_given_up_term: u64,
    /// Time until which the only voter gives only short grants, because a second voter is being
    /// promoted.
    expects_voter_until: Option<Instant>,
}

/// The owner of an HA lock. It loses the lock when another term begins, or when another owner
/// takes the expired lock.
struct Holder {
    owner: String,
    term: u64,
    /// End of the last grant.
    until: Instant,
    /// End of the previous grant. The owner relies on it until it has received the last grant,
    /// which can be shorter.
    previous_until: Instant,
}

impl Holder {
    fn is_valid(&self, term: u64) -> bool {
        self.term == term && Instant::now() < self.until
    }
}

impl Holders {
    fn is_held(&self) -> bool {
        self.is_granted_beyond(Duration::ZERO)
    }

    fn is_granted_beyond(&self, time: Duration) -> bool {
        let limit = Instant::now() + time;
        self.by_key.values().any(|holder| holder.until.max(holder.previous_until) > limit)
    }
}

impl LockState {
    /// Reports whether this node is active or about to be.
    pub(crate) fn is_held(&self) -> bool {
        self.holders.lock().is_held()
    }

    /// Reports whether a lock of this term has an owner, even if its grant has lapsed.
    pub(crate) fn has_owner(&self, term: u64) -> bool {
        self.holders.lock().by_key.values().any(|holder| holder.term == term)
    }

    /// Returns the term in which an owner got a lock, or `None` if the owner does not hold it.
    pub(crate) fn term_of(&self, key: &str, owner: &str) -> Option<u64> {
        let holders = self.holders.lock();
        let holder = holders.by_key.get(key)?;
        (holder.owner == owner).then_some(holder.term)
    }

    /// Releases an HA lock. Returns `false` if the lock does not belong to this owner.
    pub(crate) fn release(&self, key: &str, owner: &str) -> bool {
        let holders = &mut self.holders.lock().by_key;
        let is_owner = holders.get(key).is_some_and(|holder| holder.owner == owner);
        is_owner && holders.remove(key).is_some()
    }

    /// Announces a second voter. For the given time, the only voter has a short lease instead of an
    /// unlimited one.
    pub(crate) fn expect_voter(&self, time: Duration) {
        let until = &mut self.holders.lock().expects_voter_until;
        *until = (*until).max(Some(Instant::now() + time));
    }

    pub(crate) fn expects_voter(&self) -> bool {
        self.holders.lock().expects_voter_until.is_some_and(|until| Instant::now() < until)
    }

    /// Reports whether an owner may still rely on its lock when `time` has passed from now.
    pub(crate) fn is_granted_beyond(&self, time: Duration) -> bool {
        self.holders.lock().is_granted_beyond(time)
    }

    /// Reports whether this node has given up its leadership of this term.
    pub(crate) fn has_given_up(&self, term: u64) -> bool {
        self.holders.lock().last_given_up_term >= term
    }

    /// Stops this node from granting HA locks up to this Raft term, before a transfer or a vote.
    /// Returns `false` if somebody holds a lock.
    pub(crate) fn give_up_term(&self, term: u64) -> bool {
        let mut holders = self.holders.lock();
        let is_free = !holders.is_held();
        if is_free {
            holders.last_given_up_term = holders.last_given_up_term.max(term);
        }
        is_free
    }

    /// Gives an HA lock to an owner, or extends it. Returns for how long, or `None` if another
    /// owner has the lock.
    pub(crate) fn take(
        &self,
        key: &str,
        owner: &str,
        ttl: Duration,
        leadership: Leadership,
    ) -> Option<Duration> {
        let mut holders = self.holders.lock();
        let term = leadership.term;
        if holders.last_given_up_term >= term {
            return None;
        }

        let current = holders.by_key.get(key);
        if current.is_some_and(|holder| holder.owner != owner && holder.is_valid(term)) {
            return None;
        }

        // Only a single voter has an unlimited lease. In any other case the limit is `TIMEOUT_MIN`:
        // each voter promises not to vote for at least that time, so the grant stays safe if the
        // voters change.
        let limit = if leadership.remaining == Duration::MAX { GRANT_MAX } else { TIMEOUT_MIN };
        let granted = leadership.remaining.min(ttl).min(limit);

        let until = Instant::now() + granted;
        let previous_until = current.map_or(until, |holder| holder.until);
        let holder = Holder { owner: owner.to_owned(), term, until, previous_until };
        holders.by_key.insert(key.to_owned(), holder);
        Some(granted)
    }
}
