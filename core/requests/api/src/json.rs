//! Parses JSON bodies within limits for depth, size and number of strings.
//!
//! `scan` checks a body in one pass and allocates almost nothing. So a small body cannot create a
//! large structure in memory. The error texts begin with those that clients know from OpenBao.

use std::borrow::Cow;

use config::RequestLimits;
use exact_json::Object;
use logical::{Data, Error, Reason};
use serde_json::Value;

use crate::{memory::Reservation, run::offload};

mod scan;

/// Size in bytes from which a body takes milliseconds to parse.
pub(crate) const LARGE_BYTES: usize = 64 << 10;

/// Length of the start of a malformed body that is searched for the cause, in bytes.
const EXAMINED_BYTES_MAX: usize = 128;

/// Parses a body and returns the members of its JSON object. An empty body or `null` has none.
/// Fails if the object gives one name different values.
///
/// `target` is the name of the expected type in the error for another JSON value.
pub(crate) fn object(body: &[u8], limits: &RequestLimits, target: &str) -> Result<Data, Error> {
    let reservation = &mut Reservation::default();
    let object = object_within_budget(&decode(body, reservation)?, limits, target, reservation)?;
    object.repeated.first().map_or(Ok(object.data), |name| Err(Error::repeated_parameter(name)))
}

/// Returns the text of a body. If decoding needs a copy, adds it to the memory reservation first.
pub(crate) fn decode<'b>(
    body: &'b [u8],
    reservation: &mut Reservation,
) -> Result<Cow<'b, str>, Error> {
    offload::computation(body.len() >= LARGE_BYTES, || {
        reservation.grow(copy_bytes_max(body) as u64)?;
        plugin_api::text::decode(body).map_err(undecodable)
    })
}

/// Returns the maximum size of the copy that the decoder makes of a body.
const fn copy_bytes_max(body: &[u8]) -> usize {
    match body {
        // A unit of UTF-16 becomes up to three bytes, and so does a malformed byte of UTF-8.
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => 3 * body.len().div_ceil(2),
        _ if str::from_utf8(body).is_err() => 3 * body.len(),
        _ => 0,
    }
}

/// Parses a decoded body, and adds the estimated size of its values to the request's
/// memory reservation.
pub(crate) fn object_within_budget(
    body: &str,
    limits: &RequestLimits,
    target: &str,
    reservation: &mut Reservation,
) -> Result<Object, Error> {
    offload::computation(body.len() >= LARGE_BYTES, || parse(body, limits, target, reservation))
        .map_err(|error| with_likely_cause(error, body.as_bytes()))
}

fn parse(
    body: &str,
    limits: &RequestLimits,
    target: &str,
    reservation: &mut Reservation,
) -> Result<Object, Error> {
    if body.trim_ascii().is_empty() {
        return Ok(Object::default());
    }
    reservation.grow(scan::check(body.as_bytes(), limits)?)?;
    exact_json::check(body.as_bytes()).map_err(undecodable)?;

    if body.trim_ascii_start().starts_with('{') {
        return serde_json::from_str(body).map_err(|error| syntax_error(&error));
    }
    match serde_json::from_str(body).map_err(|error| syntax_error(&error))? {
        Value::Null => Ok(Object::default()),
        other => Err(undecodable(format_args!(
            "json: cannot unmarshal {} into Go value of type {target}",
            type_name(&other)
        ))),
    }
}

fn syntax_error(error: &serde_json::Error) -> Error {
    if error.is_eof() {
        return undecodable("unexpected EOF");
    }
    undecodable(format_args!("invalid value at line {} column {}", error.line(), error.column()))
}

/// Adds the cause and the remedy to the error for a body that a shell or an editor has changed.
pub(crate) fn with_likely_cause(error: Error, body: &[u8]) -> Error {
    let start = String::from_utf8_lossy(body.get(..EXAMINED_BYTES_MAX).unwrap_or(body));
    let start: Vec<char> = start.chars().filter(|it| !it.is_whitespace()).collect();
    let cause = match start.as_slice() {
        ['\'' | '"', '{', ..] => "the JSON is inside quotes, which shells such as cmd.exe keep",
        ['‘'..='„', '{', ..] | ['{', '‘'..='„', ..] => "the JSON has typographic quotes",
        ['{', '\0', ..] | ['\0', '{', ..] => "the JSON is UTF-16 without a byte order mark",
        ['{', first, rest @ ..] if first.is_alphabetic() && rest.contains(&':') => {
            "the JSON lacks its double quotes, which shells such as PowerShell remove"
        }
        _ => return error,
    };

    let remedy = "save valid JSON in a UTF-8 file and send that file, as in curl --data \"@FILE\"";
    Error { public: format!("{error}; {cause}; {remedy}").into(), ..error }
}

/// Returns the name of a JSON type for error texts.
pub(crate) const fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Returns the error for a body that cannot be decoded.
pub(crate) fn undecodable(why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("failed to decode JSON input: {why}")).with_reason(Reason::InvalidJson)
}

#[cfg(test)]
mod tests;
