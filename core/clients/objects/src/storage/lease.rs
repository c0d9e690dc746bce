//! The lease that keeps a second server away from the bucket.
//!
//! On a storage without checks, the barrier cannot detect a second writer, and its journal assumes
//! that there is none. The lease in the object `!!owner` ensures a single writer, with three rules:
//!
//! 1. Before its first read, a server waits until the object is missing, released, or unchanged for
//!    the time to live. If the object is renewed instead, the storage does not open.
//! 2. Before its first write, a server replaces exactly the object that it has seen, and then renews
//!    it in the same way. If it finds the record of another server instead, it stops for good.
//! 3. A server renews after a third of the time to live, and gives up its writes after two thirds.
//!    The last third is for requests that are still on their way.
//!
//! The nodes of a cluster count as one server, and the server's write gate separates them. Whichever
//! node writes also renews. None of them releases the lease, because another one may rely on it.

mod holder;
mod record;
mod refresh;

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use backoff::Moment;
use bytes::Bytes;
use object_store::{UpdateVersion, path::Path};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::time::{sleep, timeout_at};

pub(crate) use self::holder::{Holder, Tenancy};
use self::{
    holder::{CLUSTER, CLUSTER_TTL},
    record::{ClusterRecord, Record, random_id},
};
use super::{
    OPEN_TIMEOUT, conditions,
    history::History,
    names::Names,
    pause_after_conflict,
    remote::{Object, Remote},
};

pub(crate) const TTL_MAX: Duration = Duration::from_secs(60);
/// Time between two reads of the lease of another server.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time between two attempts to renew or release.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum inaccuracy of an object's age. The service reports whole seconds, from several clocks.
const AGE_ERROR_MAX: Duration = Duration::from_secs(3);
/// Maximum number of writes for one renewal.
const ATTEMPTS_MAX: u32 = 8;

/// One version of the object `!!owner`.
struct Seen {
    content: Bytes,
    tag: UpdateVersion,
}

/// The lease of another server, as a starting server has first read it.
struct FirstRead {
    content: Bytes,
    /// Time of the response. The other server has sent its write before this time.
    received: Instant,
}

/// The purpose of a write of the lease record.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Intent {
    Hold,
    Release,
}

/// The results of the renewals.
#[derive(Default)]
struct State {
    /// Start of the last successful renewal.
    renewed: Option<Moment>,
    /// Error of the last renewal.
    failure: Option<Error>,
    /// Whether another server has taken the lease. This is final.
    is_lost: bool,
    /// The time since which each read has found the object missing.
    missing_since: Option<Instant>,
    /// Keys of the writes that had no answer when the lease ran out, since the last renewal.
    late_keys: BTreeSet<String>,
}

/// The lease as one open storage holds it.
pub(super) struct Lease {
    remote: Remote,
    path: Path,
    /// Prefix of all objects of the storage.
    root: String,
    /// Temporary object for the check of conditional writes.
    probe: Path,
    history: Arc<History>,
    holder: Arc<Holder>,
    tenancy: Tenancy,
    ttl: Duration,
    /// Start of the last write of an entry.
    last_write: Mutex<Instant>,
    /// The object as this storage has last read or written it. Each request for it holds the lock.
    seen: tokio::sync::Mutex<Option<Seen>>,
    state: Mutex<State>,
    is_service_checked: AtomicBool,
    /// Whether the [`Holder`] counts this storage as a writer.
    is_writer: AtomicBool,
}

impl From<Object> for Seen {
    fn from(object: Object) -> Self {
        Self { content: object.content, tag: object.tag }
    }
}

impl Lease {
    /// Waits until no other server holds the lease. Fails with `conflict` if one renews it. Writes
    /// nothing.
    pub(super) async fn observe(
        remote: Remote,
        names: &Names,
        history: Arc<History>,
        holder: Arc<Holder>,
        tenancy: Tenancy,
    ) -> Result<Self> {
        let mut lease = Self {
            path: names.internal("owner"),
            root: names.folder(""),
            probe: names.internal(&format!("probe-{}", random_id())),
            seen: tokio::sync::Mutex::default(),
            state: Mutex::default(),
            is_service_checked: AtomicBool::new(false),
            is_writer: AtomicBool::new(false),
            remote,
            history,
            holder,
            tenancy,
            ttl: tenancy.ttl(),
            last_write: Mutex::new(Instant::now()),
        };

        *lease.seen.get_mut() = lease.wait_until_free().await?.map(Seen::from);
        Ok(lease)
    }

