//! Reads and writes the stored objects that have a reserved key.
//!
//! Releases up to 0.6.0 accepted such a key beside other keys. A name, or a parameter in the form
//! `key=value`, can still become one. `serde_json` rejects a raw value in which the key is the first of
//! its object.

use std::borrow::Cow;

use memchr::memmem;
use serde::{
    Serialize,
    de::{Error as _, IgnoredAny},
};
use serde_json::{Value, value::RawValue};

use crate::{RAW_VALUE_KEY, check};

/// Parses JSON text to exactly its value, even if it has reserved keys.
pub fn parse_stored(json: &[u8]) -> serde_json::Result<Value> {
    if check(json).is_ok() {
        return serde_json::from_slice(json);
    }
    serde_json::from_slice(&with_prefixed_keys(json)).map(without_key_prefixes)
}

/// Returns JSON text in which each key has one more letter at its start, so that none is reserved.
fn with_prefixed_keys(mut json: &[u8]) -> Vec<u8> {
    let mut prefixed = Vec::with_capacity(json.len());

    while let Some(quote) = memchr::memchr(b'"', json)
        && let Some(length) = json.get(quote..).and_then(value_length)
    {
        let (start, rest) = json.split_at(quote + 1);
        let (string, rest) = rest.split_at(length - 1);

        prefixed.extend_from_slice(start);
        if rest.trim_ascii_start().starts_with(b":") {
            prefixed.push(b'_');
        }
        prefixed.extend_from_slice(string);
        json = rest;
    }

    prefixed.extend_from_slice(json);
    prefixed
}

fn without_key_prefixes(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_key_prefixes).collect(),
        Value::Object(members) => members
            .into_iter()
            .map(|(key, member)| {
                (String::from_iter(key.chars().skip(1)), without_key_prefixes(member))
            })
            .collect(),
        other => other,
    }
}

/// Serializes like `serde_json::value::to_raw_value`, but also stored data with a reserved key.
pub fn to_raw_value(data: &impl Serialize) -> serde_json::Result<Box<RawValue>> {
    serde_json::value::to_raw_value(data).or_else(|_| {
        let json = with_reserved_keys_last(&serde_json::to_vec(data)?).into_owned();
        RawValue::from_string(String::from_utf8(json).map_err(serde_json::Error::custom)?)
    })
}

/// Returns compact JSON text with each reserved key as the last member of its object.
pub fn with_reserved_keys_last(json: &[u8]) -> Cow<'_, [u8]> {
    let start = format!("{{\"{RAW_VALUE_KEY}\":");
    let mut moved = Cow::Borrowed(json);

    // The search runs backwards, because a move changes only the positions after its object's start.
    for position in memmem::rfind_iter(json, &start) {
        if let Some(text) = moved.to_mut().get_mut(position..) {
            move_first_member(text, start.len());
        }
    }
    moved
}

/// Moves the first member of the object at the start of `text` to the object's end. The member's
/// value begins at `value_start`. Changes nothing and returns `None` if there is no other member.
fn move_first_member(text: &mut [u8], value_start: usize) -> Option<()> {
    let comma = value_start + value_length(text.get(value_start..)?)?;
    let closing_brace = value_length(text)? - 1;

    let first = text.get(1..comma)?;
    let others = text.get(comma..closing_brace)?.strip_prefix(b",")?;
    let members = [others, b",", first].concat();

    text.get_mut(1..closing_brace)?.copy_from_slice(&members);
    Some(())
}

/// Returns the length of the JSON value at the start of `text`, in bytes.
fn value_length(text: &[u8]) -> Option<usize> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    Some(values.byte_offset())
}
