//! A session is the time for which a standby answers reads with one [`ReadState`].
//!
//! One loop calls the active node, and another one advances the position. So a request without a
//! conflict never waits for this node's copy of the storage. Any failure ends the session, and the
//! next session loads everything again.

use std::{
    convert::Infallible,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    Active,
    errors::lock_error,
    read_state::{Commits, Confirmation, ReadState, keys},
    storage_calls::STORAGE_TIMEOUT,
};
use audit::Broker;
use backoff::Backoff;
use barrier::{ChangedKeys, Cursor};
use ha::{LeaderLease, Lock};
use jiff::SignedDuration;
use logical::{Clock, Error};
use mount::TransactionView;
use plugin_api::Storage;
use replication::Roles;
use storage::Cache;
use supervision::facts::state::Unsealed;
use tokio::time::{sleep, timeout};

use super::{
    ActiveLink,
    problem::{AUDIT_ADVICE, Problem},
    validation::{Answer, Question, SharedSettings},
};
use crate::{Node, node::control::NodeControl};

/// Time between two calls while no request waits for one.
const IDLE_PERIOD: Duration = Duration::from_millis(100);
/// Time between two checks of the audit devices.
const AUDIT_PERIOD: Duration = Duration::from_secs(2);
/// Maximum difference between the clocks of a standby and the active node.
const CLOCK_SKEW_MAX: SignedDuration = SignedDuration::from_secs(1);
/// Time for which a new session waits for this node's copy of a clustered storage.
const FIRST_COPY_MAX: Duration = Duration::from_secs(5);
/// Maximum time between two checks of the progress of a clustered storage.
const PROGRESS_PAUSE_MAX: Duration = Duration::from_millis(32);

pub(super) struct Session<'a> {
    node: Weak<Node>,
    unsealed: Arc<Unsealed>,
    link: &'a dyn ActiveLink,
    catch_up_max: Duration,
    settings: SharedSettings,
    clock: Clock,
    storage: Arc<dyn Storage>,
    cache: Option<Arc<Cache>>,
}

