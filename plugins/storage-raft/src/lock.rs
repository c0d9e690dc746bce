//! The HA lock: only the leader of the cluster holds it, for as long as its lease lasts.
//!
//! A node that waits for the lock tells the leader that it can be active. A leader that does not
//! want the lock itself, such as a witness or a sealed node, transfers leadership to such a node.
//!
//! `lock_state.rs` stores the holder of the lock, and `lease.rs` computes the lease.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use openraft::async_runtime::WatchReceiver as _;
use outlined::outlined;
use plugin_api::{Error, ErrorKind, HaLock, Op, Result, async_trait};
use tokio::time::{sleep, timeout};

use crate::{
    message::{Empty, RequestBody},
    node::Node,
    settings::{HEARTBEAT, TIMEOUT_MIN},
    types::NodeId,
};

/// Interval at which a waiting node tells the leader that it can be active.
const READY_PERIOD: Duration = Duration::from_secs(1);
/// Time without a message after which a node that waits for the HA lock counts as unavailable.
const READY_MAX: Duration = Duration::from_secs(3);
/// Time for which a leader waits until a ready node has all entries. The node then reports again.
const CATCH_UP_MAX: Duration = Duration::from_millis(900);
/// Time after the deadline of a promotion in which the new voter may still appear.
const PROMOTION_DELAY_MAX: Duration = Duration::from_secs(10);

/// The HA lock of a Raft node.
pub(crate) struct RaftLock(pub(crate) Arc<Node>);

/// The last message with which a waiting node has told the leader that it can be active.
struct ReadyMessage {
    leader: Option<NodeId>,
    sent_at: Instant,
}

impl ReadyMessage {
    /// Reports whether the message must be sent again, because it is old or went to another leader.
    fn is_outdated(&self, leader: Option<&NodeId>) -> bool {
        self.leader.as_ref() != leader || self.sent_at.elapsed() >= READY_PERIOD
    }
}

/// Guard that counts a call as waiting for the HA lock, until the guard is dropped.
struct WaiterGuard<'a>(&'a AtomicUsize);

impl<'a> WaiterGuard<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::SeqCst);
        Self(count)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[async_trait]
#[outlined]
impl HaLock for RaftLock {
    /// Waits until this node is the Raft leader, and then grants the lock for the rest of its
    /// lease, but at most for `ttl`. Meanwhile, tells the leader regularly that this node can be
    /// active.
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let node = &self.0;
        let _waiting = WaiterGuard::new(&node.lock.waiting);
        let mut metrics = node.metrics.clone();
        let mut role = node.raft.server_metrics();
        let mut announced: Option<ReadyMessage> = None;

        loop {
            let leadership = node.confirm_state(op).await.ok().flatten();
            if let Some(granted) = leadership.and_then(|it| node.lock.take(key, owner, ttl, it)) {
                return Ok(Some(granted));
            }

            let leader = metrics.borrow_watched().current_leader.clone();
            if announced.as_ref().is_none_or(|message| message.is_outdated(leader.as_ref())) {
                node.announce_readiness(leader.as_ref());
                announced = Some(ReadyMessage { leader: leader.clone(), sent_at: Instant::now() });
            }

            let wait = op.remaining().min(READY_PERIOD);
            if wait.is_zero() {
                return Ok(None);
            }

            // This waits for news that could make this node the leader. `metrics` change with each
            // log entry, so a follower watches `role` instead, which changes less often.
            let changed = async {
                let latest = role.borrow_watched().current_leader.clone();
                let follows = latest == leader && latest.is_some_and(|leader| leader != node.id);
                if follows { role.changed().await } else { metrics.changed().await }
            };
            if let Ok(Err(_)) = timeout(wait, changed).await {
                return Err(Error::new(ErrorKind::Unavailable, "the storage is closed"));
            }
        }
    }

    /// Extends the lock, but only in the Raft term in which `owner` has acquired it. Fails if
    /// another voter is to take over because this node has a bad disk.
    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let node = &self.0;
        let Some(term) = node.lock.term_of(key, owner) else { return Ok(None) };

        // A leader with a bad disk stops renewing, so that its server releases the lock.
        if node.successor_with_better_disk().is_some() {
            return Err(Error::new(ErrorKind::Unavailable, node.disk_fault_message()));
        }

        let leadership = node.confirm_state(op).await?.filter(|it| it.term == term);
        // The lock may have got another owner during the wait.
        let leadership = leadership.filter(|_| node.lock.term_of(key, owner).is_some());
        Ok(leadership.and_then(|it| node.lock.take(key, owner, ttl, it)))
    }

    /// Releases the lock, and transfers the leadership if another voter is ready to be active.
    async fn release(&self, _: Op, key: &str, owner: &str) -> Result<()> {
        let node = &self.0;
        if node.lock.release(key, owner) && node.is_leader() {
            node.hand_over(node.successor_with_better_disk()).await;
        }
        Ok(())
    }
}

