//! Implements the storage interface in a bucket, with one object for each key. It has no batches,
//! and a put can check only its own key.
//!
//! The *version* of an entry is the digest of its value, because ETags differ between services and
//! can repeat. The *tag* of an object is its ETag or generation, and serves only as the condition
//! of a write.

mod conditions;
mod history;
mod lease;
mod list;
mod names;
pub(crate) mod reader;
mod remote;
mod unconfirmed;

use std::{collections::HashMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use backoff::Backoff;
use bytes::Bytes;
use fair::{KeyedLimiter, Ticket};
use object_store::{UpdateVersion, path::Path};
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write, key,
};
use tokio::{
    sync::RwLock,
    task::AbortHandle,
    time::{sleep, timeout_at},
};

pub(crate) use self::lease::{Holder, TTL_MAX, Tenancy};
use self::{
    history::History,
    lease::Lease,
    names::{Layout, Names},
    remote::Remote,
    unconfirmed::Unconfirmed,
};
use crate::{Bucket, Cloud};

/// Time limit for the requests at the start, without the wait for another server's lease.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of objects whose ETag the storage remembers.
const TAGS_MAX: usize = 100_000;
/// Maximum number of requests for one write while other calls change the same object.
const ATTEMPTS_MAX: u32 = 32;
/// Pauses between the writes of an object whose condition keeps failing.
const CONFLICT_PAUSES: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
/// Pauses before the repetitions of a failed request. Together they exceed the second for which GCS
/// refuses the next write of an object.
const RETRY_PAUSES: [Duration; 3] =
    [Duration::from_millis(50), Duration::from_millis(250), Duration::from_secs(1)];
/// Folder that each initialized storage has.
const CORE: &str = "core/";
/// Key of the active node's heartbeat (`storage/src/ownership.rs`).
const HEARTBEAT_KEY: &str = "core/in-use";

/// The settings of a storage that do not depend on its cloud.
pub(crate) struct Options {
    /// Prefix of all objects. It is empty or ends in `/`.
    pub(crate) root: String,
    pub(crate) tenancy: Tenancy,
    pub(crate) parallel: usize,
}

/// The time at which a storage tests the conditional writes of its service.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum ServiceCheck {
    AtOpen,
    AtFirstWrite,
}

pub(crate) struct ObjectStorage {
    remote: Remote,
    /// The client for the HA lock and the write gate, which must not wait behind other requests.
    urgent: Remote,
    names: Names,
    capabilities: Capabilities,
    history: Arc<History>,
    lease: Arc<Lease>,
    /// The task that renews the lease.
    renewal: AbortHandle,
    /// The last known state of each object. An outdated state costs a write two more requests.
    seen: Mutex<HashMap<Path, Seen>>,
    unconfirmed: Unconfirmed,
    /// A lock for each object that is being written. A repeated write must not undo another one.
    writing: KeyedLimiter,
    /// Whether the storage is open. Each write holds a read lock.
    is_open: RwLock<bool>,
}

/// An object as the storage has seen it last.
#[derive(Clone)]
struct Seen {
    /// The ETag or generation.
    tag: UpdateVersion,
    /// The version of the value, unless only the head of the object was read.
    version: Option<Version>,
}

impl ObjectStorage {
    /// Opens the storage, after any lease of another server has ended. Leaves no object behind, and
    /// writes nothing to a bucket whose data may be Vault's.
    pub(crate) async fn open(
        cloud: Cloud,
        bucket: Bucket,
        Options { root, tenancy, parallel }: Options,
        holder: Arc<Holder>,
        check: ServiceCheck,
    ) -> Result<Self> {
        let remote = Remote::new(bucket, parallel);
        let op = Op::within(OPEN_TIMEOUT);

        let has_plain_data = remote.has_objects(op, &format!("{root}{CORE}")).await?;
        let layout = match cloud {
            Cloud::Gcs => Layout::Plain,
            Cloud::Azure => Layout::Azure,
            // Data with Vault's names keeps them. A new storage gets marked folders.
            Cloud::S3 => {
                let core = Names::new(&root, Layout::Marked).folder(CORE);
                let is_plain = has_plain_data && !remote.has_objects(op, &core).await?;
                if is_plain { Layout::Plain } else { Layout::Marked }
            }
        };
        let names = Names::new(&root, layout);

        let history = Arc::new(History::new(&remote));
        let lease = Lease::observe(remote.unlimited(), &names, history.clone(), holder, tenancy);
        let lease = Arc::new(lease.await?);
        if check == ServiceCheck::AtOpen {
            let may_be_foreign = has_plain_data && layout != Layout::Marked;
            lease.check_service(Op::within(OPEN_TIMEOUT), may_be_foreign).await?;
        }

        let basic = Capabilities::basic();
        Ok(Self {
            capabilities: basic.with_entry_limits(names.key_bytes_max(), basic.max_value_bytes),
            renewal: tokio::spawn(lease.clone().keep_renewing()).abort_handle(),
            unconfirmed: Unconfirmed::new(tenancy.send_timeout()),
            seen: Mutex::default(),
            writing: KeyedLimiter::default(),
            is_open: RwLock::new(true),
            urgent: remote.unlimited(),
            remote,
            names,
            history,
            lease,
        })
    }

