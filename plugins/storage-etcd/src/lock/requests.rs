//! The etcd requests from which the HA lock is built. Each of them may be sent more than once.
//!
//! The lock is a key with a lease, and its value is the owner.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use etcd_client::{
    Client, Compare, CompareOp, Error as ClientError, GetResponse, PutOptions, Txn, TxnOp,
    TxnOpResponse,
};
use plugin_api::{Op, Result};
use tokio::time::Instant;

use super::{
    EtcdLock, LockRequest,
    grant::{Baseline, Lease, whole_seconds},
};
use crate::{
    cluster::{Repeat, kv},
    error::is_lease_missing,
};

/// The revision that etcd compares if a key is missing.
pub(super) const MISSING_KEY_REVISION: i64 = 0;

/// The key of an HA lock that some owner holds, as read from etcd.
pub(super) struct StoredLock {
    owner: Vec<u8>,
    pub(super) lease: i64,
    /// Revision of the key's last change.
    pub(super) modified: i64,
    /// Revision of etcd when the lock was read.
    pub(super) revision: i64,
    /// The connection and the Raft term of the read, with which the next keep-alive is compared.
    pub(super) baseline: Baseline,
}

/// An HA lock that the calling owner holds, as read together with a keep-alive.
pub(super) struct OwnLock {
    pub(super) stored: StoredLock,
    /// Whether the keep-alive has renewed the lease that the key has now.
    pub(super) is_lease_renewed: bool,
}

impl EtcdLock {
    /// Reads an HA lock. Returns `None` if it is free.
    pub(super) async fn read(&self, op: Op, name: &str) -> Result<Option<StoredLock>> {
        let request = |client: Arc<Client>| async move { self.read_from(&client, name).await };
        self.cluster.call(op, Repeat::Allowed, request).await
    }

    /// Reads an HA lock from one member, and records the Raft term for the next new lease.
    async fn read_from(
        &self,
        client: &Arc<Client>,
        name: &str,
    ) -> Result<Option<StoredLock>, ClientError> {
        let response = kv(client).get(name, None).await?;

        let term = response.header().map_or(0, |header| header.raft_term());
        self.term.store(term, Ordering::Relaxed);
        Ok(StoredLock::new(client, &response))
    }

    /// Renews a lease, if one is given, and reads the HA lock on the same member. Returns `None` if
    /// the owner does not hold the lock.
    pub(super) async fn keep_alive_and_read(
        &self,
        LockRequest { op, name, owner, .. }: LockRequest<'_>,
        lease: Option<Lease>,
    ) -> Result<Option<OwnLock>> {
        let request = |client: Arc<Client>| async move {
            tokio::try_join!(keep_alive(&client, lease), self.read_from(&client, name))
        };
        let (renewed_lease, stored) = self.cluster.call(op, Repeat::Allowed, request).await?;

        let Some(stored) = stored.filter(|stored| stored.is_held_by(owner)) else {
            return Ok(None);
        };
        let is_lease_renewed = renewed_lease == Some(stored.lease);
        Ok(Some(OwnLock { stored, is_lease_renewed }))
    }

    /// Returns the remaining time of a lease, in whole seconds.
    pub(super) async fn time_to_live(&self, op: Op, lease: i64) -> Result<Duration> {
        let request = |client: Arc<Client>| async move {
            client.lease_client().time_to_live(lease, None).await
        };
        let seconds = self.cluster.call(op, Repeat::Allowed, request).await?.ttl();
        Ok(Duration::from_secs(seconds.max(0).cast_unsigned()))
    }

    /// Creates a lease. Leases that no key uses simply expire.
    pub(super) async fn new_lease(&self, op: Op, ttl: Duration) -> Result<Lease> {
        let seconds = i64::try_from(whole_seconds(ttl).as_secs()).unwrap_or(i64::MAX);
        let request =
            |client: Arc<Client>| async move { client.lease_client().grant(seconds, None).await };

        // etcd starts the lease after `start`, so `needed_until` is never too late. The term is
        // read before the lease is created, because no leader of an earlier term may know the
        // lease.
        let start = Instant::now();
        let term = self.term.load(Ordering::Relaxed);
        let granted = self.cluster.call(op, Repeat::Allowed, request).await?;

        let lasts = Duration::from_secs(granted.ttl().clamp(0, seconds).cast_unsigned());
        Ok(Lease { id: granted.id(), ttl: lasts, needed_until: start + ttl.min(lasts), term })
    }