/// Guard that lets requests use a [`ReadState`] until it is dropped.
struct PublishedState<'a> {
    session: &'a Session<'a>,
    state: Arc<ReadState>,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        node: &Node,
        unsealed: Arc<Unsealed>,
        link: &'a dyn ActiveLink,
        catch_up_max: Duration,
    ) -> Self {
        Self {
            node: node.weak_self.clone(),
            unsealed,
            link,
            catch_up_max,
            settings: SharedSettings::of(&node.facts.settings),
            clock: node.facts.clock.clone(),
            storage: Arc::clone(&node.facts.storage),
            cache: node.facts.cache.clone(),
        }
    }

    /// Lets the standby answer reads for as long as possible. Returns why that has ended.
    pub(super) async fn run(&self) -> Problem {
        tokio::select! {
            Err(problem) = self.follow() => problem,
            () = self.unsealed.wait_for_seal() => Problem::Outdated,
        }
    }

    /// Loads a state, offers it to requests, and keeps it current until a problem occurs.
    async fn follow(&self) -> Result<Infallible, Problem> {
        // Without atomic batches, an acknowledged commit may exist only in the journal.
        let capabilities = self.storage.capabilities();
        if !capabilities.atomic_batch() || !capabilities.checks {
            return Err(Problem::NotServing);
        }

        let ChangedKeys { cursor, progress, .. } = self.call(None).await?.changes;
        let copied = timeout(FIRST_COPY_MAX, self.wait_for_copy(progress)).await;
        copied.unwrap_or(Err(Problem::Lagging))?;

        let published = PublishedState::new(self, Box::pin(self.load(cursor.number)).await?)?;
        let state = &*published.state;
        tokio::select! {
            failed = self.confirm_requests(state, cursor) => failed,
            failed = self.advance(state) => failed,
            failed = self.watch_audit(&state.active.audit) => failed,
        }
    }

    /// Loads the state without using anything that this node has read before.
    async fn load(&self, position: u64) -> Result<ReadState, Problem> {
        let node = self.node()?;
        if let Some(cache) = &self.cache {
            cache.purge();
        }
        self.reset_parsed_values();
        node.refresh_keys(&self.unsealed).await?;

        let barrier = self.unsealed.barrier.read_only();
        let audit = node.facts.declared_audit.load_full();
        if Roles::load(&barrier).await?.is_dr_secondary() {
            return Err(Problem::NotServing);
        }
        check_audit_stanzas(&barrier, &audit).await?;

        let lease = ended_lease().await?;
        let control = Arc::new(NodeControl::new(self.node.clone()));
        let clock = self.clock.clone();
        let active =
            Active::start(barrier, None, lease, &node.facts.settings, &audit, control, clock)
                .await?;
        active.audit.fail_on_stall();
        Ok(ReadState::new(active, audit, position, self.catch_up_max))
    }

    /// Calls the active node for the waiting requests, one call at a time.
    async fn confirm_requests(
        &self,
        state: &ReadState,
        mut known: Cursor,
    ) -> Result<Infallible, Problem> {
        loop {
            let waiters = state.take_waiters(IDLE_PERIOD).await;
            if !self.node()?.may_use(state) {
                return Err(Problem::Outdated);
            }

            let Answer { changes, now } = self.call(Some(known)).await?;
            let ChangedKeys { cursor, finished, running, progress } = changes;
            let keys = finished.ok_or(Problem::Outdated)?;
            let number = cursor.number;
            if number > known.number {
                state.record(Commits { number, progress, keys });
            }
            known = cursor;

            let confirmation = Arc::new(Confirmation { number, running, now });
            for waiter in waiters {
                // The request may have been cancelled.
                let _ = waiter.send(Arc::clone(&confirmation));
            }
        }
    }

    /// Drops what finished commits outdate, and then advances the position.
    async fn advance(&self, state: &ReadState) -> Result<Infallible, Problem> {
        let active = &state.active;
        loop {
            let commits = state.unapplied().await.ok_or(Problem::Outdated)?;
            // A copy that is behind would fill the caches with the old values again.
            self.wait_for_copy(commits.progress).await?;

            let keys: Vec<&str> = keys(&commits.keys).collect();
            if let Some(cache) = &self.cache {
                keys.iter().for_each(|key| cache.forget(key));
            }
            active.barrier.forget_parsed_values(keys.iter().copied());
            active.outdate(&keys).await?;
            if keys.iter().any(|key| Broker::has_key(key)) {
                check_audit_stanzas(&active.barrier, &state.declared_audit).await?;
            }

            active.namespaces.discard_changes();
            state.advance(commits.number);
        }
    }

    /// Reports while no audit device accepts entries, and retries the devices meanwhile.
    ///
    /// This does not end the session. Each new session would open a hanging file again, and block
    /// more requests and another thread.
    async fn watch_audit(&self, audit: &Broker) -> Result<Infallible, Problem> {
        loop {
            let advice = (!audit.accepts_entries()).then_some(AUDIT_ADVICE);
            let before = mem::replace(&mut *self.node()?.facts.standby_problem.lock(), advice);

            match (before, advice) {
                (None, Some(advice)) => tracing::warn!("{advice}"),
                (Some(_), None) => tracing::info!("this standby answers reads again"),
                _ => {}
            }

            if advice.is_some() {
                audit.retry_failed_devices().await;
            }
            sleep(AUDIT_PERIOD).await;
        }
    }

    /// Asks the active node for the keys that have changed since a commit, and compares the clocks.
    async fn call(&self, since: Option<Cursor>) -> Result<Answer, Problem> {
        let question = Question { settings: self.settings.clone(), since };
        let message = serde_json::to_vec(&question).map_err(Error::internal)?;

        let sent = self.clock.now();
        let answer = self.link.call(message.into()).await.map_err(|it| Problem::of_call(&it))?;
        metrics::counter!("vault.standby.validations").increment(1);
        let answer: Answer = serde_json::from_slice(&answer).map_err(|_| Problem::OtherSettings)?;

        // The active node has read its clock between the sending and now.
        let behind = answer.now.duration_since(self.clock.now());
        let ahead = sent.duration_since(answer.now);
        if behind.max(ahead) > CLOCK_SKEW_MAX {
            return Err(Problem::Clock);
        }
        Ok(answer)
    }

    /// Waits until this node's copy of a clustered storage has applied its log up to an index. All
    /// other storages show each node every acknowledged write.
    async fn wait_for_copy(&self, progress: Option<u64>) -> Result<(), Problem> {
        let Some(clustered) = self.storage.clustered() else {
            return if progress.is_none() { Ok(()) } else { Err(Problem::NotServing) };
        };
        let index = progress.ok_or(Problem::NotServing)?;
        // The indexes of a cluster that has split say nothing about each other.
        if clustered.has_split_brain() {
            return Err(Problem::NotServing);
        }
        let mut backoff = Backoff::new(Duration::from_micros(250), PROGRESS_PAUSE_MAX);
        while clustered.progress().applied < index {
            sleep(backoff.next_pause()).await;
        }
        Ok(())
    }

    /// Drops all decrypted values. The cache stays enabled, because this node may just have become
    /// active.
    fn reset_parsed_values(&self) {
        self.unsealed.barrier.reset_parsed_values(self.cache.is_some());
    }

    fn node(&self) -> Result<Arc<Node>, Problem> {
        self.node.upgrade().ok_or(Problem::Outdated)
    }
}

/// Returns a lease that has ended, so that the state of a standby can never act as the active node.
async fn ended_lease() -> Result<Arc<LeaderLease>, Problem> {
    let lock = Lock::always_free().acquire(STORAGE_TIMEOUT).await.map_err(lock_error)?;
    let lease = Arc::clone(lock.ok_or(Problem::Outdated)?.lease());
    lease.end();
    Ok(lease)
}

/// Checks that this node declares the same audit devices as the active node. Otherwise its answers
/// would be missing in a log that the operator relies on.
async fn check_audit_stanzas(
    barrier: &barrier::Barrier,
    declared: &[audit::DeclaredDevice],
) -> Result<(), Problem> {
    let names = Broker::differences(&TransactionView(&barrier.begin()), declared).await?;
    if names.is_empty() { Ok(()) } else { Err(Problem::OtherAuditStanzas(names.join(", "))) }
}

impl<'a> PublishedState<'a> {
    fn new(session: &'a Session<'a>, state: ReadState) -> Result<Self, Problem> {
        let node = session.node()?;
        let state = Arc::new(state);
        node.standby_reads.store(Some(Arc::clone(&state)));
        *node.facts.standby_problem.lock() = None;
        tracing::info!("this standby answers reads now");
        Ok(Self { session, state })
    }
}

impl Drop for PublishedState<'_> {
    fn drop(&mut self) {
        if let Some(node) = self.session.node.upgrade() {
            node.standby_reads.store(None);
        }
        self.state.close();
        self.session.reset_parsed_values();
    }
}