impl Node {
    /// Records that a Raft node is ready to become the active node. If this node leads the cluster
    /// but cannot be active, it transfers the leadership as soon as a ready voter has all entries.
    ///
    /// An earlier transfer would fail and cause an election, which interrupts the replication.
    pub(crate) async fn record_readiness(&self, id: NodeId) {
        self.lock.ready.lock().insert(id, Instant::now());

        if let Ok(Some(next)) = timeout(CATCH_UP_MAX, self.wait_for_successor()).await {
            self.hand_over(Some(next)).await;
        }
    }

    /// Waits for a ready voter that has all entries. Returns `None` as soon as this node does not
    /// lead, or wants the lock itself.
    async fn wait_for_successor(&self) -> Option<NodeId> {
        let mut metrics = self.metrics.clone();
        while self.is_leader() && !self.wants_lock() {
            if let Some(next) = self.ready_voter(|id| self.has_all_entries(id)) {
                return Some(next);
            }
            metrics.changed().await.ok()?;
        }
        None
    }

    /// Reports whether this node's server owns the lock in this term, or waits for it.
    fn wants_lock(&self) -> bool {
        let term = self.metrics.borrow_watched().current_term;
        self.lock.has_owner(term) || self.lock.waiting.load(Ordering::SeqCst) > 0
    }

    /// Reports whether a member has stored the whole log of this leader.
    fn has_all_entries(&self, id: &NodeId) -> bool {
        let metrics = self.metrics.borrow_watched();
        let matching = metrics.replication.as_ref().and_then(|logs| logs.get(id)?.as_ref());
        matching.map(|log_id| log_id.index) >= metrics.last_log_index
    }

    /// Tells the leader in the background that this node can be active.
    fn announce_readiness(&self, leader: Option<&NodeId>) {
        let Some(leader) = leader.filter(|leader| **leader != self.id).cloned() else { return };
        if self.problem().is_some() {
            return;
        }

        let peers = self.peers.clone();
        // If this request fails, `acquire` sends another one after a second.
        let request = RequestBody::Ready(Empty {});
        tokio::spawn(async move { peers.call(&leader, request).await });
    }

    /// Returns the suitable voter that has most recently reported that it can be active.
    pub(crate) fn ready_voter(&self, is_suitable: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let voters: Vec<_> = self.members().voter_ids().filter(|id| *id != self.id).collect();

        let mut ready = self.lock.ready.lock();
        ready.retain(|_, reported_at| reported_at.elapsed() < READY_MAX);

        let suitable = ready.iter().filter(|(id, _)| voters.contains(id) && is_suitable(id));
        suitable.max_by_key(|(_, reported_at)| **reported_at).map(|(id, _)| id.clone())
    }

    /// Prepares the promotion of a member. The only voter of a cluster has an unlimited lease,
    /// which is unsafe with a second voter. So this call shortens new grants of the lock, and waits
    /// until the holder no longer relies on a long grant.
    pub(crate) async fn limit_lease(&self, op: Op) -> Result<()> {
        self.lock.expect_voter(op.remaining() + PROMOTION_DELAY_MAX);

        while self.lock.is_granted_beyond(TIMEOUT_MIN) {
            if op.remaining().is_zero() {
                let problem = "the active node has not renewed its HA lock in time; try again";
                return Err(Error::new(ErrorKind::Timeout, problem));
            }
            sleep(HEARTBEAT / 5).await;
        }
        Ok(())
    }

    /// Transfers the leadership to a voter that can be active, preferably `to`. Returns when
    /// another node is the leader, or after a timeout. Does nothing while somebody holds the lock.
    ///
    /// If the other node fails, the leadership of this one still ends: it sends no heartbeats, so the
    /// others elect a new leader.
    pub(crate) async fn hand_over(&self, to: Option<NodeId>) {
        let preferred =
            to.filter(|to| *to != self.id && self.members().voter_ids().any(|id| id == *to));
        let Some(next) = preferred.or_else(|| self.ready_voter(|_| true)) else { return };

        // The transfer ends the promises of the followers, so this node gives up its lease first.
        let term = self.metrics.borrow_watched().current_term;
        if !self.lock.give_up_term(term) {
            return;
        }

        debug_assert!(self.lock.has_given_up(term), "no lock is granted during a transfer");
        tracing::info!(to = self.name_of(&next), "transferring the leadership of the storage");
        if self.raft.trigger().transfer_leader(next).await.is_err() {
            return;
        }

        let mut metrics = self.metrics.clone();
        let transferred = async { while self.is_leader() && metrics.changed().await.is_ok() {} };
        timeout(2 * self.peers.timeout(), transferred).await.ok();
    }
}
