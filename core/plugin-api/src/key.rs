//! Validation of storage keys. The server validates each key before it calls a storage.

use crate::{Error, ErrorKind, Result};

/// Prefix of the keys with a random name that the server writes for its rollback detection. Two
/// stores with such a key in common have data of the same cluster.
pub const SERIES_PREFIX: &str = "core/check-series-";

/// A batch that deletes this key may use the space that a full storage keeps in reserve. The key
/// never exists, so a storage without a reserve needs no code for it.
pub const RESERVE_KEY: &str = "core/reserve";

/// Key of the HA lock.
pub const LOCK_KEY: &str = "core/lock";

/// Key that names the only node that may write to a storage without batches or checks. After a
/// successful write of this key, another node may write at once. So a storage that has repeated a
/// write without an answer delays this one until the first attempt can no longer arrive.
pub const WRITER_KEY: &str = "core/writer";

/// Maximum length of a storage key, in bytes.
pub const KEY_BYTES_MAX: usize = 32_768;

/// Checks that a storage key is valid.
///
/// A key consists of segments that are separated by `/`. No segment is empty, `.` or `..`. A key
/// contains no NUL and has at most [`KEY_BYTES_MAX`] bytes.
pub fn check_key(key: &str) -> Result<()> {
    if key.len() > KEY_BYTES_MAX {
        let message = format!("the key has {} bytes, the limit is {KEY_BYTES_MAX}", key.len());
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    if let Some(violation) = violation(key) {
        return Err(Error::new(ErrorKind::InvalidArgument, format!("the key {key:?} {violation}")));
    }
    Ok(())
}

/// Checks that the prefix of a listing is empty or a valid key followed by `/`.
pub fn check_prefix(prefix: &str) -> Result<()> {
    match prefix.strip_suffix('/') {
        _ if prefix.is_empty() => Ok(()),
        Some(folder) => check_key(folder),
        None => {
            let message = format!("the prefix {prefix:?} must be empty or end in '/'");
            Err(Error::new(ErrorKind::InvalidArgument, message))
        }
    }
}

fn violation(key: &str) -> Option<&'static str> {
    if key.is_empty() {
        return Some("is empty");
    }
    if is_plain(key.as_bytes()) {
        return None;
    }
    if key.contains('\0') {
        return Some("contains a NUL byte");
    }
    key.split('/').find_map(|segment| match segment {
        "" => Some("has an empty segment"),
        "." | ".." => Some("has a relative segment"),
        _ => None,
    })
}

/// Reports whether a storage key has no NUL, no empty segment, and no segment that starts with a
/// dot.
///
/// Several layers check each key, and nearly all keys are plain. The loop has no early exit, so
/// that the compiler can vectorize it.
fn is_plain(key: &[u8]) -> bool {
    let is_unusual =
        |before: u8, byte: u8| (byte == 0) | ((before == b'/') & ((byte == b'/') | (byte == b'.')));
    let Some((&first, rest)) = key.split_first() else { return false };
    let at_ends = is_unusual(b'/', first) || key.ends_with(b"/");
    !key.iter().zip(rest).fold(at_ends, |found, (&before, &byte)| found | is_unusual(before, byte))
}

#[cfg(test)]
mod tests {
    use super::check_key;

    #[test]
    fn all_short_keys_are_judged_by_their_segments() {
        let mut keys = vec![String::new()];
        for _ in 0..7 {
            for key in &keys {
                let is_valid =
                    |part: &str| !matches!(part, "" | "." | "..") && !part.contains('\0');
                assert_eq!(check_key(key).is_ok(), key.split('/').all(is_valid), "{key:?}");
            }
            keys = keys
                .iter()
                .flat_map(|key| ['a', '.', '/', '\0'].map(|c| format!("{key}{c}")))
                .collect();
        }
    }
}
