//! An HA lock on a service that can only compare and replace a record.
//!
//! The record names the owner and its time to live, and each renewal gives it a new version. A
//! waiting node replaces the record after it has seen the same version for that time. The node
//! measures this with its own monotonic clock, and compares no dates.
//!
//! The owner counts its time from before the write, and a waiting node counts from after a read of
//! that write. So the owner's time always ends first. The owner remembers its last write, so a
//! renewal is one request.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, HaLock, Op, Result, async_trait, key};
use tokio::time::{Instant, sleep, timeout_at};

#[cfg(test)]
mod tests;

/// Minimum interval at which a waiting node reads the record.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time before the deadline at which `acquire` stops waiting, to return in time.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);
/// Maximum duration of one request, so that a dead connection does not delay a failover for long.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(10);

/// The stored state of a lock.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Record {
    /// ID of the owner. An empty ID means that the lock is free.
    pub owner: String,
    /// Time for which each write of the owner excludes all others.
    pub ttl: Duration,
    /// Version that the service has given to this write. No later write gets the same version.
    pub version: String,
}

/// The service that stores the records of locks. All calls must be linearizable.
#[async_trait]
pub trait Records: Send + Sync {
    /// Returns the value of [`HaLock::is_optional`].
    #[doc(hidden)]
    fn is_optional(&self) -> bool {
        false
    }

    /// Returns the record of a lock, if it exists.
    async fn read(&self, op: Op, key: &str) -> Result<Option<Record>>;

    /// Replaces the record that has the version `previous`, or creates it if `previous` is `None`.
    /// Returns the new version, or `None` if the record has changed meanwhile.
    ///
    /// The record must get a new version even if the owner and the time to live stay the same. The
    /// service may round `ttl` up, but not down.
    async fn write(
        &self,
        op: Op,
        key: &str,
        previous: Option<&str>,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<String>>;

    /// Deletes the record that has this version. Returns `false` if it has changed meanwhile.
    async fn delete(&self, op: Op, key: &str, version: &str) -> Result<bool>;

    /// Waits until the record may have another version, at most until the deadline. Returns at once
    /// if the service cannot report changes.
    async fn wait_for_change(&self, _op: Op, _key: &str, _version: &str) {}
}

/// An HA lock on [`Records`].
pub struct RecordLock<R> {
    records: R,
    /// For each lock, the last record and the time from which its time to live counts.
    seen: Mutex<HashMap<String, (Record, Instant)>>,
}

impl<R: Records> RecordLock<R> {
    /// Creates a lock. It knows no records yet, so it waits for the whole time to live of the first
    /// record of another owner that it finds.
    pub fn new(records: R) -> Self {
        Self { records, seen: Mutex::default() }
    }

    /// Notes a record that was just read, and returns the time until it expires. The time to live
    /// counts from the moment at which this node first saw the record's version.
    fn time_left(&self, key: &str, record: &Record) -> Duration {
        let mut seen = self.seen.lock();
        let since = match seen.get(key) {
            Some((known, since)) if known.version == record.version => *since,
            _ => Instant::now(),
        };
        seen.insert(key.to_owned(), (record.clone(), since));
        record.ttl.saturating_sub(since.elapsed())
    }

    /// Returns the record of a lock if `owner` holds it.
    async fn read_own(&self, op: Op, key: &str, owner: &str) -> Result<Option<Record>> {
        Ok(self.records.read(op, key).await?.filter(|record| record.owner == owner))
    }

    /// Replaces the record `previous`. Returns `false` if it has changed meanwhile.
    async fn replace(
        &self,
        op: Op,
        key: &str,
        previous: Option<&Record>,
        owner: &str,
        ttl: Duration,
    ) -> Result<bool> {
        // A late renewal with a shorter time to live must not cut the time of another renewal.
        let own = previous.filter(|record| record.owner == owner);
        let ttl = own.map(|own| self.time_left(key, own)).unwrap_or_default().max(ttl);

        let start = Instant::now();
        let previous = previous.map(|record| record.version.as_str());
        let Some(version) = self.records.write(op, key, previous, owner, ttl).await? else {
            return Ok(false);
        };

        let record = Record { owner: owner.to_owned(), ttl, version };
        self.seen.lock().insert(key.to_owned(), (record, start));
        Ok(true)
    }
}

#[async_trait]
impl<R: Records> HaLock for RecordLock<R> {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        key::check_key(key)?;
        let mut is_waiting = false;
        loop {
            let attempt = Op::within(op.remaining().min(ATTEMPT_TIME_MAX));
            let record = match in_time(attempt, self.records.read(attempt, key)).await {
                // The last read of a wait may begin shortly before the deadline.
                Err(_) if is_waiting && op.remaining().is_zero() => return Ok(None),
                read => read?,
            };
            let other = record.as_ref().filter(|it| !it.owner.is_empty() && it.owner != owner);
            let left = other.map(|other| self.time_left(key, other)).unwrap_or_default();
            if left.is_zero() {
                // The lock is free, expired or already ours. The write fails if another node is
                // faster.
                let attempt = Op::within(op.remaining().min(ATTEMPT_TIME_MAX));
                if in_time(attempt, self.replace(attempt, key, record.as_ref(), owner, ttl)).await?
                {
                    return Ok(Some(ttl));
                }
            } else if let Some(other) = other {
                // Waits for a change of the record. The sleep limits the rate of reads, because
                // `wait_for_change` may return at once.
                let time = left.min(op.remaining().saturating_sub(DEADLINE_MARGIN));
                let change = self.records.wait_for_change(Op::within(time), key, &other.version);
                tokio::join!(change, sleep(time.min(POLL_INTERVAL)));
            }

            is_waiting = true;
            if op.remaining() <= DEADLINE_MARGIN {
                return Ok(None);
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
        let known = self.seen.lock().get(key).map(|(record, _)| record.clone());
        let renewal = async {
            // The version of this node's last write usually still holds, which saves a read.
            if let Some(known) = known.filter(|known| known.owner == owner)
                && self.replace(op, key, Some(&known), owner, ttl).await?
            {
                return Ok(Some(ttl));
            }

            // Another renewal of the same owner may have changed the version.
            while let Some(own) = self.read_own(op, key, owner).await? {
                if self.replace(op, key, Some(&own), owner, ttl).await? {
                    return Ok(Some(ttl));
                }
            }
            Ok(None)
        };
        in_time(op, renewal).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        key::check_key(key)?;
        let release = async {
            while let Some(own) = self.read_own(op, key, owner).await? {
                if self.records.delete(op, key, &own.version).await? {
                    self.seen.lock().remove(key);
                    break;
                }
            }
            Ok(())
        };
        in_time(op, release).await
    }

    fn renews_in_any_order(&self) -> bool {
        true
    }

    fn is_optional(&self) -> bool {
        self.records.is_optional()
    }
}

/// Cancels calls of the service at the deadline.
async fn in_time<T>(op: Op, calls: impl Future<Output = Result<T>>) -> Result<T> {
    timeout_at(op.deadline.into(), calls).await.unwrap_or_else(|_elapsed| {
        let text = "the service of the HA lock did not answer in time; check that it is running";
        Err(Error::new(ErrorKind::Timeout, text))
    })
}
