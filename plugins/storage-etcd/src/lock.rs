//! The HA lock on etcd: a key with a lease. Its value is the owner.
//!
//! The lease expires if the owner does not renew it, and etcd then deletes the key. A new leader of
//! etcd extends all leases, and never shortens one. So an owner has the lock for the whole time to
//! live after each renewal, even if it loses its connection.
//!
//! Each attempt to renew sends a keep-alive and a read together. [`Renewal`] says when that is enough.
//! Behind etcd's gRPC proxy with a login, keep-alives may never arrive, so each renewal is a move.

mod grant;

use std::{
    sync::{
        Arc,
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

use self::grant::{Baseline, Grant, Lease, Renewal, State, whole_seconds};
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
    /// Revision of etcd when the lock was read.
    revision: i64,
    baseline: Baseline,
}

/// The end of one attempt to renew the lock.
enum Outcome {
    /// The owner has the lock for this time since the start of the call.
    Renewed(Grant, Duration),
    Lost,
    Continue(Renewal),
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
                *last = Some(request.grant(lease, held, Instant::now()));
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
        let grant = last.as_mut().filter(|it| it.name == request.name && it.owner == request.owner);
        let old = grant.as_ref().map(|it| it.lease);
        let mut renewal = match grant {
            Some(grant) if !self.cluster.may_lose_keep_alives() => {
                grant.begin_renewal(Instant::now(), request.ttl)
            }
            _ => Renewal::Move,
        };

        loop {
            let outcome = match renewal {
                Renewal::KeepAlive(lease, baseline) => {
                    self.extend(request, lease, baseline).await?
                }
                Renewal::Move => self.move_key(request, old).await?,
            };

            match outcome {
                Outcome::Renewed(grant, lasts) => {
                    *last = Some(grant);
                    return Ok(Some(request.ttl.min(lasts)));
                }
                Outcome::Lost => return Ok(None),
                Outcome::Continue(next) => renewal = next,
            }
        }
    }

    /// Renews the HA lock with a keep-alive alone.
    async fn extend(
        &self,
        request: LockRequest<'_>,
        lease: Lease,
        baseline: Baseline,
    ) -> Result<Outcome> {
        let start = Instant::now();
        let Some((held, is_alive)) = self.keep_alive(request, Some(lease)).await? else {
            return Ok(Outcome::Lost);
        };
        if !is_alive || !baseline.matches(&held.baseline) {
            return Ok(Outcome::Continue(Renewal::Move));
        }
        let Some(lasts) = self.confirm(request.op, lease, start).await? else {
            return Ok(Outcome::Continue(Renewal::Move));
        };

        let needed_until = start + lease.ttl_for(start, request.ttl).min(lease.ttl);
        let usable_from = Instant::now() + self.pause_after(start);
        let grant = request.grant(Lease { needed_until, ..lease }, held, usable_from);
        Ok(Outcome::Renewed(grant, lasts))
    }

    /// Renews the HA lock with a new lease. `old` is the lease of the last grant to this owner.
    async fn move_key(&self, request: LockRequest<'_>, old: Option<Lease>) -> Result<Outcome> {
        let start = Instant::now();
        let ttl = old.map_or(request.ttl, |it| it.ttl_for(start, request.ttl));

        // The keep-alive lets the old lease outlast the move.
        let extended = old.filter(|_| !self.cluster.may_lose_keep_alives());
        let (held, new) =
            tokio::join!(self.keep_alive(request, extended), self.new_lease(request.op, ttl));
        let Some((held, is_alive)) = held? else { return Ok(Outcome::Lost) };

        let lease = match (new, old) {
            (Ok(lease), _) => lease,
            // A full etcd grants no leases, but accepts keep-alives. The answer to one is their
            // baseline, after the pause that a proxy needs. No move has to void earlier ones, because
            // etcd rejects those too. Behind a proxy, `confirm` notices a deposed leader.
            (Err(error), Some(old)) if error.kind == ErrorKind::Full => {
                let answer = match extended {
                    Some(_) => Some((held, is_alive)),
                    // An older etcd accepts it without the login.
                    None => self.keep_alive(request, Some(old)).await.ok().flatten(),
                };
                let Some((held, true)) = answer else { return Err(error) };

                sleep(self.pause_after(start).min(request.op.remaining())).await;
                return Ok(Outcome::Continue(Renewal::KeepAlive(old, held.baseline)));
            }
            (Err(error), _) => return Err(error),
        };

        Ok(match self.attach(request, lease, held.modified).await? {
            Some(held) => Outcome::Renewed(request.grant(lease, held, Instant::now()), lease.ttl),
            None => Outcome::Continue(Renewal::Move),
        })
    }

    /// Returns the time that must pass between a keep-alive from `start` and the next one.
    fn pause_after(&self, start: Instant) -> Duration {
        if self.cluster.has_proxy() { start.elapsed() } else { Duration::ZERO }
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

            // The lease is one round trip old already. On a slow network, it would expire before
            // the first renewal arrives. A proxy would hold this keep-alive back for too long.
            let keep_alive = async {
                if !self.cluster.has_proxy() {
                    client.lease_client().keep_alive(lease.id).await.ok();
                }
            };
            let mut keys = kv(&client);
            let (response, ()) = tokio::join!(keys.txn(transaction), keep_alive);
            let response = response?;

            let Some(TxnOpResponse::Get(found)) = response.op_responses().pop() else {
                return Ok(None);
            };
            let baseline = Baseline { term: lease.term, client: Arc::downgrade(&client) };
            Ok(HeldLock::new(&client, &found).map(|held| HeldLock { baseline, ..held }))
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
            baseline: Baseline {
                term: response.header().map_or(0, |header| header.raft_term()),
                client: Arc::downgrade(client),
            },
        })
    }
}

impl LockRequest<'_> {
    /// Returns the grant after a successful call.
    fn grant(self, lease: Lease, held: HeldLock, usable_from: Instant) -> Grant {
        let state = State::Confirmed { baseline: held.baseline, usable_from };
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
