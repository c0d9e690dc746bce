//! The endpoint `data/`, which reads, writes, patches and deletes secrets.

use bytes::Bytes;
use logical::{
    Call, Data, Error, Field, FieldType, Fields, Operation, Outcome, Path, Raw, Response, Result,
    ValueFormat, WriteTarget,
};
use serde_json::value::RawValue;

use crate::{
    entry,
    kv::v2::{
        background, cas,
        config::Config,
        delete,
        merge::merge,
        record::Record,
        store::{Store, version_key},
    },
    path,
};

const FIELDS: &[Field] = &[
    Field::new("version", FieldType::Int, "Version to read. 0 means the current one."),
    Field::new("options", FieldType::Map, "Options. `cas` is the expected current version."),
    Field::new("data", FieldType::Map, "The secret.").format(ValueFormat::Parameters),
];

/// Returns the KV version 2 endpoint `data/:path*`.
pub(super) fn path() -> Path<Store> {
    Path::new("data/:path*")
        .help("Reads, writes, patches and deletes the versions of a secret.")
        .fields(FIELDS)
        .on(Operation::Read, |store, call, fields| Box::pin(read(store, call, fields)))
        .on(Operation::Update, |store, call, fields| Box::pin(write(store, call, fields)))
        .on(Operation::Patch, |store, call, fields| Box::pin(patch(store, call, fields)))
        .on(Operation::Delete, |store, call, fields| {
            Box::pin(delete::delete_current(store, call, fields))
        })
        .exists(|store, target, fields| Box::pin(exists(store, target, fields)))
}

/// Reports whether the secret has a record, even without versions.
pub(super) async fn exists(store: &Store, target: WriteTarget<'_>, fields: Fields) -> Result<bool> {
    let Some(path) = path::secret(fields.str("path"))? else { return Ok(false) };
    store.exists(target.view, path).await
}

/// Returns the requested secret version; 0 means the current one.
pub(super) fn requested_version(fields: &Fields) -> u64 {
    fields.int("version").and_then(|number| u64::try_from(number).ok()).unwrap_or(0)
}

/// Returns a response that tells the audit log which fields contain no secrets.
pub(super) fn response(data: Data) -> Response {
    let audit_plain = &[
        "cas_required",
        "created_time",
        "current_version",
        "destroyed",
        "max_versions",
        "metadata_version",
        "oldest_version",
        "updated_time",
        "version",
    ];
    let audit_hashed = &["custom_metadata", "data", "subkeys"];
    Response { audit_plain, audit_hashed, ..Response::data(data) }
}

/// Returns the response to a patch of a missing secret. Unlike other 404 responses, it has no body.
pub(super) fn nothing_to_patch() -> Response {
    let raw = Raw { status: 404, content_type: "application/json".to_owned(), body: Bytes::new() };
    Response { raw: Some(Box::new(raw)), ..Response::none().with_outcome(Outcome::NotFound) }
}

/// Returns the response to a write of a KV secret: the metadata of its current version.
fn write_response<D>(record: &Record<D>) -> Response {
    response(record.version(record.current))
}

/// Returns the secret in the field `data` of a KV write request.
fn request_secret(call: &Call<'_>, fields: &Fields) -> Result<Box<RawValue>> {
    match fields.map("data") {
        Some(data) => entry::raw("data", data),
        // A secret may be `null`, but `Fields` omits null values.
        None if call.request.data.contains_key("data") => Ok(RawValue::NULL.to_owned()),
        None => Err(Error::invalid("no data provided")),
    }
}

async fn read(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let Some(path) = path::secret(fields.str("path"))? else { return Ok(Response::none()) };
    let Some(found) = store.find(&call, path, requested_version(&fields)).await? else {
        return Ok(Response::none());
    };
    let outcome = if found.secret.is_some() { Outcome::Done } else { Outcome::NotFound };
    let mut data = Data::new();
    data.insert("data".to_owned(), found.secret.unwrap_or_default());
    data.insert("metadata".to_owned(), found.version.into());
    Ok(response(data).with_outcome(outcome))
}

async fn write(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let path = path::writable(fields.str("path"))?;
    let data = request_secret(&call, &fields)?;
    let cas = cas::expected(&fields)?;
    let config = Config::load(call.view).await?;
    let record = store.load(call.view, path).await?;
    let mut record = record.unwrap_or_else(|| Record::new(call.now));
    cas::check(cas, &config, &record)?;
    add_version(store, &call, path, &mut record, data, &config)?;
    Ok(write_response(&record))
}

/// Creates a new version of a secret by merging the request's data into the current version.
async fn patch(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let path = path::writable(fields.str("path"))?;
    let change = fields.map("data").ok_or_else(|| Error::invalid("no data provided"))?;
    let cas = cas::expected(&fields)?;
    let config = Config::load(call.view).await?;
    let Some(mut record) = store.load::<Box<RawValue>>(call.view, path).await? else {
        return Ok(nothing_to_patch());
    };
    let Some(gone) = record.versions.get(&record.current).map(|v| v.is_gone(call.now)) else {
        return Ok(nothing_to_patch());
    };
    cas::check(cas, &config, &record)?;
    if gone {
        return Ok(write_response(&record).with_outcome(Outcome::NotFound));
    }
    let before: Option<Data> = entry::decode(path, record.data.get().as_bytes())?;
    let mut after =
        before.ok_or_else(|| Error::invalid("the current version has no data to patch"))?;
    merge(&mut after, change);
    let after = entry::raw(path, &after)?;
    add_version(store, &call, path, &mut record, after, &config)?;
    Ok(write_response(&record))
}

/// Writes a new version of a secret.
fn add_version(
    store: &Store,
    call: &Call<'_>,
    path: &str,
    record: &mut Record<Box<RawValue>>,
    data: Box<RawValue>,
    config: &Config,
) -> Result<()> {
    let before = record.current;
    if record.versions.get(&before).is_some_and(|version| !version.destroyed) {
        let value = record.data.get().to_owned().into_bytes();
        call.view.put(&version_key(path, before), value.into())?;
    }
    background::remove(call.view, path, record.push(data, config, call.now))?;
    store.save(call.view, path, record)
}
