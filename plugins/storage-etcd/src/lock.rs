//! The HA lock on etcd: a key with a lease. Its value is the owner.
//!
//! The lease expires if the owner does not renew it, and etcd then deletes the key. A new leader of
//! etcd extends all leases, and never shortens one. So an owner has the lock for the whole time to
//! live after each renewal, even if it loses its connection.
//!
//! This file acquires and releases the lock. The module [`renewal`] renews it, and [`requests`] has
//! the requests that both send to etcd. A *grant* is the record of the last call that has acquired
//! or renewed the lock ([`grant`]).

mod grant;
mod renewal;
mod requests;

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use async_trait::async_trait;
use etcd_client::{Client, WatchFilterType, WatchOptions, WatchStream};
use plugin_api::{Error, ErrorKind, HaLock, Op, Result, key};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep, timeout, timeout_at},
};

use self::{
    grant::{Grant, GrantState, Lease},
    requests::{MISSING_KEY_REVISION, StoredLock},
};
use crate::{
    cluster::{Cluster, Repeat},
    keys::Keys,
};

/// Time before the deadline at which `acquire` stops waiting for the HA lock, to return in time.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);
/// Minimum interval at which `acquire` reads the lock while it waits, in case its watch has failed.
const POLL_INTERVAL_MIN: Duration = Duration::from_secs(3);
/// Pause before the next attempt to acquire the HA lock if no etcd watch can end the wait.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// An HA lock on an etcd cluster.
pub(crate) struct EtcdLock {
    cluster: Cluster,
    keys: Keys,
    /// The last grant of the server's own HA lock. The mutex lets only one call run at a time. A
    /// renewal that moves the key to a new lease would undo a concurrent keep-alive of the old
    /// lease.
    last_grant: Mutex<Option<Grant>>,
    /// The last grant of any other lock, such as a test lock. It is separate, so that a test lock
    /// neither delays a renewal of the server's lock nor erases its grant.
    last_test_grant: Mutex<Option<Grant>>,
    /// Raft term of etcd at the last read.
    term: AtomicU64,
}

/// The arguments of a call that acquires or renews an HA lock.
#[derive(Clone, Copy)]
struct LockRequest<'a> {
    op: Op,
    /// The etcd key of the lock.
    name: &'a str,
    owner: &'a str,
    ttl: Duration,
}

impl EtcdLock {
    pub(crate) fn new(cluster: Cluster, keys: Keys) -> Self {
        Self {
            cluster,
            keys,
            last_grant: Mutex::default(),
            last_test_grant: Mutex::default(),
            term: AtomicU64::new(0),
        }
    }

    /// Waits until no other call acquires or renews a lock, and returns the last grant.
    async fn lock_last_grant(
        &self,
        request: LockRequest<'_>,
    ) -> Result<MutexGuard<'_, Option<Grant>>> {
        let is_test = request.name != self.keys.lock(key::LOCK_KEY);
        let last_grant = if is_test { &self.last_test_grant } else { &self.last_grant };

