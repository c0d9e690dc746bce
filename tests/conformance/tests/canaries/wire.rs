//! The JSON messages between the client and the service.
//!
//! Values are sent as text with one character for each byte. So the suite finds secrets in the
//! errors of a client that prints its requests.

use bytes::Bytes;
use plugin_api::{Check, Error, ErrorKind, Result, Version, Write};
use serde_json::{Value, json};

/// The result of a request to the test storage service.
pub(crate) type Reply = Result<Value>;

/// Error kinds that the test storage service returns.
const KINDS: [ErrorKind; 5] = [
    ErrorKind::InvalidArgument,
    ErrorKind::Conflict,
    ErrorKind::TooLarge,
    ErrorKind::Unauthenticated,
    ErrorKind::Internal,
];

pub(crate) fn reply(result: Reply) -> Value {
    match result {
        Ok(value) => json!({ "ok": value }),
        Err(error) => json!({ "error": [error.kind as u32, error.message, error.failed_check] }),
    }
}

pub(crate) fn parse_reply(reply: &Value) -> Reply {
    let Some(error) = reply.get("error") else { return Ok(reply["ok"].clone()) };
    let kind = KINDS.into_iter().find(|kind| error[0] == *kind as u32);
    let message = error[1].as_str().unwrap_or_default();
    Err(Error {
        failed_check: error[2].as_u64().map(|index| index as u32),
        ..Error::new(kind.unwrap_or(ErrorKind::Internal), message)
    })
}

pub(crate) fn text(value: &[u8]) -> String {
    value.iter().map(|byte| char::from(*byte)).collect()
}

pub(crate) fn value(text: &Value) -> Bytes {
    text.as_str().unwrap_or_default().chars().map(|letter| letter as u8).collect()
}

pub(crate) fn texts(texts: &Value) -> Vec<String> {
    texts.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

pub(crate) fn version(version: &Value) -> Version {
    let bytes = version.as_array().into_iter().flatten().filter_map(Value::as_u64);
    let bytes: Vec<u8> = bytes.map(|byte| byte as u8).collect();
    Version::new(&bytes).unwrap_or(Version::NONE)
}

pub(crate) fn versions(versions: &Value) -> Vec<Version> {
    versions.as_array().into_iter().flatten().map(version).collect()
}

/// Encodes the checks and writes of a storage batch as JSON pairs of a key and a version or value.
pub(crate) fn batch(checks: &[Check], writes: &[Write]) -> Value {
    let checks = checks.iter().map(|check| match check {
        Check::Absent(key) => json!([key, null]),
        Check::VersionIs(key, version) => json!([key, version.as_bytes()]),
    });
    let writes = writes.iter().map(|write| match write {
        Write::Put(key, value) => json!([key, text(value)]),
        Write::Delete(key) => json!([key, null]),
    });
    json!([checks.collect::<Vec<_>>(), writes.collect::<Vec<_>>()])
}

pub(crate) fn parse_batch(batch: &Value) -> (Vec<Check>, Vec<Write>) {
    let key = |pair: &Value| pair[0].as_str().unwrap_or_default().to_owned();
    let checks = batch[0].as_array().into_iter().flatten().map(|pair| match &pair[1] {
        Value::Null => Check::Absent(key(pair)),
        bytes => Check::VersionIs(key(pair), version(bytes)),
    });
    let writes = batch[1].as_array().into_iter().flatten().map(|pair| match &pair[1] {
        Value::Null => Write::Delete(key(pair)),
        text => Write::Put(key(pair), value(text)),
    });
    (checks.collect(), writes.collect())
}
