//! Parses the stored JSON text of a secret to exactly its value, even if it has a reserved key.

use sdk::{Data, Error, Result};
use serde_json::Value;

/// Parses the text of the storage entry `key`. An error contains no part of the text.
pub(crate) fn value(key: &str, json: &[u8]) -> Result<Value> {
    exact_json::parse_stored(json).map_err(|error| {
        let column = error.column();
        Error::internal(format!("the storage entry \"{key}\" is corrupt at column {column}"))
    })
}

/// Parses the data of a secret. Returns `None` unless the text is an object.
pub(crate) fn data(key: &str, json: &[u8]) -> Result<Option<Data>> {
    value(key, json).map(into_object)
}

/// Returns the members of the object in the storage entry `key`.
pub(crate) fn members(key: &str, object: Value) -> Result<Data> {
    into_object(object).ok_or_else(|| {
        Error::internal(format!("the storage entry \"{key}\" is corrupt: it has no JSON object"))
    })
}

fn into_object(value: Value) -> Option<Data> {
    if let Value::Object(members) = value { Some(members) } else { None }
}
