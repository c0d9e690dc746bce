//! `sys/raw`: reads and writes decrypted entries of the store, for repairs. The configuration must
//! enable the endpoint.

use base64::{Engine, prelude::BASE64_STANDARD};
use logical::{Call, Error, Field, FieldType, Fields, Operation, Path, PathAuth, Response, Result};
use serde_json::json;

use crate::Services;

const FIELDS: &[Field] = &[
    Field::new("value", FieldType::String, "Value of the entry."),
    Field::new("encoding", FieldType::String, "\"base64\", or empty for text."),
    Field::new(
        "compressed",
        FieldType::Bool,
        "Accepted, but has no effect: values are not compressed.",
    ),
    Field::new("after", FieldType::String, "Lists only names that sort after this name."),
    Field::new("limit", FieldType::Int, "Maximum number of names in a list."),
];

/// Prefixes of the storage entries that `sys/raw` refuses. These entries contain keys, or a wrong
/// value can make the store unusable.
const PROTECTED: &[&str] = &[
    "core/activation",
    "core/keyring",
    "core/root-key",
    "core/hsm/",
    "core/seal-config",
    "core/seals",
    "core/seal-keys/",
    "core/shamir-kek",
    "core/recovery-",
    "core/retired-root-key",
];

pub(crate) fn paths() -> Vec<Path<Services>> {
    vec![
        Path::new("raw/:path*")
            .fields(FIELDS)
            .auth(PathAuth::Sudo)
            .help("Reads, writes, deletes or lists decrypted entries of the store.")
            .on(Operation::Read, |_, call, fields| Box::pin(read(call, fields)))
            .on(Operation::Update, |_, call, fields| Box::pin(async move { write(call, &fields) }))
            .on(Operation::Delete, |_, call, fields| Box::pin(async move { delete(call, &fields) }))
            .on(Operation::List, |_, call, fields| Box::pin(list(call, fields))),
    ]
}

fn key(fields: &Fields) -> Result<&str> {
    let key = fields.str("path").trim_end_matches('/');
    if PROTECTED.iter().any(|protected| key.starts_with(protected)) {
        return Err(Error::invalid(format!("cannot access \"{key}\"")));
    }
    Ok(key)
}

async fn read(call: Call<'_>, fields: Fields) -> Result<Response> {
    let key = key(&fields)?;
    let value = match key {
        "" => None,
        key => call.view.get(key).await?,
    };
    let Some(value) = value else { return Ok(Response::none()) };
    let text = match fields.str("encoding") {
        "base64" => BASE64_STANDARD.encode(&value),
        "" => String::from_utf8_lossy(&value).into_owned(),
        other => return Err(Error::invalid(format!("invalid encoding \"{other}\""))),
    };
    Ok(Response::json(json!({ "value": text })))
}

fn write(call: Call<'_>, fields: &Fields) -> Result<Response> {
    let text = fields.str("value");
    let value = match fields.str("encoding") {
        "base64" => BASE64_STANDARD
            .decode(text)
            .map_err(|_| Error::invalid("the value is not valid base64"))?,
        "" => text.as_bytes().to_vec(),
        other => return Err(Error::invalid(format!("invalid encoding \"{other}\""))),
    };
    call.view.put(key(fields)?, value.into())?;
    Ok(Response::none())
}

fn delete(call: Call<'_>, fields: &Fields) -> Result<Response> {
    call.view.delete(key(fields)?)?;
    Ok(Response::none())
}

async fn list(call: Call<'_>, fields: Fields) -> Result<Response> {
    let prefix = match key(&fields)? {
        "" => String::new(),
        key => format!("{key}/"),
    };
    let limit = usize::try_from(fields.int("limit").unwrap_or(0)).unwrap_or(0);
    Ok(Response::keys(call.view.list(&prefix, fields.str("after"), limit).await?.keys))
}