    /// Writes the key with a lease, unless the key has changed since the revision `modified`. Returns
    /// the HA lock if it now has this lease.
    pub(super) async fn put_with_lease(
        &self,
        LockRequest { op, name, owner, .. }: LockRequest<'_>,
        lease: Lease,
        modified: i64,
    ) -> Result<Option<StoredLock>> {
        let request = |client: Arc<Client>| async move {
            let transaction = put_if_unchanged(name, owner, lease.id, modified);
            let mut keys = kv(&client);
            let (response, ()) =
                tokio::join!(keys.txn(transaction), self.refresh_new_lease(&client, lease.id));

            let Some(TxnOpResponse::Get(found)) = response?.op_responses().pop() else {
                return Ok(None);
            };
            let baseline = Baseline { term: lease.term, client: Arc::downgrade(&client) };
            Ok(StoredLock::new(&client, &found).map(|stored| StoredLock { baseline, ..stored }))
        };

        let stored = self.cluster.call(op, Repeat::Allowed, request).await?;
        Ok(stored.filter(|stored| stored.lease == lease.id))
    }

    /// Sends a keep-alive for a new lease, which is one round trip old already. On a slow network,
    /// the lease would otherwise expire before the first renewal arrives.
    async fn refresh_new_lease(&self, client: &Client, lease: i64) {
        // A proxy would hold this keep-alive back for too long.
        if !self.cluster.has_proxy() {
            client.lease_client().keep_alive(lease).await.ok();
        }
    }

    /// Deletes a lease and its key. Unlike a transaction, this also works if etcd is full.
    pub(super) async fn revoke(&self, op: Op, lease: i64) -> Result<()> {
        let request = |client: Arc<Client>| async move {
            match client.lease_client().revoke(lease).await {
                Err(error) if !is_lease_missing(&error) => Err(error),
                _ => Ok(()),
            }
        };
        self.cluster.call(op, Repeat::Allowed, request).await
    }
}

impl StoredLock {
    fn new(client: &Arc<Client>, response: &GetResponse) -> Option<Self> {
        response.kvs().first().map(|found| Self {
            owner: found.value().to_vec(),
            lease: found.lease(),
            modified: found.mod_revision(),
            revision: response.header().map_or(0, |header| header.revision()),
            baseline: Baseline {
                term: response.header().map_or(0, |header| header.raft_term()),
                client: Arc::downgrade(client),
            },
        })
    }

    pub(super) fn is_held_by(&self, owner: &str) -> bool {
        self.owner == owner.as_bytes()
    }
}

/// Sends one keep-alive, if a lease is given. Returns the lease's ID if etcd has renewed it.
async fn keep_alive(client: &Client, lease: Option<Lease>) -> Result<Option<i64>, ClientError> {
    let Some(lease) = lease else { return Ok(None) };

    // Opening the stream sends one keep-alive, and waits for its response.
    match client.lease_client().keep_alive(lease.id).await {
        Err(error) if is_lease_missing(&error) => Ok(None),
        opened => opened.map(|_stream| Some(lease.id)),
    }
}

/// Returns a transaction that writes the key of an HA lock if its last change has the revision
/// `modified`. In either case, the last operation reads the key.
fn put_if_unchanged(name: &str, owner: &str, lease: i64, modified: i64) -> Txn {
    let put = TxnOp::put(name, owner, Some(PutOptions::new().with_lease(lease)));
    Txn::new()
        .when([Compare::mod_revision(name, CompareOp::Equal, modified)])
        .and_then([put, TxnOp::get(name, None)])
        // The same request may have succeeded through another member.
        .or_else([TxnOp::get(name, None)])
}
