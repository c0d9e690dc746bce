//! `sys/raw`: reads and writes decrypted entries of the store, for repairs. The configuration must
//! enable the endpoint.

use base64::{Engine, prelude::BASE64_STANDARD};
use sdk::{Context, Error, JsonSchema, Keys, Paging, PathAuth, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use crate::Services;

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
    "core/replication",
    "core/retired-root-key",
    access::BATCH_KEYS,
];

#[derive(Deserialize, JsonSchema)]
struct Location {
    /// Storage key of the entry or folder.
    path: String,
}

#[derive(Deserialize, JsonSchema)]
struct Entry {
    #[serde(flatten)]
    location: Location,
    /// "base64", or empty for text.
    #[serde(default)]
    encoding: String,
    /// Accepted, but has no effect: values are not compressed.
    #[serde(rename = "compressed")]
    _compressed: Option<bool>,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct Content {
    /// Value of the entry.
    #[serde(default)]
    value: String,
}

#[derive(Deserialize, JsonSchema)]
struct NewEntry {
    #[serde(flatten)]
    entry: Entry,
    #[serde(flatten)]
    content: Content,
}

#[derive(Deserialize, JsonSchema)]
struct Listing {
    #[serde(flatten)]
    location: Location,
    #[serde(flatten)]
    paging: Paging,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("raw/:path*", "Reads, writes, deletes or lists decrypted entries of the store.")
        .only_if(|sys| sys.settings.raw)
        .auth(PathAuth::Sudo)
        .read(read)
        .write(write)
        .delete(delete)
        .list(list);
}

fn key(location: &Location) -> Result<&str> {
    let key = location.path.trim_end_matches('/');
    if PROTECTED.iter().any(|protected| key.starts_with(protected)) {
        return Err(Error::invalid(format!("cannot access \"{key}\"")));
    }
    Ok(key)
}

async fn read(_: &Services, cx: Context<'_>, input: Entry) -> Result<Reply<Content>> {
    let value = match key(&input.location)? {
        "" => None,
        key => cx.view.get(key).await?,
    };
    let Some(value) = value else { return Ok(Reply::none()) };
    let value = match input.encoding.as_str() {
        "base64" => BASE64_STANDARD.encode(&value),
        "" => String::from_utf8_lossy(&value).into_owned(),
        other => return Err(Error::invalid(format!("invalid encoding \"{other}\""))),
    };
    Reply::new(&Content { value })
}

async fn write(_: &Services, cx: Context<'_>, input: NewEntry) -> Result<Reply> {
    let text = input.content.value;
    let value = match input.entry.encoding.as_str() {
        "base64" => BASE64_STANDARD
            .decode(text)
            .map_err(|_| Error::invalid("the value is not valid base64"))?,
        "" => text.into_bytes(),
        other => return Err(Error::invalid(format!("invalid encoding \"{other}\""))),
    };
    cx.view.put(key(&input.entry.location)?, value.into())?;
    let names = ["compressed", "compression_type"];
    Ok(Reply::none().ignoring(&cx.request.data, &names, "values are not compressed"))
}

async fn delete(_: &Services, cx: Context<'_>, input: Location) -> Result<Reply> {
    cx.view.delete(key(&input)?)?;
    Ok(Reply::none())
}

async fn list(_: &Services, cx: Context<'_>, input: Listing) -> Result<Reply<Keys>> {
    let prefix = match key(&input.location)? {
        "" => String::new(),
        key => format!("{key}/"),
    };
    Ok(Reply::keys(cx.view.list(&prefix, &input.paging.after, input.paging.limit()).await?.keys))
}
