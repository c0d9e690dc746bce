//! The endpoint `metadata/`: settings of a secret and information about its versions.

use logical::Operation;
use sdk::{
    Change, Context, Data, Error, JsonSchema, Reply, Result, Routes, SignedSeconds, Warning,
};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::value::RawValue;

use crate::{
    kv::v2::{
        Kv2, background, cas,
        config::{Config, VersionCount},
        custom, data, listing,
        merge::merge,
        output::{Metadata, audited},
        record::Record,
    },
    path::{self, AtPath},
};

/// The input of a write or patch. `null` resets a setting.
#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Path of the secret.
    path: String,
    /// Expected current version of the metadata.
    #[schemars(extend("x-keeps-null" = true))]
    metadata_cas: Option<i64>,
    /// Number of versions to keep, at least the mount's setting. 0 means the mount's setting.
    #[serde(default)]
    max_versions: Change<VersionCount>,
    /// Whether writes require the check-and-set parameter.
    #[serde(default)]
    cas_required: Change<bool>,
    /// Whether metadata writes require the check-and-set parameter.
    #[serde(default)]
    metadata_cas_required: Change<bool>,
    /// Time after which a version is deleted. If the mount also sets this, the shorter applies.
    #[serde(default)]
    delete_version_after: Change<SignedSeconds>,
    /// Custom key-value metadata. A write replaces all pairs, and a patch merges them.
    #[serde(default)]
    custom_metadata: Change<Data>,
}

impl Write {
    /// Changes the settings in the record of a secret. Reports whether the request gives any.
    fn apply<D>(&self, record: &mut Record<D>, operation: Operation) -> Result<bool> {
        let is_patch = operation == Operation::Patch;
        let mut given = Given { any: false };

        if let Some(count) = given.value(&self.max_versions) {
            record.max_versions = count.0;
        }
        if let Some(required) = given.value(&self.cas_required) {
            record.cas_required = required;
        }
        if let Some(required) = given.value(&self.metadata_cas_required) {
            record.metadata_cas_required = required;
        }

        // In a write, a duration that is null counts as missing.
        if (is_patch || self.delete_version_after != Change::Clear)
            && let Some(after) = given.value(&self.delete_version_after)
        {
            record.delete_version_after = non_negative(after.0)?;
        }

        if let Some(mut pairs) = given.value(&self.custom_metadata) {
            if is_patch && let Change::Set(change) = &self.custom_metadata {
                let before = record.custom_metadata.iter();
                pairs = before.map(|(key, value)| (key.clone(), value.as_str().into())).collect();
                merge(&mut pairs, change);
            }
            record.custom_metadata = custom::parse(&pairs)?;
        }
        Ok(given.any)
    }
}

/// Reads the settings of a request, and notes whether the request gives any.
struct Given {
    /// Whether a setting had a new value.
    any: bool,
}

impl Given {
    /// Returns the new value of a setting, or `None` if the setting stays.
    fn value<T: Clone + Default>(&mut self, change: &Change<T>) -> Option<T> {
        let value = match change {
            Change::Keep => None,
            Change::Clear => Some(T::default()),
            Change::Set(value) => Some(value.clone()),
        };
        self.any |= value.is_some();
        value
    }
}

/// Declares the endpoint `metadata/`.
pub(super) fn routes(routes: &mut Routes<Kv2>) {
    routes
        .at("metadata/:path*", "Reads and writes the metadata of a secret, and lists secrets.")
        .read(read)
        .write(write)
        .patch(write)
        .delete(delete)
        .list(listing::list)
        .scan(listing::list)
        .tolerates(&["current_metadata_version", "current_version", "last_updated_by"])
        .tolerates(&["oldest_version", "updated_time"])
        .exists(data::exists);
}

/// Converts `delete_version_after` of a secret, which must not be negative.
fn non_negative(seconds: i64) -> Result<u64> {
    u64::try_from(seconds).map_err(|_| {
        Error::invalid(format!(
            "error converting input for field \"delete_version_after\": cannot provide negative \
             value '{seconds}'"
        ))
    })
}

async fn read(kv: &Kv2, cx: Context<'_>, input: AtPath) -> Result<Reply<Metadata>> {
    let Some(path) = path::secret(&input.path)? else { return Ok(Reply::none()) };
    let record = kv.store.load::<IgnoredAny>(cx.view, path).await?;
    Reply::found(record.as_ref().map(Metadata::of)).map(audited)
}

/// Handles a write or a patch.
async fn write(kv: &Kv2, cx: Context<'_>, input: Write) -> Result<Reply> {
    let path = path::writable(&input.path)?;
    let mut record = match kv.store.load::<Box<RawValue>>(cx.view, path).await? {
        Some(record) => record,
        None if cx.operation == Operation::Patch => return Ok(data::nothing_to_patch()),
        None => Record::new(cx.now),
    };
    let config = Config::load(cx.view).await?;

    // The check-and-set must see the record before `apply` changes it. Its result counts only if
    // the request changes a setting.
    let checked = cas::check_metadata(input.metadata_cas, &config, &record);
    let stored_max_versions = record.max_versions;
    if input.apply(&mut record, cx.operation)? {
        checked?;
        // A client may write back a stored number, which the mount's setting has passed since.
        if record.max_versions != stored_max_versions {
            check_max_versions(record.max_versions, &config)?;
        }

        record.metadata_version += 1;
        record.updated = cx.now;
        kv.store.save(cx.view, path, &record)?;
    }

    Ok(reply_for(&input, &config))
}

/// Fails for a secret's `max_versions` that has no effect, because the mount's number is larger.
fn check_max_versions(count: u32, config: &Config) -> Result<()> {
    let of_mount = config.max_versions.0;
    if count == 0 || count >= of_mount {
        return Ok(());
    }

    Err(Error::invalid(format!(
        "max_versions={count} would have no effect, because the mount's larger max_versions of \
         {of_mount} applies; lower that setting in the mount's config first, or set it to 0"
    )))
}

/// Returns the empty reply, with a warning for each check that only the mount can turn off.
fn reply_for(input: &Write, config: &Config) -> Reply {
    let mut reply = Reply::none();
    for (name, change, is_mandated) in [
        ("cas_required", &input.cas_required, config.cas_required),
        ("metadata_cas_required", &input.metadata_cas_required, config.metadata_cas_required),
    ] {
        if is_mandated && matches!(change, Change::Clear | Change::Set(false)) {
            reply = reply.with_warning(Warning::in_body(format!(
                "{name:?} set to false, but is mandated by backend config; the check stays \
                 required until you change the config of the mount"
            )));
        }
    }
    reply
}

async fn delete(kv: &Kv2, cx: Context<'_>, input: AtPath) -> Result<Reply> {
    if let Some(path) = path::secret(&input.path)? {
        let versions = kv.store.remove(cx.view, path).await?;
        background::remove(cx.view, path, versions)?;
    }
    Ok(Reply::none())
}
