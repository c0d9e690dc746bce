//! Conversion between the Rust and WIT types of the plugin interfaces. Values from a WASM guest are
//! checked.
//!
//! The guest is the running code of a component. The functions in the first part convert arguments
//! for the guest, and those in the second part convert its results.

use std::time::Duration;

use bytes::Bytes;
use plugin_api::{
    Account, Blob, Capabilities, Check, Entry, Error, ErrorKind, Page, Result, SealStatus,
    Settings, Version, Write, key,
};

use crate::{
    check::{self, ensure, violation},
    wasm::bindings::{
        provider_extras::{DatabaseUser, ServiceAccount},
        seal, storage, types,
    },
};

/// Returns a duration in milliseconds, rounded up.
pub(crate) fn milliseconds(time: Duration) -> u32 {
    u32::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX)
}

/// Returns the context of a call. Rounds down, because a guest must send nothing after the deadline.
pub(crate) fn op(remaining: Duration) -> types::Op {
    types::Op { remaining_ms: u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX) }
}

pub(crate) fn settings(settings: Settings) -> Vec<(String, String)> {
    settings.into_values().into_iter().collect()
}

pub(crate) fn number(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

pub(crate) fn check(check: &Check) -> storage::Check {
    match check {
        Check::Absent(key) => storage::Check::Absent(key.clone()),
        Check::VersionIs(key, version) => {
            storage::Check::VersionIs((key.clone(), version.as_bytes().to_vec()))
        }
    }
}

pub(crate) fn write(write: &Write) -> storage::Write {
    match write {
        Write::Put(key, value) => storage::Write::Put((key.clone(), value.to_vec())),
        Write::Delete(key) => storage::Write::Delete(key.clone()),
    }
}

pub(crate) fn blob(blob: &Blob) -> seal::Blob {
    let Blob { ciphertext, iv, key_id, mechanism } = blob.clone();
    seal::Blob { ciphertext, iv, key_id, mechanism }
}

// === from the guest ===

pub(crate) fn error(error: types::Error) -> Error {
    let mut answer = Error::new(kind(error.kind), check::message(error.message.as_bytes()));
    answer.retryable = error.retryable;
    answer.maybe_applied = error.maybe_applied;
    answer.failed_check = error.failed_check;
    answer
}

fn kind(kind: types::ErrorKind) -> ErrorKind {
    match kind {
        types::ErrorKind::InvalidArgument => ErrorKind::InvalidArgument,
        types::ErrorKind::ConfigInvalid => ErrorKind::ConfigInvalid,
        types::ErrorKind::Unavailable => ErrorKind::Unavailable,
        types::ErrorKind::Timeout => ErrorKind::Timeout,
        types::ErrorKind::Cancelled => ErrorKind::Cancelled,
        types::ErrorKind::Conflict => ErrorKind::Conflict,
        types::ErrorKind::Full => ErrorKind::Full,
        types::ErrorKind::TooLarge => ErrorKind::TooLarge,
        types::ErrorKind::Unauthenticated => ErrorKind::Unauthenticated,
        types::ErrorKind::PermissionDenied => ErrorKind::PermissionDenied,
        types::ErrorKind::RateLimited => ErrorKind::RateLimited,
        types::ErrorKind::Unsupported => ErrorKind::Unsupported,
        types::ErrorKind::Corrupt => ErrorKind::Corrupt,
        types::ErrorKind::Internal => ErrorKind::Internal,
        types::ErrorKind::Panicked => ErrorKind::Panicked,
    }
}

pub(crate) fn account(account: ServiceAccount) -> Account {
    match account {
        ServiceAccount::Database(DatabaseUser { user, hosts }) => Account::Database { user, hosts },
        ServiceAccount::AwsAccessKey(id) => Account::AwsAccessKey(id),
    }
}

/// Checks the capabilities that a storage claims, and limits them to what the host supports.
pub(crate) fn capabilities(caps: types::Capabilities) -> Result<Capabilities> {
    ensure(!caps.clustered, "a storage in a sandbox cannot be clustered")?;
    ensure(caps.max_batch_ops > 0, "the storage declares a limit of 0 writes per batch")?;

    let max_key_bytes = (caps.max_key_bytes as usize).min(key::KEY_BYTES_MAX);
    let mut answer = Capabilities::basic()
        .with_batches(caps.max_batch_ops as usize, caps.max_batch_bytes as usize)
        .with_entry_limits(max_key_bytes, caps.max_value_bytes as usize);
    answer.checks = caps.checks;
    Ok(answer)
}

pub(crate) fn entry(entry: Option<storage::Entry>, bytes_max: usize) -> Result<Option<Entry>> {
    let Some(storage::Entry { value, version }) = entry else { return Ok(None) };

    let length = value.len();
    if length > bytes_max {
        let why = format!("a value has {length} bytes, more than the {bytes_max} that it claims");
        return Err(violation(&why));
    }
    Ok(Some(Entry { value: Bytes::from(value), version: check::version(&version)? }))
}

/// Checks the versions that a batch returned: one for each write, and an empty one for a deletion.
/// The writes have taken effect, so an error has `maybe_applied` set.
pub(crate) fn versions(versions: &[Vec<u8>], writes: &[Write]) -> Result<Vec<Version>> {
    check::versions(versions, writes).map_err(Error::maybe_applied)
}

/// Checks a page of storage keys that a WASM plugin returned. Its names must be sorted, follow
/// `after`, be at most `limit`, and form valid keys together with the prefix.
pub(crate) fn page(page: storage::Page, prefix: &str, after: &str, limit: usize) -> Result<Page> {
    let page = Page { keys: page.keys, more: page.more };
    check::page(&page, prefix, after, limit)?;
    Ok(page)
}

/// Converts the time for which a WASM plugin has granted an HA lock from milliseconds to a
/// duration. Fails if it exceeds the time to live.
pub(crate) fn granted(granted: Option<u32>, ttl: Duration) -> Result<Option<Duration>> {
    // The guest got a time to live that was rounded up, so it may grant that much.
    let rounded_ttl = milliseconds(ttl);
    ensure(
        granted.is_none_or(|granted| granted <= rounded_ttl),
        "a lock is granted for longer than its time to live",
    )?;

    Ok(granted.map(|granted| Duration::from_millis(granted.into()).min(ttl)))
}

pub(crate) fn seal_status(status: seal::SealStatus) -> Result<SealStatus> {
    let key_id = check::text("key id", status.key_id.as_bytes())?;
    let detail = check::message(status.detail.as_bytes());
    Ok(SealStatus { healthy: status.healthy, key_id, detail })
}

pub(crate) fn wrapped(blob: seal::Blob) -> Result<Blob> {
    let seal::Blob { ciphertext, iv, key_id, mechanism } = blob;
    let key_id = check::text("key id", key_id.as_bytes())?;
    let blob = Blob { ciphertext, iv, key_id, mechanism };
    check::wrapped(&blob)?;
    Ok(blob)
}

#[cfg(test)]
mod tests;
