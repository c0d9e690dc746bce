//! Keeps the holder of an HA lock from disturbing a node that has another lock, or another storage.
//! The rules are in [`sharing`].
//!
//! A *rival* is another node that is active on this storage, and that the lock of this node does
//! not exclude. That happens if two nodes are configured with different HA locks.

use std::{sync::Arc, time::Duration};

use activation::errors::{barrier_error, is_deposed, lock_error};
use async_trait::async_trait;
use barrier::Barrier;
use crypto::RootKey;
use futures_util::future::join;
use ha::{HeldLock, LockMatch};
use logical::{Code, Error, Result};
use supervision::{
    cluster::{
        leader::Record,
        sharing::{
            self, original,
            turn::{self, POLL, Presence},
        },
    },
    facts::state::Unsealed,
};
use sys::{Fault, ReplayGuard};
use tokio::time::{Instant, sleep, timeout};

use crate::Node;

/// Maximum duration of one attempt to acquire the HA lock.
const LOCK_WAIT: Duration = Duration::from_secs(30);

impl Node {
    /// Waits for the HA lock for up to [`LOCK_WAIT`]. Fails if the lock may be that of a cluster
    /// on another storage.
    pub(super) async fn acquire_lock(&self, unsealed: &Unsealed) -> Result<Option<HeldLock>> {
        let start = Instant::now();
        let acquired = tokio::select! {
            biased;
            obstacle = original::until_lock_is_blocked(&self.facts, unsealed) => {
                return Err(obstacle_error(obstacle));
            }
            acquired = self.lock.acquire(LOCK_WAIT) => acquired,
        };

        let mut checks = self.facts.checks.lock();
        checks.lock_refused_at = matches!(acquired, Ok(None)).then(Instant::now);
        match &acquired {
            Ok(_) => checks.lock_failures = None,
            Err(_) => checks.note_lock_failure(start),
        }
        acquired.map_err(lock_error)
    }

    /// Waits until no other node is active on the storage. The caller holds the HA lock.
    pub(super) async fn await_turn(&self, unsealed: &Arc<Unsealed>) -> Result<()> {
        if !self.facts.may_have_rival() {
            return Ok(());
        }

        let remembered = original::remember_active_node(unsealed);
        let (_, mut rival) = join(remembered, self.rival(unsealed)).await;

        let mut has_waited = false;
        while let Some(record) = rival? {
            let presence = turn::presence(&self.facts, unsealed, &record).await;
            if presence == Presence::Gone && !has_waited {
                break;
            }

            // Once this node has seen the rival alive, it waits for one more period after the rival
            // has gone. A standby with the rival's lock can then take over first.
            has_waited = true;
            sleep(POLL).await;

            rival = self.rival(unsealed).await;
            let is_unchanged =
                matches!(&rival, Ok(Some(next)) if is_same_activation(next, &record));
            if presence == Presence::Gone && is_unchanged {
                break;
            }
        }

        original::lock_obstacle(&self.facts, unsealed).map_or(Ok(()), |it| Err(obstacle_error(it)))
    }

    /// Returns the record of the last active node if that node may be a rival. This process is no
    /// rival, and neither is a node that is known to have the same lock. A record that was migrated
    /// from a clustered storage names no lock, and its node is no rival either.
    ///
    /// If the record cannot be read, a rival in the last record that this node has read still
    /// counts.
    async fn rival(&self, unsealed: &Unsealed) -> Result<Option<Record>> {
        let is_rival = |record: &Record| {
            record.node != self.facts.id
                && (record.lock.is_some() || record.is_of_old_release())
                && sharing::match_record(&self.facts, unsealed, record) != LockMatch::Same
        };

        match self.leader_record(unsealed).await {
            Ok(record) => Ok(record.filter(is_rival)),
            Err(error) => match unsealed.sharing.last_record().filter(is_rival) {
                Some(record) => Ok(Some(record)),
                None if is_storage_outage(&error) => Err(error),
                // An activation finishes a restore, and replaces a damaged record.
                None => Ok(None),
            },
        }
    }

    /// Waits if another node has taken the storage during an attempt to become active. Otherwise the
    /// holders of two locks could interrupt each other for ever. The caller keeps its lock, so that
    /// no other node of that lock tries in the meantime.
    pub(super) async fn give_way(&self, unsealed: &Unsealed, error: &Error) {
        let has_lost = error.is_conflict()
            || is_deposed(error)
            || storage_cause(error).is_some_and(storage::is_gate_taken);
        if !has_lost || !self.facts.may_have_rival() {
            return;
        }

        let pause = 2 * self.takeover_wait() + turn::note_lost_contest(unsealed);
        let before = unsealed.sharing.last_record();
        let is_new =
            |record: &Record| before.as_ref().is_none_or(|it| !is_same_activation(it, record));

        let winner_is_active = async {
            while !matches!(self.leader_record(unsealed).await, Ok(Some(it)) if is_new(&it)) {
                sleep(POLL).await;
            }
        };
        let _ = timeout(pause, winner_is_active).await;
    }

    /// Fails if a node of a cluster is active on the storage of this single server.
    pub(super) async fn refuse_beside_cluster(&self, unsealed: &Arc<Unsealed>) -> Result<()> {
        if !self.facts.may_have_rival() {
            return Ok(());
        }

        match self.leader_record(unsealed).await {
            Ok(Some(record)) => turn::refuse_beside_cluster(&self.facts, unsealed, &record).await,
            Err(error) if storage_cause(&error).is_some_and(is_failed_read) => Err(error),
            // An activation replaces a damaged record.
            Ok(None) | Err(_) => Ok(()),
        }
    }
}

#[async_trait]
impl ReplayGuard for Node {
    /// Fails if a cluster behind a write gate is active on the storage of this single server.
    async fn check_replay(&self, root_key: &RootKey) -> Result<()> {
        let Some(gate) = &self.unused_gate else { return Ok(()) };

        // Behind a gate, a barrier opens without a write.
        let store = self.facts.store.clone().behind(Some(Arc::clone(gate)));
        let barrier = match Barrier::open(store, root_key).await {
            Ok(barrier) => barrier,
            Err(barrier::Error::Storage(cause)) if is_failed_read(&cause) => {
                return Err(barrier_error(barrier::Error::Storage(cause)));
            }
            // The journal may repair the keyring. Otherwise the caller's attempt reports this error.
            Err(_) => return Ok(()),
        };

        let reader = Unsealed::new(barrier, None);
        let refusal = self.refuse_beside_cluster(&reader).await;
        reader.barrier.seal();
        refusal
    }
}

/// Reports whether two records belong to one activation.
fn is_same_activation(one: &Record, other: &Record) -> bool {
    one.node == other.node && one.claim == other.claim
}

fn is_storage_outage(error: &Error) -> bool {
    storage_cause(error).is_some_and(|cause| cause.retryable)
}

/// Reports whether an error leaves the content of an entry unknown. A corrupt entry has none.
fn is_failed_read(cause: &plugin_api::Error) -> bool {
    cause.kind != plugin_api::ErrorKind::Corrupt
}

fn storage_cause(error: &Error) -> Option<&plugin_api::Error> {
    error.chain::<barrier::Error>().find_map(|cause| match cause {
        barrier::Error::Storage(cause) => Some(cause),
        _ => None,
    })
}

fn obstacle_error(obstacle: Fault) -> Error {
    Error::new(Code::InvalidRequest, obstacle.public)
}
