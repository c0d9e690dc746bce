//! Binary format of a journal record.
//!
//! The *head* is the value at the record's own key. It begins with the number of parts (4 bytes,
//! big-endian). If that number is 0, the payload follows. Otherwise the parts contain the payload.
//!
//! For each write, the payload has a kind byte, the key and, for a put, the value. Keys and values
//! are preceded by their length (4 bytes, big-endian).

use bytes::Bytes;
use plugin_api::Write;

use crate::Corruption;

/// Length of the number of parts at the start of a head, in bytes.
pub(super) const HEAD_BYTES: usize = 4;

/// Size of the kind byte and the two lengths of a put, in bytes.
const WRITE_OVERHEAD: usize = 1 + 4 + 4;
const DELETE: u8 = 0;
const PUT: u8 = 1;
const MALFORMED: Corruption = Corruption::Content("not a journal record");

/// The decrypted head of a journal record.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct Head<'a> {
    pub(crate) parts: usize,
    /// The encoded writes. Empty if the record has parts.
    pub(crate) payload: &'a [u8],
}

pub(crate) fn head(parts: usize, payload: &[u8]) -> Vec<u8> {
    // The number of parts is far smaller, because the size of a record is limited.
    let parts = u32::try_from(parts).unwrap_or(u32::MAX);
    [&parts.to_be_bytes(), payload].concat()
}

pub(crate) fn parse_head(head: &[u8]) -> Result<Head<'_>, Corruption> {
    let (parts, payload) = head.split_first_chunk::<HEAD_BYTES>().ok_or(MALFORMED)?;
    let parts = usize::try_from(u32::from_be_bytes(*parts)).map_err(|_| MALFORMED)?;
    Ok(Head { parts, payload })
}

pub(crate) fn encode(writes: &[Write]) -> Vec<u8> {
    let size = writes.iter().map(|write| write.bytes() + WRITE_OVERHEAD).sum();
    let mut out = Vec::with_capacity(size);

    for write in writes {
        match write {
            Write::Delete(key) => {
                out.push(DELETE);
                push(&mut out, key.as_bytes());
            }
            Write::Put(key, value) => {
                out.push(PUT);
                push(&mut out, key.as_bytes());
                push(&mut out, value);
            }
        }
    }
    out
}

pub(crate) fn decode(mut payload: &[u8]) -> Result<Vec<Write>, Corruption> {
    let mut writes = Vec::new();
    while let Some((&kind, rest)) = payload.split_first() {
        payload = rest;
        let key = take(&mut payload)?;
        let key = std::str::from_utf8(key).map_err(|_| MALFORMED)?.to_owned();

        writes.push(match kind {
            DELETE => Write::Delete(key),
            PUT => Write::Put(key, Bytes::copy_from_slice(take(&mut payload)?)),
            _ => return Err(MALFORMED),
        });
    }
    Ok(writes)
}

/// Appends bytes after their length.
fn push(out: &mut Vec<u8>, bytes: &[u8]) {
    // The maximum size of a record fits into four bytes.
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Removes a length and that many bytes from the start of the payload. Returns these bytes.
fn take<'a>(payload: &mut &'a [u8]) -> Result<&'a [u8], Corruption> {
    let (length, rest) = payload.split_first_chunk::<4>().ok_or(MALFORMED)?;
    let length = usize::try_from(u32::from_be_bytes(*length)).map_err(|_| MALFORMED)?;
    let (taken, rest) = rest.split_at_checked(length).ok_or(MALFORMED)?;
    *payload = rest;
    Ok(taken)
}
