//! Capabilities and limits that a storage declares.

use serde::{Deserialize, Serialize};

use crate::{Check, Error, ErrorKind, Result, Write, key};

/// Capabilities and limits of an open storage.
///
/// The conformance suite tests each declared capability. A call that needs an undeclared
/// one returns the error `unsupported`.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default = "Capabilities::basic")]
#[non_exhaustive]
pub struct Capabilities {
    /// Maximum number of writes in a batch, and of checks. 1 means that the storage cannot apply
    /// several writes atomically.
    pub max_batch_ops: usize,
    /// Maximum size of a batch: the sum of its keys and values, in bytes.
    pub max_batch_bytes: usize,
    /// [`apply`](crate::Storage::apply) evaluates checks atomically with the writes.
    pub checks: bool,
    /// Maximum length of a storage key, in bytes.
    pub max_key_bytes: usize,
    /// Maximum length of a stored value, in bytes.
    pub max_value_bytes: usize,
    /// The nodes store the data themselves ([`ClusteredStorage`](crate::ClusteredStorage)).
    pub clustered: bool,
}

impl Capabilities {
    /// Returns the capabilities of a storage that only reads, writes and lists single keys, with
    /// the default limits.
    pub const fn basic() -> Self {
        Self {
            max_batch_ops: 1,
            max_batch_bytes: usize::MAX,
            checks: false,
            max_key_bytes: crate::key::KEY_BYTES_MAX,
            max_value_bytes: 1 << 20,
            clustered: false,
        }
    }

    /// Reports whether the storage applies several writes atomically.
    pub const fn atomic_batch(&self) -> bool {
        self.max_batch_ops > 1
    }

    /// Declares that the storage applies batches atomically, up to these limits.
    #[must_use]
    pub const fn with_batches(mut self, max_ops: usize, max_bytes: usize) -> Self {
        self.max_batch_ops = max_ops;
        self.max_batch_bytes = max_bytes;
        self
    }

    /// Declares that the storage supports preconditions (checks) in a batch of writes.
    #[must_use]
    pub const fn with_checks(mut self) -> Self {
        self.checks = true;
        self
    }

    /// Sets the maximum lengths of keys and values, in bytes.
    #[must_use]
    pub const fn with_entry_limits(mut self, max_key: usize, max_value: usize) -> Self {
        self.max_key_bytes = max_key;
        self.max_value_bytes = max_value;
        self
    }

    /// Checks a key and the size of its value against the limits. Reads and deletions have no value
    /// and pass 0.
    pub fn check_entry(&self, key: &str, value_bytes: usize) -> Result<()> {
        key::check_key(key)?;
        // Clients of Vault match these two error texts, so they must not change.
        check_limit("put failed due to key being too large", key.len(), self.max_key_bytes)?;
        check_limit("put failed due to value being too large", value_bytes, self.max_value_bytes)
    }

    /// Checks the arguments of [`apply`](crate::Storage::apply): support for checks, the size of
    /// the batch, and each key and value.
    pub fn check_batch(&self, checks: &[Check], writes: &[Write]) -> Result<()> {
        if !self.checks && !checks.is_empty() {
            return Err(Error::unsupported("apply with checks"));
        }
        check_limit("the batch has too many writes", writes.len(), self.max_batch_ops)?;
        check_limit("the batch has too many checks", checks.len(), self.max_batch_ops)?;
        for write in writes {
            match write {
                Write::Put(key, value) => self.check_entry(key, value.len())?,
                Write::Delete(key) => self.check_entry(key, 0)?,
            }
        }
        for check in checks {
            self.check_entry(check.key(), 0)?;
        }
        let bytes = writes.iter().map(Write::bytes).fold(0, usize::saturating_add);
        check_limit("the batch has too many bytes", bytes, self.max_batch_bytes)
    }

    /// Works like [`check_batch`](Self::check_batch), for a storage that declares
    /// [`own_key_checks`](crate::Properties::own_key_checks).
    pub fn check_batch_or_swap(&self, checks: &[Check], writes: &[Write]) -> Result<()> {
        match (checks, writes) {
            ([check], [Write::Put(key, _)]) if check.key() == key => self.check_batch(&[], writes),
            _ => self.check_batch(checks, writes),
        }
    }
}

fn check_limit(problem: &str, size: usize, limit: usize) -> Result<()> {
    if size <= limit {
        return Ok(());
    }
    Err(Error::new(ErrorKind::TooLarge, format!("{problem}: {size}, the limit is {limit}")))
}