    /// Polls the object until no other server holds the lease (rule 1). Returns its last version.
    async fn wait_until_free(&self) -> Result<Option<Object>> {
        let mut first: Option<FirstRead> = None;

        loop {
            // The time is taken before the request, so that a slow response cannot shorten the wait.
            let asked = Instant::now();
            let found = self.remote.get(Op::within(OPEN_TIMEOUT), &self.path).await?;
            let Some(found) = found else { return Ok(None) };

            let record = self.parse(&found.content)?;
            let ttl = Duration::from_millis(record.ttl_ms).min(TTL_MAX);
            if record.released || record.holder == self.id() || found.age > ttl + AGE_ERROR_MAX {
                return Ok(Some(found));
            }

            match &first {
                None => {
                    let url = self.remote.url();
                    tracing::info!(
                        "waiting up to {ttl:?} to see whether another server uses {url}"
                    );
                    first = Some(FirstRead { content: found.content, received: Instant::now() });
                }
                Some(first) if first.content != found.content => return Err(self.in_use(&record)),
                Some(first) if asked.duration_since(first.received) >= ttl => {
                    return Ok(Some(found));
                }
                Some(_) => {}
            }

            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the error for a lease that another holder renews.
    fn in_use(&self, record: &Record) -> Error {
        let advice = match record.holder.as_str() {
            CLUSTER => "a cluster; use its HA lock, or stop all its nodes",
            _ => "another server; stop that server",
        };
        let url = self.remote.url();
        let message = format!("{url} is in use by {advice}, or set another bucket or path");
        Error::new(ErrorKind::Conflict, message)
    }

    /// Returns the ID under which this storage holds the lease.
    fn id(&self) -> &str {
        match self.tenancy {
            Tenancy::Server { .. } => &self.holder.id,
            Tenancy::Cluster => CLUSTER,
        }
    }

    /// Decodes the object. The lease of a cluster becomes a record of the holder [`CLUSTER`].
    fn parse(&self, content: &[u8]) -> Result<Record> {
        if serde_json::from_slice::<ClusterRecord>(content).is_ok() {
            let released = false;
            return Ok(Record::new(CLUSTER, CLUSTER_TTL, released));
        }

        serde_json::from_slice(content).map_err(|_| {
            let message = format!(
                "the object {:?} in {} is damaged; stop all servers, and delete this object",
                self.path.as_ref(),
                self.remote.url()
            );
            Error::new(ErrorKind::Corrupt, message)
        })
    }

    /// Tests the conditional writes of the service. The test waits for the first write if the data
    /// may be Vault's (`may_be_foreign`, and no lease object exists). It also waits if a lease
    /// object exists and this server cannot write now.
    pub(super) async fn check_service(&self, op: Op, may_be_foreign: bool) -> Result<()> {
        let has_owner = self.seen.lock().await.is_some();
        if may_be_foreign && !has_owner {
            return Ok(());
        }

        let checked = conditions::check(&self.remote, op, &self.probe).await;
        self.is_service_checked.store(checked.is_ok(), Ordering::Relaxed);

        match checked {
            Err(Error { kind: ErrorKind::PermissionDenied | ErrorKind::Full, .. }) if has_owner => {
                Ok(())
            }
            checked => checked,
        }
    }

    /// Returns the time until the last renewal has this age. It is zero before the first renewal.
    fn time_until_age(&self, age: Duration) -> Duration {
        self.state.lock().renewed.map_or(Duration::ZERO, |it| age.saturating_sub(it.elapsed()))
    }

    /// Fails if another server has taken the lease.
    pub(super) fn check_not_lost(&self) -> Result<()> {
        let state = self.state.lock();
        if !state.is_lost {
            return Ok(());
        }

        let mut message = format!(
            "another server has taken over {}; run only one server or cluster on this storage",
            self.remote.url()
        );
        for key in &state.late_keys {
            message.push_str(&format!(
                ". A write of {key:?} had no answer, and may have reached the service later"
            ));
        }

        // The barrier would repeat a request after the error `conflict`.
        Err(Error { retryable: false, ..Error::new(ErrorKind::Unavailable, message) })
    }

    /// Prepares a write: takes or renews the lease, unless more than half of its time to live is
    /// left.
    pub(super) async fn hold(&self, op: Op) -> Result<()> {
        self.check_not_lost()?;
        *self.last_write.lock() = Instant::now();
        if !self.time_until_age(self.ttl / 2).is_zero() {
            return Ok(());
        }

        // The caller's write has not begun, so it cannot have been applied.
        self.renew(op).await.map_err(|error| Error { maybe_applied: false, ..error })
    }

    /// Runs a write, and gives it up when the lease runs out.
    pub(super) async fn while_valid<T>(
        &self,
        key: &str,
        write: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        // The last third of the time to live is for requests on their way (rule 3).
        let time_left = || self.time_until_age(self.ttl - self.ttl / 3);
        let expiry = async {
            while !time_left().is_zero() {
                sleep(time_left()).await;
            }
        };

        tokio::select! {
            biased;
            () = expiry => {}
            // The process may have been paused, so that the timer has not fired yet.
            result = write => if !time_left().is_zero() { return result },
        }

        self.state.lock().late_keys.insert(key.to_owned());
        let advice = if self.tenancy == Tenancy::Cluster { "" } else { ", or raise lease_ttl" };
        let message = format!(
            "the lease on {} ran out during the write of {key:?}; check the network and the \
             service{advice}",
            self.remote.url()
        );
        Err(Error::new(ErrorKind::Timeout, message).maybe_applied())
    }

    /// Runs the background task that renews the lease from the first write on, until the lease is
    /// lost.
    pub(super) async fn keep_renewing(self: Arc<Self>) {
        while self.check_not_lost().is_ok() {
            let wait = self.time_until_age(self.ttl / 3);
            sleep(if wait.is_zero() { RETRY_INTERVAL } else { wait }).await;

            // A node that has become a standby leaves the lease to the active one.
            if self.tenancy == Tenancy::Cluster && self.last_write.lock().elapsed() > self.ttl / 2 {
                self.abandon();
            }
            if !self.is_writer.load(Ordering::Relaxed) {
                continue;
            }

            // Only the first failure in a row is logged.
            let failure = self.renew(Op::within(self.ttl)).await.err();
            let earlier = std::mem::replace(&mut self.state.lock().failure, failure.clone());
            if earlier.is_none()
                && let Some(error) = failure
            {
                tracing::warn!(%error, "cannot renew the lease on the bucket; writes need it");
            }
        }
    }

    /// Takes or renews the lease. Does nothing if the last renewal is recent.
    async fn renew(&self, op: Op) -> Result<()> {
        let mut seen = self.lock(op).await?;
        self.check_not_lost()?;
        // Another task may have renewed the lease while this one waited for the lock.
        if !self.time_until_age(self.ttl / 3).is_zero() {
            return Ok(());
        }

        if !self.is_service_checked.load(Ordering::Relaxed) {
            conditions::check(&self.remote, op, &self.probe).await?;
            self.is_service_checked.store(true, Ordering::Relaxed);
        }
        if !self.is_writer.swap(true, Ordering::Relaxed) {
            self.holder.add_writer();
        }

        // The time is taken before the request, so the lease ends earlier for this server than for
        // others.
        let start = Moment::now();
        self.write_record(op, &mut seen, Intent::Hold).await?;
        *self.state.lock() = State { renewed: Some(start), ..State::default() };
        Ok(())
    }

    /// Waits until no other request for the object runs.
    async fn lock(&self, op: Op) -> Result<tokio::sync::MutexGuard<'_, Option<Seen>>> {
        timeout_at(op.deadline.into(), self.seen.lock()).await.map_err(|_| {
            let message = format!(
                "the renewal of the lease on {} has no answer; check the network and the service",
                self.remote.url()
            );
            Error::new(ErrorKind::Timeout, message)
        })
    }

    /// Writes a new lease record, unless another server has changed the object.
    async fn write_record(&self, op: Op, seen: &mut Option<Seen>, intent: Intent) -> Result<()> {
        let released = intent == Intent::Release;
        let content = match self.tenancy {
            Tenancy::Server { ttl } => serde_json::to_vec(&Record::new(self.id(), ttl, released)),
            Tenancy::Cluster => serde_json::to_vec(&ClusterRecord::new()),
        };
        let content = Bytes::from(content.unwrap_or_default());

        for attempt in 0..ATTEMPTS_MAX {
            let expected = seen.as_ref().map(|seen| seen.tag.clone());
            if let Some(tag) = self.remote.put(op, &self.path, content.clone(), expected).await? {
                self.history.note_write(&self.path, &tag);
                *seen = Some(Seen { content, tag });
                return Ok(());
            }

            pause_after_conflict(op, attempt).await;
            self.refresh(op, seen).await?;
        }

        let message = format!(
            "{} refuses the renewal of the lease; check that the service has conditional writes",
            self.remote.url()
        );
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Fails with `conflict` if another server has taken the lease. Once the storage has written,
    /// returns the result of the last renewal, and sends no request.
    pub(super) async fn health(&self, op: Op) -> Result<()> {
        let result = if self.is_writer.load(Ordering::Relaxed) {
            self.state.lock().failure.clone().map_or(Ok(()), Err)
        } else {
            self.refresh(op, &mut *self.lock(op).await?).await
        };

        self.check_not_lost().map_err(|error| Error { kind: ErrorKind::Conflict, ..error })?;
        result
    }

    /// Stops the renewals of this storage until its next write. Reports whether it was the last
    /// writer of its server.
    pub(super) fn abandon(&self) -> bool {
        if !self.is_writer.swap(false, Ordering::Relaxed) {
            return false;
        }
        self.holder.remove_writer()
    }

    /// Returns a function that reports whether this storage has been its server's only writer since
    /// this call.
    pub(super) fn watch_writers(&self) -> impl Fn() -> bool {
        self.holder.watch_writers()
    }

    /// Releases the lease, so that the next server can begin at once. Only the last writer of a
    /// single server does so.
    pub(super) async fn release(&self, op: Op) -> Result<()> {
        let mut seen = self.lock(op).await?;
        let was_last_writer = self.abandon();
        if !was_last_writer || self.tenancy == Tenancy::Cluster || self.check_not_lost().is_err() {
            return Ok(());
        }

        // GCS takes one write of an object per second, and a renewal may just have happened.
        loop {
            match self.write_record(op, &mut seen, Intent::Release).await {
                Err(error)
                    if error.kind == ErrorKind::RateLimited && op.remaining() > RETRY_INTERVAL =>
                {
                    sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    }
}
