//! The HA lock on etcd: a key with a lease. Its value is the owner.
//!
//! The lease expires if the owner does not renew it, and etcd then deletes the key. A new leader of
//! etcd extends all leases, and never shortens one. So an owner has the lock for the whole time to
//! live after each renewal, even if it loses its connection.
//!
//! A renewal sends a keep-alive and a read together. The keep-alive bypasses etcd's Raft log, so it
//! counts only with a [`Baseline`]. Without one, and for another time to live, the renewal moves the
//! key to a new lease. That takes a second round trip, and goes through the log.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use etcd_client::{
    Client, Compare, CompareOp, Error as ClientError, GetResponse, PutOptions, Txn, TxnOp,
    TxnOpResponse, WatchFilterType, WatchOptions, WatchStream,
};
use plugin_api::{Error, ErrorKind, HaLock, Op, Result, key};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::{
    cluster::{Cluster, Repeat, kv},
    error::is_lease_missing,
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
    /// The last grant of this instance. Renewals take turns, because a move to a new lease would
    /// undo a concurrent keep-alive of the old one.
    last: Mutex<Option<Grant>>,
    /// Raft term of etcd at the last read.
    term: AtomicU64,
}

/// The arguments of a call that acquires or renews an HA lock.
#[derive(Clone, Copy)]
struct LockRequest<'a> {
    op: Op,
    name: &'a str,
    owner: &'a str,
    ttl: Duration,
}

/// An HA lock that an owner holds, as read from etcd.
struct HeldLock {
    owner: Vec<u8>,
    lease: i64,
    /// Revision of the key's last change.
    modified: i64,
    /// Revision and Raft term of etcd when the lock was read.
    revision: i64,
    term: u64,
    /// The connection on which the lock was read.
    client: Weak<Client>,
}

/// A lease of etcd, which lasts at least for `ttl` after each renewal.
#[derive(Clone, Copy)]
struct Lease {
    id: i64,
    ttl: Duration,
    /// End of the time that calls have granted to the owner.
    needed_until: Instant,
    /// Raft term before the lease was created. No leader of an earlier term knows the lease, so
    /// none can renew it, even if a proxy sends the keep-alive and the read to different members.
    term: u64,
}

/// An HA lock that this instance has granted.
struct Grant {
    name: String,
    owner: String,
    lease: Lease,
    /// Missing after a failed renewal, whose requests may still arrive. The next move voids them.
    baseline: Option<Baseline>,
}

/// The state of an HA lock after a successful call, against which the next keep-alive is checked.
///
/// A deposed leader of etcd still renews leases for a moment, and its successor does not know. But
/// if the same member reports the same term again, no successor existed when the renewal began.
struct Baseline {
    held: HeldLock,
    /// Earliest time for the next keep-alive. etcd's gRPC proxy repeats a slow keep-alive, and can
    /// return a late response to a later request.
    usable_from: Instant,
}

impl EtcdLock {
    pub(crate) fn new(cluster: Cluster, keys: Keys) -> Self {
        Self { cluster, keys, last: Mutex::default(), term: AtomicU64::new(0) }
    }

    async fn read(&self, op: Op, name: &str) -> Result<Option<HeldLock>> {
        let request = |client: Arc<Client>| async move { self.read_from(&client, name).await };
        self.cluster.call(op, Repeat::Allowed, request).await
    }

    /// Reads an HA lock. Returns `None` if it is free.
    async fn read_from(
        &self,
        client: &Arc<Client>,
        name: &str,
    ) -> Result<Option<HeldLock>, ClientError> {
        let response = kv(client).get(name, None).await?;
        let term = response.header().map_or(0, |header| header.raft_term());
        self.term.store(term, Ordering::Relaxed);
        Ok(HeldLock::new(client, &response))
    }

