//! Decides when this node is active: waits for the HA lock, activates, and steps down.
//!
//! A single server does the same with a lock that is always free.

use std::{
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use activation::{
    errors::{barrier_error, explain_damage, lock_error, unfinished_restore},
    metrics,
    storage_calls::{STORAGE_TIMEOUT, storage_error},
};
use ha::{HeldLock, LockLoss};
use logical::{Code, Error, Result};
use supervision::{
    cluster::lock_cluster,
    facts::{
        state::{LeadershipCommand, Unsealed},
        transition::Transition,
    },
};
use tokio::time::{sleep, timeout};

use crate::{Node, lifecycle::checks};

/// Pause after a failed attempt to become active.
const RETRY: Duration = Duration::from_secs(1);
/// Time for which a node does not try to acquire the lock after it has stepped down.
const STEP_DOWN_PAUSE: Duration = Duration::from_secs(10);
/// Minimum time for which a standby leaves a free lock to a better successor.
const HEAD_START: Duration = Duration::from_secs(2);
/// Number of round trips to the lock service that are added to [`HEAD_START`].
const HEAD_START_ROUND_TRIPS: u32 = 3;
/// Time between two reads of the seal records on a standby, while no write passes the write gate.
const IDLE_SEAL_PERIOD: Duration = Duration::from_mins(10);

/// What a standby remembers from one attempt to become active to the next.
#[derive(Default)]
struct Attempts {
    /// Code of the last error.
    last_error: Option<Code>,
    /// Start of the last successful read of the records of the seals.
    seals_read_at: Option<Instant>,
}

impl Node {
    /// Starts the task that makes this node active whenever it gets the HA lock, and the checks that
    /// each unsealed node runs.
    pub(crate) fn start_leadership(&self, unsealed: &Arc<Unsealed>) {
        tokio::spawn(run(self.weak_self.clone(), Arc::clone(unsealed)));
        checks::start_while_unsealed(self, Arc::clone(unsealed));

        // If a Raft cluster provides only the HA lock, a new node must join it before it can get
        // the lock.
        if let Some(node) = self.weak_self.upgrade()
            && lock_cluster::is_outside(&node.facts)
        {
            let unsealed = Arc::clone(unsealed);
            tokio::spawn(async move {
                tokio::select! {
                    () = node.keep_joining_lock_cluster() => {}
                    () = unsealed.wait_for_seal() => {}
                }
            });
        }
    }

    /// Opens the write gate, which makes this node the only one that writes. Then empties the cache
    /// and finishes an interrupted restore. Does nothing if the storage needs no gate, because it
    /// fences writes itself. The caller has just acquired the HA lock.
    pub(crate) async fn open_write_gate(&self) -> Result<()> {
        if !self.facts.store.has_gate() {
            return Ok(());
        }
        self.facts.store.take_over().await.map_err(storage_error)?;

        if let Some(cache) = &self.facts.cache {
            cache.purge();
        }
        self.archives.finish_restore(None).await.map_err(unfinished_restore)
    }

    /// Takes the write gate from a former cluster, which fences its last active node and waits for that
    /// node's late writes. Then deletes the gate's entry. The caller is a single server.
    pub(crate) async fn fence_former_cluster(&self) {
        let Some(gate) = &self.unused_gate else { return };

        if let Err(error) = gate.remove_entry(crypto::random::uuid()).await {
            tracing::warn!(
                %error,
                "cannot delete the entry core/writer of a former cluster; the next unseal retries"
            );
        }
    }

    /// Completes what the last active node has left unfinished behind the write gate.
    async fn take_over_storage(&self, unsealed: &Unsealed) -> Result<()> {
        self.open_write_gate().await?;
        if self.facts.store.has_gate() {
            self.refresh_keys(unsealed).await?;
        }
        unsealed.barrier.recover().await.map_err(barrier_error)
    }

    /// Acquires the HA lock when no other node is expected to hold it.
    pub(crate) async fn acquire_free_lock(&self) -> Result<HeldLock> {
        let acquired = self.lock.acquire(STORAGE_TIMEOUT).await.map_err(lock_error)?;
        let why = "another node is active, or is initializing the storage; retry if this node stays \
                   uninitialized";
        acquired.ok_or_else(|| Error::unavailable(why, "the HA lock is held"))
    }

    /// Waits before the next attempt to become active. After a step-down, the node uses this time
    /// to finish the release of its lock.
    async fn pause_competing(&self, pause: Duration) {
        let end = sleep(pause);
        if pause == STEP_DOWN_PAUSE {
            // No other node can use the pause while the lock service keeps this node's lock.
            let _ = timeout(pause, self.lock.finish_releases()).await;
        }
        end.await;
    }

    /// Reads the records of the seals, because the active node may have replaced the unseal keys, and
    /// this node reports their number. `read_at` is the start of the last successful read.
    async fn follow_seals(&self, read_at: &mut Option<Instant>) {
        let store = &self.facts.store;
        if store.has_gate() && read_at.is_some_and(|at| store.is_idle_since(at, IDLE_SEAL_PERIOD)) {
            return;
        }

        let start = Instant::now();
        match self.facts.protection.reload(self.facts.storage.as_ref()).await {
            Ok(_) => *read_at = Some(start),
            Err(error) => tracing::debug!(%error, "cannot read the configuration of the seal"),
        }
    }

    /// Activates the node if it gets the HA lock in one attempt. Also returns `Ok` if the node
    /// stays a standby, because another node holds the lock or should get it first.
    async fn try_to_lead(&self, unsealed: &Arc<Unsealed>) -> Result<()> {
        let Some(held_lock) = self.acquire_lock(unsealed).await? else {
            let has_failed = false;
            self.facts.checks.lock().note_activation(has_failed);
            return Ok(());
        };

        // The last active node has named another standby as the better successor. That standby may
        // have failed too, so this node passes the lock on only once.
        if std::mem::take(&mut self.facts.checks.lock().succession.is_outranked) {
            pass_lock_on(held_lock).await;
            return Ok(());
        }

        let held_lock = Arc::new(held_lock);
        let lead = async {
            self.await_turn(unsealed).await?;

            let led = self.lead(&self.transition.lock().await, unsealed, &held_lock).await;
            if let Err(error) = &led {
                self.give_way(unsealed, error).await;
            }
            led
        };
        tokio::select! {
            biased;
            done = lead => {
                self.facts.checks.lock().note_activation(done.is_err());
                done
            }
            loss = held_lock.lost() => {
                let why = "this node has lost the HA lock while it was becoming active";
                Err(Error::unavailable(why, describe(&loss)))
            }
        }
    }

    /// Activates the node with the HA lock that it has just acquired.
    pub(crate) async fn lead(
        &self,
        _transition: &Transition<'_>,
        unsealed: &Arc<Unsealed>,
        held_lock: &Arc<HeldLock>,
    ) -> Result<()> {
        self.take_over_storage(unsealed).await.map_err(explain_damage)?;
        let active = self.activate(unsealed, held_lock.lease(), None).await;
        let active = active.map_err(explain_damage)?;
        // A command for an earlier activation must not end this one.
        unsealed.send(LeadershipCommand::Lead);

        unsealed.set_held_lock(Arc::clone(held_lock));
        if !self.install(unsealed, active, None) {
            unsealed.release_lock().await;
        }
        Ok(())
    }
}

/// Releases the HA lock, and gives a better successor the time to acquire it.
async fn pass_lock_on(held_lock: HeldLock) {
    tracing::info!("this node is not ready, so it lets another standby try to become active first");

    let start = Instant::now();
    held_lock.release().await;
    let round_trip = start.elapsed();

    sleep((HEAD_START + round_trip * HEAD_START_ROUND_TRIPS).min(STEP_DOWN_PAUSE)).await;
}

/// Holds the HA lock while the node is active, and otherwise waits for the lock. Ends when the
/// node is sealed.
async fn run(node: Weak<Node>, unsealed: Arc<Unsealed>) {
    let mut pause = Duration::ZERO;
    let mut attempts = Attempts::default();
    loop {
        if let Some(held_lock) = unsealed.held_lock() {
            let command = stay_active(&node, &unsealed, held_lock).await;
            if command == LeadershipCommand::Stop {
                return;
            }

            let Some(node) = node.upgrade() else { return };
            node.become_standby(&unsealed);
            unsealed.release_lock().await;
            unsealed.send(LeadershipCommand::Lead);

            let steps_down = command == LeadershipCommand::StepDown;
            pause = if steps_down { STEP_DOWN_PAUSE } else { Duration::ZERO };
        }

        let Some(node) = node.upgrade() else { return };
        let attempt = compete(&node, &unsealed, pause, &mut attempts);
        pause = tokio::select! {
            biased;
            () = unsealed.wait_for_seal() => return,
            next = unsealed.scope(attempt) => next,
        };
    }
}

/// Waits until the time as the active node ends, and returns what the node does next. After the loss
/// of the lock, it tries to lead again.
async fn stay_active(
    node: &Weak<Node>,
    unsealed: &Unsealed,
    held_lock: Arc<HeldLock>,
) -> LeadershipCommand {
    let since = Instant::now();
    let command = tokio::select! {
        // A node that must step down pauses even if its lock has just expired.
        biased;
        command = unsealed.wait_for_end() => command,
        loss = held_lock.lost() => {
            log_loss(node, &loss);
            LeadershipCommand::Lead
        }
    };

    drop(held_lock);
    metrics::leadership_ended(since);
    command
}

/// Makes one attempt to become active after a pause. Returns the pause before the next attempt.
async fn compete(
    node: &Node,
    unsealed: &Arc<Unsealed>,
    pause: Duration,
    attempts: &mut Attempts,
) -> Duration {
    node.pause_competing(pause).await;
    node.follow_seals(&mut attempts.seals_read_at).await;
    let Err(error) = node.try_to_lead(unsealed).await else { return Duration::ZERO };

    // An outage of the storage is logged once, not every second. An error with another code is
    // logged again.
    let is_new_kind = attempts.last_error.replace(error.code) != Some(error.code);
    if pause != RETRY || is_new_kind {
        let error = error.with_cause();
        tracing::warn!(error, "this node cannot become active, retrying every second");
    }
    RETRY
}

/// Logs why an active node has lost the HA lock. The lock of a clustered storage is its leadership.
fn log_loss(node: &Weak<Node>, loss: &LockLoss) {
    let is_clustered = node.upgrade().is_some_and(|node| node.facts.cluster().is_some());
    let reason = match loss {
        LockLoss::Taken if is_clustered => {
            "it is no longer the leader of the storage cluster".to_owned()
        }
        loss => describe(loss),
    };
    tracing::warn!("this node steps down, because {reason}");
}

fn describe(loss: &LockLoss) -> String {
    match loss {
        LockLoss::Taken => "another node holds the HA lock, or its record is gone".to_owned(),
        LockLoss::Expired(error) => format!("the HA lock has expired: {error}"),
    }
}
