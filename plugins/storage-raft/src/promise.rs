//! A follower's promise to its leader: for some time, it neither votes nor stands for election.
//!
//! The leader's lease rests on these promises. The leader sends a heartbeat only when the one before
//! is answered, so the gap between two heartbeats tells the follower how long a promise must be.
//!
//! A promise also holds across a restart. The node stores a duration in its folder, and never
//! promises more. After each start, it does not vote for that duration.

mod state;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use backoff::AdaptiveTimeout;
use parking_lot::Mutex;
use tokio::{sync::MutexGuard, task::spawn_blocking, time::sleep};

use self::state::Promises;
use crate::{
    folder::NodeFolder,
    settings::{HEARTBEAT, Timing},
};

/// Pause after a failure to store the promise.
const STORE_RETRY: Duration = Duration::from_secs(30);

/// The promise of this node.
pub(crate) struct Promise {
    state: Mutex<Promises>,
    /// Duration that a promise needs so that the leader's lease has no gaps. It adapts to the
    /// heartbeats.
    wanted: Mutex<AdaptiveTimeout>,
    /// Mutex that is held from the decision to vote until openraft has the vote. The node would
    /// break a promise that it gave in between.
    voting: tokio::sync::Mutex<()>,
}

impl Promise {
    /// Creates the promise of a node that has just started, and does not vote during `pause`.
    /// `stored` is the duration in the node's folder.
    pub(crate) fn new(timing: Timing, stored: Duration, pause: Duration) -> Self {
        Self {
            state: Mutex::new(Promises::new(Instant::now() + pause, stored)),
            wanted: Mutex::new(timing.adaptive()),
            voting: tokio::sync::Mutex::default(),
        }
    }

    /// Renews the promise and returns its duration, which is at least the configured timeout. Call
    /// this before openraft gets a request of the leader of `term`.
    pub(crate) async fn renew(&self, term: u64) -> Duration {
        let _no_vote = self.voting.lock().await;
        let wanted = self.duration();
        self.state.lock().give(Instant::now(), term, wanted)
    }

    /// Ends the promise, because the leader of `term` has given up its lease.
    pub(crate) fn release(&self, term: u64) {
        self.state.lock().release(term);
    }

    /// Delays all renewals until the guard is dropped.
    pub(crate) async fn begin_vote(&self) -> MutexGuard<'_, ()> {
        self.voting.lock().await
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.state.lock().remaining(Instant::now())
    }

    /// Returns the duration of a promise that suits the heartbeats.
    pub(crate) fn duration(&self) -> Duration {
        self.wanted.lock().get()
    }

    /// Records the time between two heartbeats. A lease counts from the sending of a heartbeat, and
    /// must outlast the reply to the next one. So the promise must cover two gaps, and gets half a
    /// gap more as a margin.
    pub(crate) fn record_gap(&self, gap: Duration) {
        self.wanted.lock().require(gap * 5 / 2);
    }

    /// Writes the wanted duration of a promise to the folder whenever it changes. Runs until the
    /// node stops.
    pub(crate) async fn keep_stored(self: Arc<Self>, folder: NodeFolder) {
        loop {
            sleep(HEARTBEAT).await;
            let time = self.duration();
            if !self.state.lock().begin_store(Instant::now(), time) {
                continue;
            }

            let folder = folder.clone();
            match spawn_blocking(move || folder.store_promise(time)).await {
                Ok(Ok(())) => self.state.lock().end_store(time),
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot adapt the leader's lease to the network; check the disk");
                    sleep(STORE_RETRY).await;
                }
                Err(_shutdown) => return,
            }
        }
    }
}
