//! Conversion between the contracts' types in Rust and in WIT. Values from a guest are checked.

use std::time::Duration;

use bytes::Bytes;
use plugin_api::{
    Blob, Capabilities, Changes, Check, Entry, Error, ErrorKind, Page, Result, SealStatus, Secret,
    Version, Write, key,
};

use crate::{
    telemetry::{truncated, without_control_characters},
    wasm::{
        bindings::{seal, storage, storage_changes, types},
        limits::{CHANGES_MAX, LIST_MAX, MESSAGE_BYTES_MAX, SECRET_BYTES_MAX, TEXT_BYTES_MAX},
    },
};

/// Returns a duration in milliseconds, rounded up.
pub(crate) fn milliseconds(time: Duration) -> u32 {
    u32::try_from(time.as_micros().div_ceil(1_000)).unwrap_or(u32::MAX)
}

pub(crate) fn op(remaining: Duration) -> types::Op {
    types::Op { remaining_ms: milliseconds(remaining) }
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

/// Returns a text of the guest as one line of limited length.
pub(crate) fn message(text: &str) -> String {
    without_control_characters(truncated(text, MESSAGE_BYTES_MAX))
}

pub(crate) fn error(error: types::Error) -> Error {
    let mut answer = Error::new(kind(error.kind), message(&error.message));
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

/// Returns the error of a guest that breaks the contract.
pub(crate) fn contract_violation(why: &str) -> Error {
    Error::new(ErrorKind::Internal, format!("the plugin broke the contract: {why}"))
}

fn ensure(holds: bool, why: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(contract_violation(why)) }
}

fn text(what: &str, text: &str) -> Result<()> {
    ensure(text.len() <= TEXT_BYTES_MAX, &format!("its {what} is too long"))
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
    answer.changes = caps.changes;
    Ok(answer)
}

pub(crate) fn entry(entry: Option<storage::Entry>, bytes_max: usize) -> Result<Option<Entry>> {
    let Some(storage::Entry { value, version }) = entry else { return Ok(None) };
    let length = value.len();
    if length > bytes_max {
        let why = format!("a value has {length} bytes, more than the {bytes_max} that it claims");
        return Err(contract_violation(&why));
    }
    Ok(Some(Entry { value: Bytes::from(value), version: value_version(&version)? }))
}

/// Converts the version of a value. Only a missing key has an empty version.
fn value_version(bytes: &[u8]) -> Result<Version> {
    let (length, most) = (bytes.len(), Version::BYTES_MAX);
    let version = Version::new(bytes).filter(|version| *version != Version::NONE);
    version.ok_or_else(|| {
        let why = format!("the version of a value has {length} bytes; it must have 1 to {most}");
        contract_violation(&why)
    })
}

/// Checks the versions that a batch returned: one for each write, and an empty one for a deletion.
/// The writes have taken effect, so an error has `maybe_applied` set.
pub(crate) fn versions(versions: &[Vec<u8>], writes: &[Write]) -> Result<Vec<Version>> {
    let convert = |(bytes, write): (&Vec<u8>, &Write)| match write {
        Write::Put(..) => value_version(bytes),
        Write::Delete(_) if bytes.is_empty() => Ok(Version::NONE),
        Write::Delete(_) => Err(contract_violation("a deleted key has a version")),
    };
    let converted = if versions.len() == writes.len() {
        versions.iter().zip(writes).map(convert).collect::<Result<Vec<_>>>()
    } else {
        Err(contract_violation("a batch does not have one version for each write"))
    };
    converted.map_err(Error::maybe_applied)
}

/// Checks the error of a batch: a failed check must be one of the batch.
pub(crate) fn batch_error(mut error: Error, checks: usize) -> Error {
    error.failed_check = error.failed_check.filter(|index| (*index as usize) < checks);
    error
}

/// Checks a page of a listing. Its names must be sorted, follow `after`, be at most `limit`, and
/// form valid keys together with the prefix.
pub(crate) fn page(page: storage::Page, prefix: &str, after: &str, limit: usize) -> Result<Page> {
    let most = if limit == 0 { LIST_MAX } else { limit.min(LIST_MAX) };
    let found = page.keys.len();
    ensure(found <= most, &format!("a listing has {found} names, the limit is {most}"))?;
    ensure(!page.more || found > 0, "a listing has no names, but reports that more follow")?;
    let mut last = after;
    for name in &page.keys {
        ensure(name.as_str() > last, "a listing is not in byte order")?;
        let child = name.strip_suffix('/').unwrap_or(name);
        ensure(!child.contains('/'), "a listing has a name that is not an immediate child")?;
        let whole = format!("{prefix}{child}");
        ensure(key::check_key(&whole).is_ok(), "a listing has an invalid name")?;
        last = name;
    }
    Ok(Page { keys: page.keys, more: page.more })
}

pub(crate) fn changes(changes: storage_changes::Changes) -> Result<Changes> {
    text("cursor", &changes.cursor)?;
    ensure(changes.keys.len() <= CHANGES_MAX, "a list of changes has too many keys")?;
    let keys = changes.keys.iter();
    ensure(
        keys.clone().all(|it| key::check_key(it).is_ok()),
        "a list of changes has an invalid key",
    )?;
    Ok(Changes { cursor: changes.cursor, keys: changes.keys, overflow: changes.overflow })
}

/// Checks the time that a lock grants, in milliseconds. It is at most the time to live.
pub(crate) fn granted(granted: Option<u32>, ttl: Duration) -> Result<Option<Duration>> {
    // The time to live that the guest got, which is rounded up.
    let most = milliseconds(ttl);
    ensure(
        granted.is_none_or(|granted| granted <= most),
        "a lock is granted for longer than its time to live",
    )?;
    Ok(granted.map(|granted| Duration::from_millis(granted.into()).min(ttl)))
}

pub(crate) fn seal_status(status: seal::SealStatus) -> Result<SealStatus> {
    text("key id", &status.key_id)?;
    let detail = message(&status.detail);
    Ok(SealStatus { healthy: status.healthy, key_id: status.key_id, detail })
}

pub(crate) fn wrapped(blob: seal::Blob) -> Result<Blob> {
    text("key id", &blob.key_id)?;
    let bytes = blob.ciphertext.len().max(blob.iv.len());
    ensure(bytes <= SECRET_BYTES_MAX, "a wrapped secret is too long")?;
    ensure(!blob.ciphertext.is_empty(), "a wrapped secret is empty")?;
    let seal::Blob { ciphertext, iv, key_id, mechanism } = blob;
    Ok(Blob { ciphertext, iv, key_id, mechanism })
}

pub(crate) fn secret(bytes: Vec<u8>) -> Result<Secret<Vec<u8>>> {
    let secret = Secret::new(bytes);
    ensure(secret.expose().len() <= SECRET_BYTES_MAX, "a secret is too long")?;
    Ok(secret)
}

#[cfg(test)]
mod tests;