        timeout_at(request.op.deadline.into(), last_grant.lock()).await.map_err(|_elapsed| {
            Error::new(
                ErrorKind::Timeout,
                "etcd has not answered an earlier renewal of the HA lock",
            )
        })
    }

    /// Acquires the HA lock if it is free.
    async fn try_acquire(&self, request: LockRequest<'_>) -> Result<Option<Duration>> {
        let mut last_grant = self.lock_last_grant(request).await?;
        let lease = self.new_lease(request.op, request.ttl).await?;

        match self.put_with_lease(request, lease, MISSING_KEY_REVISION).await {
            Ok(Some(stored)) => {
                *last_grant = Some(request.grant(lease, stored, Instant::now()));
                Ok(Some(request.ttl.min(lease.ttl)))
            }
            failed => {
                // This also deletes the key if the response of the transaction was lost.
                self.revoke(request.op, lease.id).await.ok();
                failed.map(|_| None)
            }
        }
    }

    /// Waits until the etcd key of an HA lock is deleted, or until the time is over.
    async fn wait_for_release(&self, op: Op, name: &str, stored: &StoredLock, time: Duration) {
        // The watch starts directly after the read, so that it misses no deletion.
        let options = &WatchOptions::new()
            .with_start_revision(stored.revision + 1)
            .with_filters([WatchFilterType::NoPut]);

        // The caller reads the lock in any case.
        timeout(time, self.watch_for_deletion(op, name, options)).await.ok();
    }

    /// Watches a key until it is deleted. If the watch fails, pauses so that the caller does not spin.
    async fn watch_for_deletion(&self, op: Op, name: &str, options: &WatchOptions) {
        let request = |client: Arc<Client>| async move {
            client.watch_client().watch(name, Some(options.clone())).await
        };
        let stream = self.cluster.call(op, Repeat::Allowed, request).await;

        let is_deleted = match stream {
            Ok(stream) => wait_for_deletion(stream).await,
            Err(_unavailable) => false,
        };
        if !is_deleted {
            sleep(RETRY_PAUSE).await;
        }
    }
}

#[async_trait]
impl HaLock for EtcdLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        key::check_key(key)?;
        let name = &self.keys.lock(key);
        let request = LockRequest { op, name, owner, ttl };
        // The watched member can fail together with the owner, so the lock is also read regularly.
        // The owner renews the lock before a third of its time to live has passed
        // (`ha/src/renewal.rs`). So after such a failure, the lock lasts for the other two thirds.
        let poll_interval = (ttl / 3 * 2).max(POLL_INTERVAL_MIN);

        let mut is_waiting = false;
        loop {
            let stored = match self.read(op, name).await {
                // The last read of a wait may begin shortly before the deadline.
                Err(_) if is_waiting && op.remaining().is_zero() => return Ok(None),
                read => read?,
            };

            let time = op.remaining().saturating_sub(DEADLINE_MARGIN).min(poll_interval);
            let granted = match stored {
                // etcd was just restored. The backup may lack the lock on which another node still
                // relies, so a free lock is not taken for one time to live.
                None if self.cluster.was_replaced_within(ttl) => {
                    sleep(time.min(RETRY_PAUSE)).await;
                    is_waiting = true;
                    None
                }
                None => self.try_acquire(request).await?,
                Some(stored) if stored.is_held_by(owner) => self.try_renew(request).await?,
                Some(stored) => {
                    self.wait_for_release(op, name, &stored, time).await;
                    is_waiting = true;
                    None
                }
            };

            if granted.is_some() || op.remaining() <= DEADLINE_MARGIN {
                return Ok(granted);
            }
        }
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        key::check_key(key)?;
        self.try_renew(LockRequest { op, name: &self.keys.lock(key), owner, ttl }).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        key::check_key(key)?;
        let name = &self.keys.lock(key);

        // A late renewal may move the key to another lease meanwhile.
        while let Some(stored) = self.read(op, name).await?
            && stored.is_held_by(owner)
        {
            self.revoke(op, stored.lease).await?;
        }
        Ok(())
    }

    fn renews_in_any_order(&self) -> bool {
        true
    }
}

impl LockRequest<'_> {
    /// Reports whether a grant is for the lock and the owner of this call.
    fn matches_grant(self, grant: &Grant) -> bool {
        grant.name == self.name && grant.owner == self.owner
    }

    /// Returns the grant after a successful call.
    fn grant(self, lease: Lease, stored: StoredLock, usable_from: Instant) -> Grant {
        let state = GrantState::Confirmed { baseline: stored.baseline, usable_from };
        Grant { name: self.name.to_owned(), owner: self.owner.to_owned(), lease, state }
    }
}

/// Reads an etcd watch until it reports a deletion. Returns `false` if the watch ends before.
async fn wait_for_deletion(mut stream: WatchStream) -> bool {
    while let Ok(Some(message)) = stream.message().await {
        if !message.events().is_empty() || message.canceled() {
            return !message.canceled();
        }
    }
    false
}
