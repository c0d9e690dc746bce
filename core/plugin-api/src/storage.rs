//! The storage contract: an ordered map from keys to encrypted values.
//!
//! - [`check_key`](crate::key::check_key) defines valid keys. `a` and `a/b` may both exist. Values
//!   are opaque bytes.
//! - Every value has a [`Version`]. Two different values of a key never have the same version, not
//!   even if the key was deleted in between.
//! - Every call is linearizable: it sees all writes that were acknowledged before, through any
//!   instance on any node. Acknowledged writes are durable.
//! - The server calls all methods concurrently.
//! - The error of a write that may have taken effect has `maybe_applied` set.
//! - An abandoned write must not arrive later. A storage sends no write after the end or the deadline
//!   of its call, and resets the connection of an unanswered one, so that the kernel stops resending.
//! - A failed request to the service is an error, and never a missing key, the end of a listing or
//!   a completed write.

use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Capabilities, ClusteredStorage, Error, ErrorKind, Op, Result, digest};

/// An open storage provider.
#[async_trait]
pub trait Storage: Send + Sync {
    /// Returns the storage's capabilities and limits. They must not change while the storage is
    /// open.
    fn capabilities(&self) -> Capabilities;

    /// Returns the value of a key and its version, or `None` if the key does not exist.
    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>>;

    /// Lists the immediate children of `prefix`, which is empty or ends in `/`.
    ///
    /// The names are relative to `prefix` and in byte order: a key as `name`, a subtree once as
    /// `name/`. Only names greater than `after` are returned; `after` need not exist. If `limit` is
    /// 0, the storage chooses the size of the page. The storage must not read values for this.
    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page>;

    /// Applies all writes in order, or none of them. Returns the new version of each written key,
    /// in the order of `writes`; a deletion has the version [`Version::NONE`].
    ///
    /// All checks hold at the instant at which the writes become visible. If a check fails, nothing
    /// is written, and the error is [`Error::check_failed`] with the index of the check. Deleting a
    /// missing key succeeds.
    ///
    /// The server passes no more writes and checks than [`Capabilities`] allow. So a storage
    /// without atomic batches gets exactly one write. Otherwise, one call may contain the batches
    /// of several requests (group commit), and may check or write a key more than once.
    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>>;

    /// Checks that the storage can be used. The check fails at most 30 seconds after the storage has
    /// lost its service, and succeeds again when the service is back.
    ///
    /// The error `corrupt` means that the open storage is unreliable, for example after a failed
    /// fsync. The server then exits, because only a newly opened storage knows which data is
    /// stored. A storage never ends the process itself. It refuses writes until the server has
    /// exited.
    async fn health(&self, op: Op) -> Result<()> {
        let _ = op;
        Ok(())
    }

    /// Closes the storage's connections and files. No call follows.
    async fn close(&self) -> Result<()> {
        Ok(())
    }

    /// Returns the storage's cluster management interface, if the nodes store the data themselves.
    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        None
    }

    /// Writes one value without checks, through [`apply`](Self::apply). Returns its version.
    /// Providers do not implement this method.
    async fn put(&self, op: Op, key: &str, value: Bytes) -> Result<Version> {
        let versions = self.apply(op, &[], &[Write::Put(key.to_owned(), value)]).await?;
        versions.first().copied().ok_or_else(|| {
            Error::new(ErrorKind::Internal, "the storage returned no version for a write")
        })
    }

    /// Deletes one key without checks, through [`apply`](Self::apply). Succeeds if the key does not
    /// exist. Providers do not implement this method.
    async fn delete(&self, op: Op, key: &str) -> Result<()> {
        self.apply(op, &[], &[Write::Delete(key.to_owned())]).await.map(drop)
    }
}

/// A stored value with its version.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Entry {
    /// Bytes that are stored under the key.
    pub value: Bytes,
    /// Version that the storage assigned to the entry's value.
    pub version: Version,
}

impl Entry {
    /// Returns an entry whose version is the SHA-256 digest of its value. Storages without versions
    /// of their own use this.
    pub fn hashed(value: Bytes) -> Self {
        let version = Version::of_value(&value);
        Self { value, version }
    }
}

/// The version of a storage entry: up to 64 bytes that the storage chooses, for example a revision
/// number or a digest.
#[derive(Clone, Copy, Eq, Hash, PartialEq)]
pub struct Version {
    length: u8,
    bytes: [u8; Self::BYTES_MAX],
}

impl Version {
    /// Maximum length of a storage entry's version, in bytes.
    pub const BYTES_MAX: usize = 64;
    /// Version of a storage key that does not exist. It is empty.
    pub const NONE: Self = Self { length: 0, bytes: [0; Self::BYTES_MAX] };

    /// Creates a storage entry's version from bytes. Returns `None` for more than 64 bytes.
    pub fn new(bytes: &[u8]) -> Option<Self> {
        let mut version = Self { length: u8::try_from(bytes.len()).ok()?, ..Self::NONE };
        version.bytes.get_mut(..bytes.len())?.copy_from_slice(bytes);
        Some(version)
    }

    /// Returns the SHA-256 digest of a value as its version.
    pub fn of_value(value: &[u8]) -> Self {
        Self::new(&digest::sha256(value)).unwrap_or(Self::NONE)
    }

    /// Returns the bytes of the storage entry's version.
    pub fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..usize::from(self.length)).unwrap_or_default()
    }
}

impl From<u64> for Version {
    /// Returns a revision number as a version of eight bytes.
    fn from(number: u64) -> Self {
        Self::new(&number.to_be_bytes()).unwrap_or(Self::NONE)
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Version(")?;
        self.as_bytes().iter().try_for_each(|byte| write!(f, "{byte:02x}"))?;
        f.write_str(")")
    }
}

/// A page of a listing of storage keys.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Page {
    /// Names of the listed storage keys and subtrees, relative to the prefix, in byte order.
    pub keys: Vec<String>,
    /// Whether the listing may have more storage keys after this page.
    pub more: bool,
}

/// A precondition of [`Storage::apply`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Check {
    /// The storage key does not exist.
    Absent(String),
    /// The storage key exists and has this version.
    VersionIs(String, Version),
}

impl Check {
    /// Returns the storage key that the precondition is about.
    pub fn key(&self) -> &str {
        match self {
            Self::Absent(key) | Self::VersionIs(key, _) => key,
        }
    }

    /// Reports whether this batch precondition holds for its key's current version. `present` is
    /// `None` for a missing key.
    pub fn holds(&self, present: Option<&Version>) -> bool {
        match self {
            Self::Absent(_) => present.is_none(),
            Self::VersionIs(_, version) => present == Some(version),
        }
    }
}

/// A put or delete in a batch of storage writes.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Write {
    /// Writes a value under a storage key. Replaces an existing value.
    Put(String, Bytes),
    /// Deletes a storage key.
    Delete(String),
}

impl Write {
    /// Returns the storage key that is written or deleted.
    pub fn key(&self) -> &str {
        match self {
            Self::Put(key, _) | Self::Delete(key) => key,
        }
    }

    /// Returns the number of bytes that count against the size limit of a batch.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Put(key, value) => key.len() + value.len(),
            Self::Delete(key) => key.len(),
        }
    }
}
