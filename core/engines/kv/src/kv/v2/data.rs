//! The endpoint `data/`, which reads, writes, patches and deletes secrets.

use bytes::Bytes;
use sdk::{
    Change, Context, Encoded, Error, JsonSchema, Object, Outcome, Reply, Result, Routes,
    WriteTarget,
};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{
    kv::v2::{
        Kv2, archival,
        author::Author,
        background, cas,
        config::Config,
        delete,
        merge::merge,
        output::{SecretVersion, VersionMetadata, audited},
        record::Record,
    },
    path::{self, AtPath},
    stored,
};

/// The input of a read of one version.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Read {
    /// Path of the secret.
    pub(super) path: String,
    /// Version to read. 0 means the current one.
    #[serde(default)]
    version: i64,
}

impl Read {
    /// Returns the requested version; 0 means the current one.
    pub(super) fn version(&self) -> u64 {
        u64::try_from(self.version).unwrap_or(0)
    }
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Path of the secret.
    path: String,
    /// The secret. A patch merges it into the current version, where null removes a key.
    #[serde(default)]
    #[schemars(extend("format" = "parameters"))]
    data: Change<Object>,
    /// Write options, such as check-and-set.
    options: Option<cas::Options>,
    /// Same as `options.cas`, except that 0 has no effect.
    cas: Option<u32>,
}

/// Declares the endpoint `data/`.
pub(super) fn routes(routes: &mut Routes<Kv2>) {
    routes
        .at("data/:path*", "Reads, writes, patches and deletes the versions of a secret.")
        .read(read)
        .write(write)
        .patch(patch)
        .delete(delete::delete_current)
        .tolerates(&["metadata.version", "metadata.created_time", "metadata.deletion_time"])
        .exists(exists);
}

/// Reports whether the secret has a record, even without versions.
pub(super) async fn exists(kv: &Kv2, target: WriteTarget<'_>, input: AtPath) -> Result<bool> {
    let Some(path) = path::secret(&input.path)? else { return Ok(false) };
    kv.store.exists(target.view, path).await
}

/// Returns the reply to a patch of a missing secret. Unlike other 404 responses, it has no body.
pub(super) fn nothing_to_patch<T>() -> Reply<T> {
    Reply::raw(404, "application/json", Bytes::new()).with_outcome(Outcome::NotFound)
}

/// Returns the reply to a write of a KV secret: the metadata of its current version.
fn write_reply<D>(record: &Record<D>) -> Result<Reply<VersionMetadata>> {
    let Some(metadata) = VersionMetadata::of(record, record.current) else {
        return Ok(Reply::none());
    };

    Ok(audited(Reply::encoded(&Encoded::new(&metadata)?)))
}

fn no_data() -> Error {
    Error::invalid("no data provided")
}

async fn read(kv: &Kv2, cx: Context<'_>, input: Read) -> Result<Reply<SecretVersion>> {
    let Some(path) = path::secret(&input.path)? else { return Ok(Reply::none()) };
    if let Some(reply) = kv.store.read_current(&cx, path, input.version()).await? {
        return Ok(audited(reply));
    }

    // This step is boxed, because it would make the future of each read large.
    let found = Box::pin(kv.store.find(&cx, path, input.version())).await?;
    let Some(found) = found else { return Ok(Reply::none()) };
    let outcome = if found.data.is_some() { Outcome::Done } else { Outcome::NotFound };
    Ok(audited(Reply::encoded(&Encoded::new(&found)?)).with_outcome(outcome))
}

async fn write(kv: &Kv2, cx: Context<'_>, input: Write) -> Result<Reply<VersionMetadata>> {
    let path = path::writable(&input.path)?;
    let data = match input.data {
        Change::Keep => return Err(no_data()),
        Change::Clear => RawValue::NULL.to_owned(),
        Change::Set(Object(data)) => data,
    };
    let cas = cas::expected(input.options, input.cas)?;

    let config = Config::load(cx.view).await?;
    let record = kv.store.load(cx.view, path).await?;
    let mut record = record.unwrap_or_else(|| Record::new(cx.now));
    cas::check(cas, &config, &record)?;

    add_version(kv, &cx, path, &mut record, data, &config).await?;
    write_reply(&record)
}

/// Creates a new version of a secret by merging the request's data into the current version.
async fn patch(kv: &Kv2, cx: Context<'_>, input: Write) -> Result<Reply<VersionMetadata>> {
    let path = path::writable(&input.path)?;
    let Object(change) = input.data.value().ok_or_else(no_data)?;
    let change: &sdk::Data = &serde_json::from_str(change.get()).map_err(Error::internal)?;
    let cas = cas::expected(input.options, input.cas)?;

    let config = Config::load(cx.view).await?;
    let Some(mut record) = kv.store.load::<Box<RawValue>>(cx.view, path).await? else {
        return Ok(nothing_to_patch());
    };
    let Some(current) = record.versions.get(&record.current) else {
        return Ok(nothing_to_patch());
    };

    cas::check(cas, &config, &record)?;
    if current.is_gone(cx.now) {
        return Ok(write_reply(&record)?.with_outcome(Outcome::NotFound));
    }

    let before = stored::data(path, record.data.get().as_bytes())?;
    let mut after =
        before.ok_or_else(|| Error::invalid("the current version has no data to patch"))?;
    merge(&mut after, change);
    let after = exact_json::to_raw_value(&after).map_err(Error::internal)?;

    add_version(kv, &cx, path, &mut record, after, &config).await?;
    write_reply(&record)
}

/// Writes a new version of a secret.
async fn add_version(
    kv: &Kv2,
    cx: &Context<'_>,
    path: &str,
    record: &mut Record<Box<RawValue>>,
    data: Box<RawValue>,
    config: &Config,
) -> Result<()> {
    let room_before = cx.view.value_room();
    let can_copy_earlier = archival::keep_current(cx, path, record).await?;
    let dropped_versions = record.push(data, config, cx.now, Author::of(cx));
    background::remove(cx.view, path, dropped_versions)?;

    // If the record does not fit beside the copy of the old data, the copy gets an earlier commit.
    let room = cx.view.value_room();
    if can_copy_earlier && room < room_before && sdk::encode(path, &*record)?.len() > room {
        return Err(archival::request(cx, path));
    }
    kv.store.save(cx.view, path, record)
}