    /// Caches what is known of an object. `None` means that the object is missing.
    fn remember(&self, path: &Path, object: Option<Seen>) {
        let mut seen = self.seen.lock();
        if seen.len() >= TAGS_MAX {
            seen.clear();
        }

        match object {
            Some(object) => seen.insert(path.clone(), object),
            None => seen.remove(path),
        };
    }

    /// Records a successful put of a key, and returns the version of its value.
    fn note_put(&self, key: &str, path: &Path, value: &Bytes, tag: UpdateVersion) -> Version {
        if history::is_rewritten(key) {
            self.history.note_write(path, &tag);
        }

        let version = Version::of_value(value);
        self.remember(path, Some(Seen { tag, version: Some(version) }));
        version
    }

    /// Returns the client for a key. The HA lock and the write gate bypass the limit of concurrent
    /// requests.
    fn remote_for(&self, key: &str) -> &Remote {
        if is_lock_entry(key) { &self.urgent } else { &self.remote }
    }

    /// Writes an object whatever its value is. Each request still has the last known tag as its
    /// condition, and is repeated with the new tag after a conflict. So a request that the network
    /// has delayed cannot replace a newer value, even on a single server, which has no write gate.
    async fn put_object(&self, op: Op, key: &str, path: &Path, value: &Bytes) -> Result<Version> {
        let mut expected = self.seen.lock().get(path).map(|seen| seen.tag.clone());

        for attempt in 0..ATTEMPTS_MAX {
            if let Some(tag) = self.remote.put(op, path, value.clone(), expected).await? {
                return Ok(self.note_put(key, path, value, tag));
            }

            pause_after_conflict(op, attempt).await;
            expected = self.remote.head(op, path).await?;
            self.remember(path, expected.clone().map(|tag| Seen { tag, version: None }));
        }

        let message = format!(
            "cannot write {:?} in {}: the object changes all the time; stop other writers",
            path.as_ref(),
            self.remote.url()
        );
        Err(Error::new(ErrorKind::Unavailable, message))
    }

    /// Writes an object if its value has the version that `check` names. The write gate sends each put
    /// like this, so a known object costs only one request.
    async fn swap_object(
        &self,
        op: Op,
        path: &Path,
        check: &Check,
        value: &Bytes,
    ) -> Result<Version> {
        let remote = self.remote_for(check.key());

        // With the tag as its condition, a write fails if the object has changed since it was seen.
        let written = match check {
            Check::Absent(_) => remote.put(op, path, value.clone(), None).await?,
            Check::VersionIs(_, expected) => {
                self.replace(op, remote, path, *expected, value).await?
            }
        };

        // 0 is the index of the failed check. There is only one.
        let tag = written.ok_or_else(|| Error::check_failed(0))?;
        Ok(self.note_put(check.key(), path, value, tag))
    }

    /// Replaces the value with the version `expected`. Returns `None` if the object has another one.
    async fn replace(
        &self,
        op: Op,
        remote: &Remote,
        path: &Path,
        expected: Version,
        value: &Bytes,
    ) -> Result<Option<UpdateVersion>> {
        let cached = self.seen.lock().get(path).cloned();
        if let Some(seen) = cached.filter(|seen| seen.version == Some(expected))
            && let Some(tag) = remote.put(op, path, value.clone(), Some(seen.tag)).await?
        {
            return Ok(Some(tag));
        }

        // An object that was written again with the same value may have another tag.
        let found = remote.get(op, path).await?;
        let found = found.filter(|object| Version::of_value(&object.content) == expected);
        let Some(object) = found else { return Ok(None) };
        remote.put(op, path, value.clone(), Some(object.tag)).await
    }

    /// Waits for the other writes of an object.
    async fn lock(&self, op: Op, path: &Path) -> Result<Ticket> {
        timeout_at(op.deadline.into(), self.writing.lock(path)).await.map_err(|_| {
            Error::new(ErrorKind::Timeout, "an earlier write of the key has not ended; try again")
        })
    }

    /// Repeats a write after a failure with an unknown outcome, as all three services advise. The
    /// server repeats the other failures. A failed attempt stays unconfirmed after a later success.
    async fn write_with_retries(
        &self,
        op: Op,
        path: &Path,
        check: Option<&Check>,
        write: &Write,
    ) -> Result<Version> {
        let is_only_writer = self.lease.watch_writers();
        let mut result = self.write_once(op, path, check, write).await;

        for pause in RETRY_PAUSES {
            if !result.as_ref().is_err_and(should_retry) || op.remaining() <= pause {
                break;
            }
            sleep(pause).await;

            // A retry could undo another writer's newer value. The lease excludes other servers,
            // but not a second storage that this server has opened.
            if !is_only_writer() {
                break;
            }

            match self.write_once(op, path, check, write).await {
                // An earlier attempt may be the reason why the check has failed.
                Err(error) if check.is_some() && error.kind == ErrorKind::Conflict => {
                    return self.stored_version(op, write).await.map_or(result, Ok);
                }
                // The first attempt may have been applied, whatever the error of this one is.
                repeated => result = repeated.map_err(Error::maybe_applied),
            }
        }
        result
    }

