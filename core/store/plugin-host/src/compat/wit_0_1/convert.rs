//! Conversion between the types of WIT 0.1 and those of the current version.

use plugin_api::digest::sha256;

use super::bindings as earlier;
use crate::wasm::{
    bindings::{provider, seal, storage, types},
    instance::GuestResult,
};

impl From<types::Op> for earlier::types::Op {
    fn from(op: types::Op) -> Self {
        Self { remaining_ms: op.remaining_ms }
    }
}

/// Converts a check. The version of a value is its digest.
pub(crate) fn check(check: storage::Check) -> earlier::storage::Check {
    match check {
        storage::Check::Absent(key) => earlier::storage::Check::Absent(key),
        storage::Check::VersionIs(pair) => earlier::storage::Check::ValueIs(pair),
    }
}

pub(crate) fn write(write: storage::Write) -> earlier::storage::Write {
    match write {
        storage::Write::Put(pair) => earlier::storage::Write::Put(pair),
        storage::Write::Delete(key) => earlier::storage::Write::Delete(key),
    }
}

/// Returns the version that a key has after a write.
pub(crate) fn version(write: &storage::Write) -> Vec<u8> {
    match write {
        storage::Write::Put((_, value)) => sha256(value).to_vec(),
        storage::Write::Delete(_) => Vec::new(),
    }
}

pub(crate) fn blob(blob: seal::Blob) -> earlier::seal::Blob {
    let seal::Blob { ciphertext, iv, key_id, mechanism } = blob;
    earlier::seal::Blob { ciphertext, iv, key_id, mechanism }
}

// === from the guest ===

/// Converts the answer of a guest: its result with `convert`, or its error.
pub(crate) fn answer<T, U>(
    answer: Result<T, earlier::types::Error>,
    convert: impl FnOnce(T) -> U,
) -> GuestResult<U> {
    Ok(answer.map(convert).map_err(|error| types::Error {
        kind: kind(error.kind),
        message: error.message,
        retryable: error.retryable,
        maybe_applied: error.maybe_applied,
        failed_check: None,
    }))
}

fn kind(kind: earlier::types::ErrorKind) -> types::ErrorKind {
    use {earlier::types::ErrorKind as Earlier, types::ErrorKind as Current};
    match kind {
        Earlier::InvalidArgument => Current::InvalidArgument,
        Earlier::ConfigInvalid => Current::ConfigInvalid,
        Earlier::Unavailable => Current::Unavailable,
        Earlier::Timeout => Current::Timeout,
        Earlier::Cancelled => Current::Cancelled,
        Earlier::Conflict => Current::Conflict,
        Earlier::TooLarge => Current::TooLarge,
        Earlier::Unauthenticated => Current::Unauthenticated,
        Earlier::PermissionDenied => Current::PermissionDenied,
        Earlier::RateLimited => Current::RateLimited,
        Earlier::Unsupported => Current::Unsupported,
        Earlier::Corrupt => Current::Corrupt,
        // `Fenced` rejects an outdated fencing token. The adapter sends no such token, so only a
        // faulty plugin returns this kind.
        Earlier::Internal | Earlier::Fenced => Current::Internal,
        Earlier::Panicked => Current::Panicked,
    }
}

/// Converts the result of `open`. Leaves out the HA lock and the changes, because a storage of WIT
/// 0.1 serves only a single node.
pub(crate) fn opened(opened: earlier::provider::Opened) -> provider::Opened {
    let storage = opened.storage.map(|caps| types::Capabilities {
        max_batch_ops: if caps.atomic_batch { caps.max_batch_ops.max(1) } else { 1 },
        max_batch_bytes: if caps.atomic_batch { caps.max_batch_bytes } else { u32::MAX },
        checks: caps.atomic_batch && caps.checks,
        changes: false,
        max_key_bytes: caps.max_key_bytes,
        max_value_bytes: caps.max_value_bytes,
        clustered: caps.clustered,
    });
    provider::Opened { storage, ha_lock: false, seal: opened.seal, shareable: opened.shareable }
}

/// Converts the result of `get`. WIT 0.1 has no versions, so the digest of the value serves as one.
pub(crate) fn entry(value: Option<Vec<u8>>) -> Option<storage::Entry> {
    value.map(|value| storage::Entry { version: sha256(&value).to_vec(), value })
}

pub(crate) fn page(page: earlier::storage::Page) -> storage::Page {
    storage::Page { keys: page.keys, more: page.more }
}

pub(crate) fn seal_status(status: earlier::seal::SealStatus) -> seal::SealStatus {
    let earlier::seal::SealStatus { healthy, key_id, detail } = status;
    seal::SealStatus { healthy, key_id, detail }
}

pub(crate) fn wrapped(blob: earlier::seal::Blob) -> seal::Blob {
    let earlier::seal::Blob { ciphertext, iv, key_id, mechanism } = blob;
    seal::Blob { ciphertext, iv, key_id, mechanism }
}
