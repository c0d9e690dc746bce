//! Conversion between the types of WIT and those of this crate.

use std::time::Duration;

use bytes::Bytes;

use crate::{
    Account, Blob, Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, SealStatus,
    Settings, Version, Write,
    wasm::bindings::{host::types, provider::extras, seal, storage},
};

pub(crate) fn op(op: types::Op) -> Op {
    Op::within(Duration::from_millis(op.remaining_ms.into()))
}

pub(crate) fn settings(pairs: Vec<(String, String)>) -> Settings {
    Settings::new(pairs.into_iter().collect())
}

/// Converts a limit to 32 bits. Larger values become the maximum.
fn saturate(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Converts the time that a lock grants to milliseconds. Rounds down, because the lock promises no
/// more than this time.
pub(crate) fn whole_milliseconds(granted: Duration) -> u32 {
    u32::try_from(granted.as_millis()).unwrap_or(u32::MAX)
}

impl From<ErrorKind> for types::ErrorKind {
    fn from(kind: ErrorKind) -> Self {
        match kind {
            ErrorKind::InvalidArgument => Self::InvalidArgument,
            ErrorKind::ConfigInvalid => Self::ConfigInvalid,
            ErrorKind::Unavailable => Self::Unavailable,
            ErrorKind::Timeout => Self::Timeout,
            ErrorKind::Cancelled => Self::Cancelled,
            ErrorKind::Conflict => Self::Conflict,
            ErrorKind::Full => Self::Full,
            ErrorKind::TooLarge => Self::TooLarge,
            ErrorKind::Unauthenticated => Self::Unauthenticated,
            ErrorKind::PermissionDenied => Self::PermissionDenied,
            ErrorKind::RateLimited => Self::RateLimited,
            ErrorKind::Unsupported => Self::Unsupported,
            ErrorKind::Corrupt => Self::Corrupt,
            ErrorKind::Internal => Self::Internal,
            ErrorKind::Panicked => Self::Panicked,
        }
    }
}

impl From<Error> for types::Error {
    fn from(error: Error) -> Self {
        Self {
            kind: error.kind.into(),
            message: error.message,
            retryable: error.retryable,
            maybe_applied: error.maybe_applied,
            failed_check: error.failed_check,
        }
    }
}

impl From<Capabilities> for types::Capabilities {
    fn from(caps: Capabilities) -> Self {
        Self {
            max_batch_ops: saturate(caps.max_batch_ops),
            max_batch_bytes: saturate(caps.max_batch_bytes),
            checks: caps.checks,
            changes: false,
            max_key_bytes: saturate(caps.max_key_bytes),
            max_value_bytes: saturate(caps.max_value_bytes),
            clustered: caps.clustered,
        }
    }
}

impl From<Account> for extras::ServiceAccount {
    fn from(account: Account) -> Self {
        match account {
            Account::Database { user, hosts } => {
                Self::Database(extras::DatabaseUser { user, hosts })
            }
            Account::AwsAccessKey(id) => Self::AwsAccessKey(id),
        }
    }
}

impl From<Entry> for storage::Entry {
    fn from(entry: Entry) -> Self {
        Self { value: entry.value.into(), version: entry.version.as_bytes().to_vec() }
    }
}

impl From<Page> for storage::Page {
    fn from(page: Page) -> Self {
        Self { keys: page.keys, more: page.more }
    }
}

impl TryFrom<storage::Check> for Check {
    type Error = Error;

    fn try_from(check: storage::Check) -> Result<Self> {
        match check {
            storage::Check::Absent(key) => Ok(Self::Absent(key)),
            storage::Check::VersionIs((key, version)) => {
                let too_long = || {
                    let message = format!("a version has more than {} bytes", Version::BYTES_MAX);
                    Error::new(ErrorKind::InvalidArgument, message)
                };
                Ok(Self::VersionIs(key, Version::new(&version).ok_or_else(too_long)?))
            }
        }
    }
}

impl From<storage::Write> for Write {
    fn from(write: storage::Write) -> Self {
        match write {
            storage::Write::Put((key, value)) => Self::Put(key, Bytes::from(value)),
            storage::Write::Delete(key) => Self::Delete(key),
        }
    }
}

impl From<SealStatus> for seal::SealStatus {
    fn from(status: SealStatus) -> Self {
        Self { healthy: status.healthy, key_id: status.key_id, detail: status.detail }
    }
}

impl From<Blob> for seal::Blob {
    fn from(blob: Blob) -> Self {
        Self {
            ciphertext: blob.ciphertext,
            iv: blob.iv,
            key_id: blob.key_id,
            mechanism: blob.mechanism,
        }
    }
}

impl From<seal::Blob> for Blob {
    fn from(blob: seal::Blob) -> Self {
        Self {
            ciphertext: blob.ciphertext,
            iv: blob.iv,
            key_id: blob.key_id,
            mechanism: blob.mechanism,
        }
    }
}