    /// Returns the version of a put if the storage now has its value, and `None` otherwise.
    async fn stored_version(&self, op: Op, write: &Write) -> Option<Version> {
        let Write::Put(key, value) = write else { return None };
        let entry = self.get(op, key).await.ok()??;
        (entry.value == *value).then_some(entry.version)
    }

    /// Sends a write once while the lease is valid. Records it if its outcome stays unknown.
    async fn write_once(
        &self,
        op: Op,
        path: &Path,
        check: Option<&Check>,
        write: &Write,
    ) -> Result<Version> {
        self.lease.hold(op).await?;
        let sent = self.lease.while_valid(write.key(), self.send(op, path, check, write));

        if is_lock_swap(check) {
            return sent.await;
        }

        let attempt = self.unconfirmed.begin(write);
        let result = sent.await;
        attempt.end(&result);
        result
    }

    async fn send(
        &self,
        op: Op,
        path: &Path,
        check: Option<&Check>,
        write: &Write,
    ) -> Result<Version> {
        match (write, check) {
            (Write::Put(_, value), Some(check)) => self.swap_object(op, path, check, value).await,
            (Write::Put(key, value), None) => self.put_object(op, key, path, value).await,
            (Write::Delete(_), _) => {
                self.remember(path, None);
                self.remote.delete(op, path).await.map(|()| Version::NONE)
            }
        }
    }
}

/// Waits after the condition of a write has failed. The first attempt, number 0, needs no pause: its
/// tag came from a cache, so the next request is the first with the current tag.
async fn pause_after_conflict(op: Op, attempt: u32) {
    if let Some(earlier) = attempt.checked_sub(1) {
        sleep(CONFLICT_PAUSES.after(earlier).min(op.remaining())).await;
    }
}

fn is_lock_entry(key: &str) -> bool {
    [key::LOCK_KEY, key::WRITER_KEY].contains(&key)
}

/// Reports whether a write is a compare-and-swap of the HA lock or the write gate. Their code
/// expects that such a write may arrive late, and retries it itself.
fn is_lock_swap(check: Option<&Check>) -> bool {
    check.is_some_and(|check| is_lock_entry(check.key()))
}

/// Reports whether the storage itself retries a write that has failed with this error.
fn should_retry(error: &Error) -> bool {
    error.maybe_applied && error.retryable && error.kind != ErrorKind::Timeout
}

fn too_long() -> Error {
    let message = "put failed due to key being too large: with its special characters escaped, it is \
                   too long for the name of an object";
    Error::new(ErrorKind::TooLarge, message)
}

#[async_trait]
impl Storage for ObjectStorage {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities.check_entry(key, 0)?;
        self.lease.check_not_lost()?;
        // A restore relies on this error to find such keys before it writes.
        let path = self.names.object(key).ok_or_else(too_long)?;

        let Some(object) = self.remote_for(key).get(op, &path).await? else {
            self.remember(&path, None);
            return Ok(None);
        };

        let entry = Entry::hashed(object.content);
        self.remember(&path, Some(Seen { tag: object.tag, version: Some(entry.version) }));
        Ok(Some(entry))
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        self.lease.check_not_lost()?;
        list::page(&self.remote, &self.names, op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch_or_swap(checks, writes)?;
        let Some(write) = writes.first() else { return Ok(Vec::new()) };
        let path = match (self.names.object(write.key()), write) {
            (Some(path), _) => path,
            (None, Write::Delete(_)) => return Ok(vec![Version::NONE]),
            (None, Write::Put(..)) => return Err(too_long()),
        };

        // The guard lives until the write ends, so that `close` waits for the write.
        let is_open = self.is_open.read().await;
        if !*is_open {
            return Err(Error::new(ErrorKind::Cancelled, "the storage is closed"));
        }

        let _lock = self.lock(op, &path).await?;
        self.unconfirmed.wait(op, write).await?;

        let check = checks.first();
        let written = if is_lock_swap(check) {
            self.write_once(op, &path, check, write).await
        } else {
            self.write_with_retries(op, &path, check, write).await
        };
        Ok(vec![written?])
    }

    /// Returns `conflict` once another server has written to the bucket.
    async fn health(&self, op: Op) -> Result<()> {
        self.lease.health(op).await
    }

    /// Waits for the running writes, and releases the lease.
    async fn close(&self) -> Result<()> {
        let was_open = std::mem::replace(&mut *self.is_open.write().await, false);
        self.renewal.abort();

        // The next server must not begin while a write may still arrive.
        if was_open
            && self.unconfirmed.is_empty()
            && let Err(error) = self.lease.release(Op::within(CLOSE_TIMEOUT)).await
        {
            tracing::warn!(%error, "cannot release the bucket; the next start waits for lease_ttl");
        }

        self.history.stop();
        Ok(())
    }
}

impl Drop for ObjectStorage {
    fn drop(&mut self) {
        self.renewal.abort();
        self.lease.abandon();
    }
}