    async fn take_turn(&self, op: Op) -> Result<MutexGuard<'_, Option<Grant>>> {
        timeout_at(op.deadline.into(), self.last.lock()).await.map_err(|_elapsed| {
            Error::new(
                ErrorKind::Timeout,
                "etcd has not answered an earlier renewal of the HA lock",
            )
        })
    }

    /// Acquires the HA lock if it is free.
    async fn try_acquire(&self, request: LockRequest<'_>) -> Result<Option<Duration>> {
        let mut last = self.take_turn(request.op).await?;
        let lease = self.new_lease(request.op, request.ttl).await?;
        match self.attach(request, lease, 0).await {
            Ok(Some(held)) => {
                *last = Some(Grant::new(request, lease, held));
                Ok(Some(request.ttl.min(lease.ttl)))
            }
            failed => {
                // This also deletes the key if the response of the transaction was lost.
                self.revoke(request.op, lease.id).await.ok();
                failed.map(|_| None)
            }
        }
    }

    /// Renews the HA lock if the owner has it.
    async fn try_renew(&self, request: LockRequest<'_>) -> Result<Option<Duration>> {
        let mut last = self.take_turn(request.op).await?;
        let mut can_move = true;
        loop {
            let mut grant = last.as_mut().filter(|grant| grant.is_for(request));
            let old = grant.as_ref().map(|grant| grant.lease);
            let baseline = grant.as_mut().and_then(|grant| grant.baseline.take());

            // A shorter time to live must not cut the time that an earlier call has granted.
            let ttl = old.map(Lease::time_left).unwrap_or_default().max(request.ttl);
            let start = Instant::now();
            let is_reusable = old.is_some_and(|old| old.ttl == whole_seconds(ttl))
                && baseline.as_ref().is_some_and(|baseline| baseline.usable_from <= start);
            let new_lease = async {
                if is_reusable || !can_move {
                    return Ok(None);
                }
                self.new_lease(request.op, ttl).await.map(Some)
            };

            // The keep-alive also lets the old lease outlast a move.
            let (held, new_lease) = tokio::join!(self.keep_alive(request, old), new_lease);
            let Some((held, is_alive)) = held? else { return Ok(None) };

            match (new_lease, grant) {
                (Ok(Some(lease)), _) => {
                    if let Some(held) = self.attach(request, lease, held.modified).await? {
                        *last = Some(Grant::new(request, lease, held));
                        return Ok(Some(request.ttl.min(lease.ttl)));
                    }
                }
                (Ok(None), Some(grant))
                    if is_alive && baseline.is_some_and(|it| it.matches(&held)) =>
                {
                    let Some(lasts) = self.confirm(request.op, grant.lease, start).await? else {
                        continue;
                    };
                    grant.lease.needed_until = start + ttl.min(grant.lease.ttl);
                    grant.baseline = Some(Baseline::after(start, held));
                    return Ok(Some(request.ttl.min(lasts)));
                }
                (Ok(None), _) => can_move = true,
                // A full etcd grants no leases and moves no keys, but accepts keep-alives.
                (Err(error), Some(grant)) if error.kind == ErrorKind::Full && is_alive => {
                    sleep(start.elapsed().min(request.op.remaining())).await;
                    grant.baseline = Some(Baseline { held, usable_from: Instant::now() });
                    can_move = false;
                }
                (Err(error), _) => return Err(error),
            }
        }
    }

    /// Renews a lease and reads the HA lock, on the same member. Returns the lock and whether its
    /// lease was renewed, or `None` if the owner does not hold it.
    async fn keep_alive(
        &self,
        LockRequest { op, name, owner, .. }: LockRequest<'_>,
        lease: Option<Lease>,
    ) -> Result<Option<(HeldLock, bool)>> {
        let request = |client: Arc<Client>| async move {
            let renewal = async {
                let Some(lease) = lease else { return Ok(None) };
                // Opening the stream sends one keep-alive, and waits for its response.
                match client.lease_client().keep_alive(lease.id).await {
                    Err(error) if is_lease_missing(&error) => Ok(None),
                    opened => opened.map(|_stream| Some(lease.id)),
                }
            };
            tokio::try_join!(renewal, self.read_from(&client, name))
        };

        let (renewed, held) = self.cluster.call(op, Repeat::Allowed, request).await?;
        Ok(held.filter(|held| held.owner == owner.as_bytes()).map(|held| {
            let is_alive = renewed == Some(held.lease);
            (held, is_alive)
        }))
    }

    /// Returns how long a lease lasts from the `start` of a keep-alive, or `None` if it ends soon.
    ///
    /// If a keep-alive fails, etcd's gRPC proxy answers with the lease's remaining time. The client
    /// library hides that time, so the answer looks like a success.
    async fn confirm(&self, op: Op, lease: Lease, start: Instant) -> Result<Option<Duration>> {
        if !self.cluster.has_proxy() {
            return Ok(Some(lease.ttl));
        }

        let request = |client: Arc<Client>| async move {
            client.lease_client().time_to_live(lease.id, None).await
        };
        let passed = start.elapsed();
        let seconds = self.cluster.call(op, Repeat::Allowed, request).await?.ttl();

        // A deposed leader reports an endless time, and a new one adds its election timeout.
        let left = Duration::from_secs(seconds.max(0).cast_unsigned());
        let is_renewed = (lease.ttl / 2..=lease.ttl).contains(&left);
        Ok(is_renewed.then(|| lease.ttl.min(passed + left)))
    }

    /// Creates a lease. Leases that no key uses simply expire.
    async fn new_lease(&self, op: Op, ttl: Duration) -> Result<Lease> {
        let seconds = i64::try_from(whole_seconds(ttl).as_secs()).unwrap_or(i64::MAX);
        let request =
            |client: Arc<Client>| async move { client.lease_client().grant(seconds, None).await };

        let start = Instant::now();
        let term = self.term.load(Ordering::Relaxed);
        let granted = self.cluster.call(op, Repeat::Allowed, request).await?;
        let lasts = Duration::from_secs(granted.ttl().clamp(0, seconds).cast_unsigned());
        Ok(Lease { id: granted.id(), ttl: lasts, needed_until: start + ttl.min(lasts), term })
    }

    /// Writes the key with a lease, unless it has changed since the revision `modified`, which is 0
    /// for a missing key. Returns the HA lock if it now has this lease.
    async fn attach(
        &self,
        LockRequest { op, name, owner, .. }: LockRequest<'_>,
        lease: Lease,
        modified: i64,
    ) -> Result<Option<HeldLock>> {
        let request = |client: Arc<Client>| async move {
            let put = TxnOp::put(name, owner, Some(PutOptions::new().with_lease(lease.id)));
            let transaction = Txn::new()
                .when([Compare::mod_revision(name, CompareOp::Equal, modified)])
                .and_then([put, TxnOp::get(name, None)])
                // The same request may have succeeded through another member.
                .or_else([TxnOp::get(name, None)]);

            let response = kv(&client).txn(transaction).await?;
            let Some(TxnOpResponse::Get(found)) = response.op_responses().pop() else {
                return Ok(None);
            };
            Ok(HeldLock::new(&client, &found).map(|held| HeldLock { term: lease.term, ..held }))
        };

        let held = self.cluster.call(op, Repeat::Allowed, request).await?;
        Ok(held.filter(|held| held.lease == lease.id))
    }

    /// Deletes a lease and its key. Unlike a transaction, this also works if etcd is full.
    async fn revoke(&self, op: Op, lease: i64) -> Result<()> {
        let request = |client: Arc<Client>| async move {
            match client.lease_client().revoke(lease).await {
                Err(error) if !is_lease_missing(&error) => Err(error),
                _ => Ok(()),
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
                sleep(RETRY_PAUSE).await;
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
        let name = &self.keys.lock(key);
        let request = LockRequest { op, name, owner, ttl };
        // If the watched member and the owner fail together, the lock lasts at least this long.
        let poll_interval = (ttl / 3 * 2).max(POLL_INTERVAL_MIN);

        let mut is_waiting = false;
        loop {
            let held = match self.read(op, name).await {
                // The last read of a wait may begin shortly before the deadline.
                Err(_) if is_waiting && op.remaining().is_zero() => return Ok(None),
                read => read?,
            };

            let time = op.remaining().saturating_sub(DEADLINE_MARGIN).min(poll_interval);
            let granted = match held {
                // The backup may lack a grant of the previous cluster on which a node still relies.
                None if self.cluster.was_replaced_within(ttl) => {
                    sleep(time.min(RETRY_PAUSE)).await;
                    is_waiting = true;
                    None
                }
                None => self.try_acquire(request).await?,
                Some(held) if held.owner == owner.as_bytes() => self.try_renew(request).await?,
                Some(held) => {
                    self.wait_for_release(op, name, &held, time).await;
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
        while let Some(held) = self.read(op, name).await?
            && held.owner == owner.as_bytes()
        {
            self.revoke(op, held.lease).await?;
        }
        Ok(())
    }

    fn renews_in_any_order(&self) -> bool {
        true
    }
}

impl HeldLock {
    fn new(client: &Arc<Client>, response: &GetResponse) -> Option<Self> {
        response.kvs().first().map(|found| Self {
            owner: found.value().to_vec(),
            lease: found.lease(),
            modified: found.mod_revision(),
            revision: response.header().map_or(0, |header| header.revision()),
            term: response.header().map_or(0, |header| header.raft_term()),
            client: Arc::downgrade(client),
        })
    }
}

impl Lease {
    fn time_left(self) -> Duration {
        self.needed_until.saturating_duration_since(Instant::now())
    }
}

impl Grant {
    fn new(request: LockRequest<'_>, lease: Lease, held: HeldLock) -> Self {
        let baseline = Some(Baseline { held, usable_from: Instant::now() });
        Self { name: request.name.to_owned(), owner: request.owner.to_owned(), lease, baseline }
    }

    fn is_for(&self, request: LockRequest<'_>) -> bool {
        self.name == request.name && self.owner == request.owner
    }
}

impl Baseline {
    /// Returns the baseline after a keep-alive that began at `start` and has just ended.
    fn after(start: Instant, held: HeldLock) -> Self {
        Self { held, usable_from: Instant::now() + start.elapsed() }
    }

    fn matches(&self, held: &HeldLock) -> bool {
        self.held.term == held.term && self.held.client.ptr_eq(&held.client)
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

/// Rounds the time to live of an etcd lease up to whole seconds. etcd has no shorter unit.
fn whole_seconds(ttl: Duration) -> Duration {
    Duration::from_secs(ttl.as_secs().saturating_add(u64::from(ttl.subsec_nanos() > 0)).max(1))
}
