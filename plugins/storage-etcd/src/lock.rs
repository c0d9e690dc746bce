//! The HA lock on etcd: a key with a lease. Its value is the owner.
//!
//! The lease expires if the owner does not renew it, and etcd then deletes the key. A new leader of
//! etcd extends all leases, and never shortens one. So an owner has the lock for the whole time to
//! live after each renewal, even if it loses its connection.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use etcd_client::{
    Client, Compare, CompareOp, Error as ClientError, PutOptions, Txn, TxnOp, WatchFilterType,
    WatchOptions, WatchStream,
};
use plugin_api::{HaLock, Op, Result, key};
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{Cluster, Repeat, kv},
    error::is_lease_missing,
    keys::Keys,
};

/// Time before the deadline at which `acquire` stops waiting for the HA lock, to return in time.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);
/// Interval at which `acquire` reads the lock while it waits, in case its watch has failed.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// Pause before the next attempt to acquire the HA lock if the etcd watch fails.
const WATCH_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// An HA lock on an etcd cluster.
pub(crate) struct EtcdLock {
    cluster: Cluster,
    keys: Keys,
}

/// An HA lock that an owner holds, as read from etcd.
struct HeldLock {
    owner: Vec<u8>,
    lease: i64,
    /// Revision and Raft term of etcd when the lock was read.
    revision: i64,
    term: u64,
}

impl EtcdLock {
    pub(crate) fn new(cluster: Cluster, keys: Keys) -> Self {
        Self { cluster, keys }
    }

    async fn read(&self, op: Op, name: &str) -> Result<Option<HeldLock>> {
        let request = |client: Arc<Client>| async move { read(&client, name).await };
        self.cluster.call(op, Repeat::Allowed, request).await
    }

    /// Acquires the HA lock if it is free.
    async fn try_acquire(
        &self,
        op: Op,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let request = |client: Arc<Client>| async move {
            let mut leases = client.lease_client();
            let lease = leases.grant(seconds(ttl), None).await?;
            let is_free = Compare::create_revision(name, CompareOp::Equal, 0);
            let put = TxnOp::put(name, owner, Some(PutOptions::new().with_lease(lease.id())));
            let taken = kv(&client).txn(Txn::new().when([is_free]).and_then([put])).await;
            if taken.as_ref().is_ok_and(|response| response.succeeded()) {
                return Ok(Some(granted(ttl, lease.ttl())));
            }
            // This also deletes the key if the response of the transaction was lost.
            leases.revoke(lease.id()).await.ok();
            taken.map(|_| None)
        };
        self.cluster.call(op, Repeat::Allowed, request).await
    }

    /// Renews the HA lock if the owner has it.
    async fn try_renew(
        &self,
        op: Op,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let request = |client: Arc<Client>| async move {
            loop {
                let Some(before) = read_own(&client, name, owner).await? else { return Ok(None) };
                let Some(lease_ttl) = keep_alive(&client, before.lease).await? else {
                    return Ok(None);
                };
                let Some(after) = read_own(&client, name, owner).await? else { return Ok(None) };
                // A deposed leader of etcd still renews leases for a moment, and its successor does
                // not know. No leader was deposed between two reads in the same term.
                if before.term == after.term {
                    return Ok(Some(granted(ttl, lease_ttl)));
                }
            }
        };
        self.cluster.call(op, Repeat::Allowed, request).await
    }

    /// Waits until the etcd key of an HA lock is deleted, or until the time is over.
    async fn wait_for_release(&self, op: Op, name: &str, held: &HeldLock, time: Duration) {
        let options = &WatchOptions::new()
            .with_start_revision(held.revision + 1)
            .with_filters([WatchFilterType::NoPut]);
        let request = |client: Arc<Client>| async move {
            client.watch_client().watch(name, Some(options.clone())).await
        };
        let watched = async {
            let stream = self.cluster.call(op, Repeat::Allowed, request).await;
            let is_deleted = match stream {
                Ok(stream) => wait_for_deletion(stream).await,
                Err(_unavailable) => false,
            };
            if !is_deleted {
                sleep(WATCH_RETRY_PAUSE).await;
            }
        };
        // The caller reads the lock in any case.
        timeout(time, watched).await.ok();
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
        let name = self.keys.lock(key);
        loop {
            let granted = match self.read(op, &name).await? {
                None => self.try_acquire(op, &name, owner, ttl).await?,
                Some(held) if held.owner == owner.as_bytes() => {
                    self.try_renew(op, &name, owner, ttl).await?
                }
                Some(held) => {
                    let time = op.remaining().saturating_sub(DEADLINE_MARGIN).min(POLL_INTERVAL);
                    self.wait_for_release(op, &name, &held, time).await;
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
        self.try_renew(op, &self.keys.lock(key), owner, ttl).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        key::check_key(key)?;
        let name = &self.keys.lock(key);
        let request = |client: Arc<Client>| async move {
            let Some(held) = read_own(&client, name, owner).await? else { return Ok(()) };
            // etcd deletes the key together with its lease. Unlike a transaction, this also works
            // if etcd is full.
            match client.lease_client().revoke(held.lease).await {
                Err(error) if !is_lease_missing(&error) => Err(error),
                _ => Ok(()),
            }
        };
        self.cluster.call(op, Repeat::Allowed, request).await
    }
}

/// Reads an HA lock. Returns `None` if it is free.
async fn read(client: &Client, name: &str) -> Result<Option<HeldLock>, ClientError> {
    let mut response = kv(client).get(name, None).await?;
    let header = response.take_header();
    let (revision, term) = header.map_or((0, 0), |header| (header.revision(), header.raft_term()));
    Ok(response.take_kvs().pop().map(|found| HeldLock {
        lease: found.lease(),
        owner: found.into_key_value().1,
        revision,
        term,
    }))
}

/// Reads an HA lock. Returns `None` if this owner does not hold it.
async fn read_own(
    client: &Client,
    name: &str,
    owner: &str,
) -> Result<Option<HeldLock>, ClientError> {
    Ok(read(client, name).await?.filter(|held| held.owner == owner.as_bytes()))
}

/// Renews an etcd lease. Returns its time to live in seconds, or `None` if the lease does not
/// exist.
async fn keep_alive(client: &Client, lease: i64) -> Result<Option<i64>, ClientError> {
    let (mut keeper, mut responses) = match client.lease_client().keep_alive(lease).await {
        Err(error) if is_lease_missing(&error) => return Ok(None),
        opened => opened?,
    };
    // The library hides the first response, which has the time to live.
    keeper.keep_alive().await?;
    let response = responses.message().await?;
    Ok(response.map(|response| response.ttl()).filter(|ttl| *ttl > 0))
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

/// Rounds the time to live of an etcd lease up to whole seconds. etcd has no shorter unit.
fn seconds(ttl: Duration) -> i64 {
    let seconds = ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0);
    i64::try_from(seconds).unwrap_or(i64::MAX).max(1)
}

/// Returns for how long an HA lock is granted: the whole time to live, unless its etcd lease is
/// shorter.
fn granted(ttl: Duration, lease_seconds: i64) -> Duration {
    ttl.min(Duration::from_secs(lease_seconds.max(0).cast_unsigned()))
}
