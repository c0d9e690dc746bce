//! Validation of a plugin's answers. Native plugins and WASM components follow the same rules.

use plugin_api::{Blob, Error, ErrorKind, Page, Result, Secret, Version, Write, key};

use crate::telemetry::{SEARCHED_BYTES_MAX, printable};

/// Maximum number of names in one page of a listing.
pub(crate) const LIST_MAX: usize = 100_000;
/// Maximum length in bytes of a text in a plugin's answer, such as a key ID. Does not
/// apply to storage keys.
const TEXT_BYTES_MAX: usize = 32 << 10;
/// Maximum length of a plugin's error message, in bytes. Longer ones are truncated.
const MESSAGE_BYTES_MAX: usize = 1 << 10;
/// The largest wrapped or unwrapped secret, in bytes.
const SECRET_BYTES_MAX: usize = 1 << 20;

/// Returns the error for a plugin response that violates the plugin contract.
pub(crate) fn violation(reason: &str) -> Error {
    Error::new(ErrorKind::Internal, format!("the plugin violated the contract: {reason}"))
}

/// Returns a contract violation with this reason unless `holds` is true.
pub(crate) fn ensure(holds: bool, reason: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(violation(reason)) }
}

/// Returns a plugin's error message as one line of limited length.
pub(crate) fn message(bytes: &[u8]) -> String {
    // `printable` searches only this part for secrets, so the rest is not even decoded.
    let start = bytes.get(..SEARCHED_BYTES_MAX).unwrap_or(bytes);
    printable(&String::from_utf8_lossy(start), MESSAGE_BYTES_MAX)
}

/// Validates a text in a plugin's answer, such as a cursor or a key ID.
pub(crate) fn text(what: &str, bytes: &[u8]) -> Result<String> {
    ensure(bytes.len() <= TEXT_BYTES_MAX, &format!("a {what} is too long"))?;
    let text = String::from_utf8(bytes.to_vec());
    text.map_err(|_| violation(&format!("a {what} is not UTF-8")))
}

/// Converts the version of a storage entry that a plugin returned. Only a missing key has an empty
/// version.
pub(crate) fn version(bytes: &[u8]) -> Result<Version> {
    ensure(!bytes.is_empty(), "a value has no version")?;

    let length = bytes.len();
    let limit = Version::BYTES_MAX;
    let too_long = || violation(&format!("a version has {length} bytes, the limit is {limit}"));
    Version::new(bytes).ok_or_else(too_long)
}

/// Decodes and checks the versions that a storage plugin returns for written keys. A deleted key
/// has an empty version.
pub(crate) fn versions(versions: &[impl AsRef<[u8]>], writes: &[Write]) -> Result<Vec<Version>> {
    version_count(versions.len(), writes)?;
    let pairs = versions.iter().zip(writes);
    pairs.map(|(bytes, write)| version_of_write(bytes.as_ref(), write)).collect()
}

fn version_of_write(bytes: &[u8], write: &Write) -> Result<Version> {
    match write {
        Write::Put(..) => version(bytes),
        Write::Delete(_) => {
            ensure(bytes.is_empty(), "a deleted key has a version")?;
            Ok(Version::NONE)
        }
    }
}

/// Checks that a batch has returned one version for each write.
pub(crate) fn version_count(count: usize, writes: &[Write]) -> Result<()> {
    let wanted = writes.len();
    ensure(count == wanted, &format!("{wanted} writes have {count} versions"))
}

/// Checks a listing: names in byte order after `after`, at most `limit` of them, and each a valid
/// key together with the prefix.
pub(crate) fn page(page: &Page, prefix: &str, after: &str, limit: usize) -> Result<()> {
    let found = page.keys.len();
    let most = if limit == 0 { LIST_MAX } else { limit.min(LIST_MAX) };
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
    Ok(())
}

/// Checks the length of a secret that a seal plugin has wrapped.
pub(crate) fn wrapped(blob: &Blob) -> Result<()> {
    let bytes = blob.ciphertext.len().max(blob.iv.len());
    ensure(bytes <= SECRET_BYTES_MAX, "a wrapped secret is too long")?;
    ensure(!blob.ciphertext.is_empty(), "a wrapped secret is empty")
}

/// Checks the length of an unwrapped secret from a seal plugin.
pub(crate) fn secret(bytes: Vec<u8>) -> Result<Secret<Vec<u8>>> {
    let secret = Secret::new(bytes);
    ensure(secret.expose().len() <= SECRET_BYTES_MAX, "a secret is too long")?;
    Ok(secret)
}

/// Corrects the error that a plugin has returned for a batch. `checks` is the number of checks.
///
/// A conflict promises that nothing was written. But a plugin that retries a batch may conflict
/// with its own first attempt, and then sets `maybe_applied`. That error becomes `Unavailable`.
pub(crate) fn batch_error(mut error: Error, checks: usize) -> Error {
    if error.kind == ErrorKind::Conflict && error.maybe_applied {
        error.kind = ErrorKind::Unavailable;
    }

    // Only a conflict names a failed check, and the index must be one of this batch.
    let is_conflict = error.kind == ErrorKind::Conflict;
    error.failed_check =
        error.failed_check.filter(|index| is_conflict && (*index as usize) < checks);
    error
}

#[cfg(test)]
mod tests;
