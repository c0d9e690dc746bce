//! Decoding of the packed lists in the answers of a native plugin.

use plugin_api::{Result, Version, Write};

use crate::check::{self, LIST_MAX, ensure, violation};

/// Decodes the new versions of the written storage keys from a native plugin's answer.
pub(super) fn versions(packed: &[u8], count: u32, writes: &[Write]) -> Result<Vec<Version>> {
    // The count comes from the plugin, so it is checked before memory is allocated for it.
    check::version_count(count as usize, writes)?;
    check::versions(&split(packed, count)?, writes)
}

/// Decodes a packed list of `count` names from a native plugin's answer.
pub(super) fn unpack(packed: &[u8], count: u32) -> Result<Vec<String>> {
    let is_short = count as usize <= LIST_MAX;
    ensure(is_short, &format!("a list has {count} names, the limit is {LIST_MAX}"))?;
    split(packed, count)?.into_iter().map(decode_name).collect()
}

fn decode_name(name: &[u8]) -> Result<String> {
    String::from_utf8(name.to_vec()).map_err(|_| violation("a list has a name that is not UTF-8"))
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

#[cfg(test)]
mod tests;
