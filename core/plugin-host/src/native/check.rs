//! Validation of a plugin's answers.

use plugin_api::{
    Blob, Bytes, Changes, Entry, Error, ErrorKind, Page, Result, Secret, Version, Write, key,
};

use crate::telemetry::{truncated, without_control_characters};

/// The most names in one page of a listing, and the most keys in one answer of `changes`.
pub(crate) const LIST_MAX: usize = 100_000;
/// The longest text in an answer that is not a key, such as a cursor or a key ID.
const TEXT_BYTES_MAX: usize = 32 << 10;
/// The longest error message; longer ones are truncated.
const MESSAGE_BYTES_MAX: usize = 1 << 10;
/// The largest wrapped or unwrapped secret, in bytes.
const SECRET_BYTES_MAX: usize = 1 << 20;

/// Returns the error for an answer that violates the contract.
pub(super) fn violation(reason: &str) -> Error {
    Error::new(ErrorKind::Internal, format!("the plugin violated the contract: {reason}"))
}

pub(super) fn ensure(holds: bool, reason: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(violation(reason)) }
}

/// Returns an error message as one line of limited length.
pub(super) fn message(bytes: &[u8]) -> String {
    let start = bytes.get(..MESSAGE_BYTES_MAX).unwrap_or(bytes);
    truncated(&without_control_characters(&String::from_utf8_lossy(start)), MESSAGE_BYTES_MAX)
        .to_owned()
}

/// Validates a text in a plugin's answer, such as a cursor or a key ID.
pub(super) fn text(what: &str, bytes: &[u8]) -> Result<String> {
    ensure(bytes.len() <= TEXT_BYTES_MAX, &format!("a {what} is too long"))?;
    let text = String::from_utf8(bytes.to_vec());
    text.map_err(|_| violation(&format!("a {what} is not UTF-8")))
}

/// Returns a stored value with its version.
pub(super) fn entry(value: &[u8], version_bytes: &[u8]) -> Result<Entry> {
    Ok(Entry { value: Bytes::copy_from_slice(value), version: version(version_bytes)? })
}

fn version(bytes: &[u8]) -> Result<Version> {
    ensure(!bytes.is_empty(), "a value has no version")?;
    let (length, limit) = (bytes.len(), Version::BYTES_MAX);
    let too_long = || violation(&format!("a version has {length} bytes, the limit is {limit}"));
    Version::new(bytes).ok_or_else(too_long)
}

/// Decodes the new versions of the written keys. A deletion has an empty one.
pub(super) fn versions(packed: &[u8], count: u32, writes: &[Write]) -> Result<Vec<Version>> {
    let wanted = writes.len();
    ensure(count as usize == wanted, &format!("{wanted} writes have {count} versions"))?;
    let decode = |(bytes, write): (&[u8], &Write)| match write {
        Write::Put(..) => version(bytes),
        Write::Delete(_) => {
            ensure(bytes.is_empty(), "a deleted key has a version").map(|()| Version::NONE)
        }
    };
    split(packed, count)?.into_iter().zip(writes).map(decode).collect()
}

/// Decodes a list of `count` names.
pub(super) fn unpack(packed: &[u8], count: u32) -> Result<Vec<String>> {
    let is_short = count as usize <= LIST_MAX;
    ensure(is_short, &format!("a list has {count} names, the limit is {LIST_MAX}"))?;
    let decode = |name: &[u8]| {
        let name = String::from_utf8(name.to_vec());
        name.map_err(|_| violation("a list has a name that is not UTF-8"))
    };
    split(packed, count)?.into_iter().map(decode).collect()
}

/// Splits a list into `count` items, each a little-endian 32-bit length and its bytes.
fn split(packed: &[u8], count: u32) -> Result<Vec<&[u8]>> {
    let cut_off = || violation("a list is cut off");
    let mut items = Vec::with_capacity(count as usize);
    let mut rest = packed;
    for _ in 0..count {
        let (length, after) = rest.split_first_chunk::<4>().ok_or_else(cut_off)?;
        let length = u32::from_le_bytes(*length) as usize;
        let (item, after) = after.split_at_checked(length).ok_or_else(cut_off)?;
        items.push(item);
        rest = after;
    }
    ensure(rest.is_empty(), "a list has more bytes than items")?;
    Ok(items)
}

/// Checks a listing: names in byte order after `after`, at most `limit` of them, and each a valid
/// key together with the prefix.
pub(super) fn page(page: &Page, prefix: &str, after: &str, limit: usize) -> Result<()> {
    let found = page.keys.len();
    ensure(
        limit == 0 || found <= limit,
        &format!("a listing has {found} names, and {limit} were asked for"),
    )?;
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

pub(super) fn changes(changes: &Changes) -> Result<()> {
    let mut keys = changes.keys.iter();
    ensure(keys.all(|it| key::check_key(it).is_ok()), "a list of changes has an invalid key")
}

pub(super) fn wrapped(blob: &Blob) -> Result<()> {
    let bytes = blob.ciphertext.len().max(blob.iv.len());
    ensure(bytes <= SECRET_BYTES_MAX, "a wrapped secret is too long")?;
    ensure(!blob.ciphertext.is_empty(), "a wrapped secret is empty")
}

pub(super) fn secret(bytes: &[u8]) -> Result<Secret<Vec<u8>>> {
    ensure(bytes.len() <= SECRET_BYTES_MAX, "a secret is too long")?;
    Ok(Secret::new(bytes.to_vec()))
}

#[cfg(test)]
mod tests;
