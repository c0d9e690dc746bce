//! The endpoint `subkeys/`: the keys inside a secret, with `null` instead of the values.

use logical::{Call, Data, Field, FieldType, Fields, Operation, Outcome, Path, Response, Result};
use serde_json::Value;

use crate::{
    kv::v2::{
        data::{requested_version, response},
        store::Store,
    },
    path,
};

const FIELDS: &[Field] = &[
    Field::new("version", FieldType::Int, "Version to read. 0 means the current one."),
    Field::new("depth", FieldType::Int, "Number of levels to return. 0 means all."),
];

/// Returns the KV version 2 endpoint `subkeys/:path*`.
pub(super) fn path() -> Path<Store> {
    Path::new("subkeys/:path*")
        .help("Returns the keys inside a secret, without the values.")
        .fields(FIELDS)
        .on(Operation::Read, |store, call, fields| Box::pin(read(store, call, fields)))
}

async fn read(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let Some(path) = path::secret(fields.str("path"))? else { return Ok(Response::none()) };
    let Some(found) = store.find(&call, path, requested_version(&fields)).await? else {
        return Ok(Response::none());
    };
    let levels = match fields.int("depth").unwrap_or(0) {
        0 => usize::MAX,
        // Clients expect one level for a negative depth.
        depth => usize::try_from(depth).unwrap_or(1),
    };
    let (outcome, subkeys) = match found.secret {
        Some(secret) => (Outcome::Done, shape(secret, levels)),
        None => (Outcome::NotFound, Value::Null),
    };
    let data = Data::from_iter([
        ("metadata".to_owned(), found.version.into()),
        ("subkeys".to_owned(), subkeys),
    ]);
    Ok(response(data).with_outcome(outcome))
}

/// Replaces all JSON values except objects with null. Objects nested deeper than `levels` become
/// null too.
fn shape(value: Value, levels: usize) -> Value {
    match value {
        Value::Object(members) if levels > 0 => {
            members.into_iter().map(|(name, member)| (name, shape(member, levels - 1))).collect()
        }
        Value::Object(_)
        | Value::Array(_)
        | Value::String(_)
        | Value::Number(_)
        | Value::Bool(_)
        | Value::Null => Value::Null,
    }
}

#[cfg(test)]
mod tests;
