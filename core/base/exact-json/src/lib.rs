//! Rejects the JSON that `serde_json` would parse as another value.
//!
//! `serde_json` marks numbers and raw values with two reserved object keys, and also honors these
//! keys in its input: `{"$serde_json::private::Number":"7"}` becomes `7`. Only the first key of an
//! object has that effect. But each position is rejected, because a `Value` sorts its keys.
//!
//! Use [`parse`] or [`check`] wherever JSON from outside becomes a `Value`. [`parse_stored`] is for
//! data that a server has accepted already. [`Object`] also notices a repeated key.

use serde::{Deserialize, de::Error as _};

pub use crate::{
    migration::{parse_stored, to_raw_value, with_reserved_keys_last},
    object::Object,
};

mod migration;
mod object;
#[cfg(test)]
mod tests;

/// The key with which `serde_json` marks a raw value.
const RAW_VALUE_KEY: &str = "$serde_json::private::RawValue";
/// The key with which `serde_json` marks a number of any precision.
const NUMBER_KEY: &str = "$serde_json::private::Number";

/// Maximum length of a reserved key in JSON text, with quotes and with each letter escaped.
const SPELLING_BYTES_MAX: usize = 6 * RAW_VALUE_KEY.len() + 2;

/// The error for an object key that `serde_json` reserves.
#[derive(Debug, Eq, PartialEq, thiserror::Error)]
#[error("the key \"{0}\" is reserved by the JSON parser; rename it, or put the JSON into a string")]
pub struct ReservedKey(&'static str);

/// Parses JSON text like `serde_json::from_slice`, but fails for a reserved key.
pub fn parse<'t, T: Deserialize<'t>>(text: &'t [u8]) -> serde_json::Result<T> {
    check(text).map_err(serde_json::Error::custom)?;
    serde_json::from_slice(text)
}

/// Fails if an object in the JSON text has a reserved key. The syntax is left to the parser.
pub fn check(text: &[u8]) -> Result<(), ReservedKey> {
    for quote in memchr::memchr_iter(b'"', text) {
        let (before, string) = text.split_at(quote);
        let may_be_reserved = matches!(string, [_, b'$', ..] | [_, b'\\', b'u', ..]);

        // A quote after a backslash never begins a string.
        if may_be_reserved && !before.ends_with(b"\\") {
            leading_key(string).as_deref().map_or(Ok(()), check_key)?;
        }
    }
    Ok(())
}

/// Fails if a key is reserved. This is for keys that reach a `Value` from another format than JSON.
pub fn check_key(key: &str) -> Result<(), ReservedKey> {
    match key {
        RAW_VALUE_KEY => Err(ReservedKey(RAW_VALUE_KEY)),
        NUMBER_KEY => Err(ReservedKey(NUMBER_KEY)),
        _ => Ok(()),
    }
}

/// Returns the string at the start of the text, if it is a key and short enough to be reserved.
fn leading_key(text: &[u8]) -> Option<String> {
    let start = text.get(..SPELLING_BYTES_MAX).unwrap_or(text);
    let mut strings = serde_json::Deserializer::from_slice(start).into_iter();
    let string = strings.next()?.ok()?;

    let rest = text.get(strings.byte_offset()..)?;
    rest.trim_ascii_start().starts_with(b":").then_some(string)
}
