//! The endpoint `metadata/`: settings of a secret and information about its versions.

use std::collections::BTreeMap;

use logical::{Call, Data, Error, Field, FieldType, Fields, Operation, Path, Response, Result};
use serde_json::{Value, value::RawValue};

use crate::{
    kv::v2::{
        background, cas,
        config::{Config, wrap_to_u32},
        custom, data, listing,
        merge::merge,
        record::Record,
        store::Store,
    },
    path,
};

const FIELDS: &[Field] = &[
    Field::new(
        "max_versions",
        FieldType::Int,
        "Number of versions to keep. 0 means the setting of the mount.",
    ),
    Field::new("cas_required", FieldType::Bool, "Whether writes need the check-and-set parameter."),
    Field::new(
        "metadata_cas_required",
        FieldType::Bool,
        "Whether writes of metadata need the check-and-set parameter.",
    ),
    Field::new("metadata_cas", FieldType::Int, "Expected current version of the metadata."),
    Field::new(
        "delete_version_after",
        FieldType::Duration,
        "Time after which a version is deleted.",
    ),
    Field::new("custom_metadata", FieldType::Map, "Key-value pairs for users."),
    Field::new("after", FieldType::String, "List names after this one."),
    Field::new("limit", FieldType::Int, "Maximum number of names."),
];

/// Returns the KV version 2 endpoint `metadata/:path*`.
pub(super) fn path() -> Path<Store> {
    Path::new("metadata/:path*")
        .help("Reads and writes the metadata of a secret, and lists secrets.")
        .fields(FIELDS)
        .on(Operation::Read, |store, call, fields| Box::pin(read(store, call, fields)))
        .on(Operation::Update, |store, call, fields| Box::pin(write(store, call, fields)))
        .on(Operation::Patch, |store, call, fields| Box::pin(patch(store, call, fields)))
        .on(Operation::Delete, |store, call, fields| Box::pin(delete(store, call, fields)))
        .on(Operation::List, |store, call, fields| Box::pin(listing::list(store, call, fields)))
        .on(Operation::Scan, |store, call, fields| Box::pin(listing::scan(store, call, fields)))
        .exists(|store, target, fields| Box::pin(data::exists(store, target, fields)))
}

/// Settings of a KV secret that a request changes. `None` keeps a setting.
#[derive(Default)]
struct Change {
    max_versions: Option<u32>,
    cas_required: Option<bool>,
    metadata_cas_required: Option<bool>,
    delete_version_after: Option<u64>,
    custom_metadata: Option<BTreeMap<String, String>>,
}

impl Change {
    /// Parses the settings of a secret that metadata writes and patches treat in the same way.
    fn of(fields: &Fields) -> Result<Self> {
        Ok(Self {
            max_versions: fields.int("max_versions").map(wrap_to_u32),
            cas_required: fields.bool("cas_required"),
            metadata_cas_required: fields.bool("metadata_cas_required"),
            delete_version_after: fields
                .seconds("delete_version_after")
                .map(non_negative)
                .transpose()?,
            custom_metadata: None,
        })
    }

    /// Parses a request that writes a secret's metadata. Custom metadata in the request replaces
    /// all existing custom metadata.
    fn of_write(fields: &Fields) -> Result<Self> {
        let custom_metadata = fields.map("custom_metadata").map(custom::parse).transpose()?;
        Ok(Self { custom_metadata, ..Self::of(fields)? })
    }

    /// Reads the changes to a secret's metadata from a patch request. `null` resets a setting, and
    /// custom metadata is merged.
    fn of_patch(fields: &Fields, given: &Data, before: &Record<Box<RawValue>>) -> Result<Self> {
        let reset = |name| given.get(name).is_some_and(Value::is_null);
        let mut change = Self::of(fields)?;
        if reset("max_versions") {
            change.max_versions = Some(0);
        }
        if reset("cas_required") {
            change.cas_required = Some(false);
        }
        if reset("metadata_cas_required") {
            change.metadata_cas_required = Some(false);
        }
        if reset("delete_version_after") {
            change.delete_version_after = Some(0);
        }
        if reset("custom_metadata") {
            change.custom_metadata = Some(BTreeMap::new());
        }
        if let Some(wanted) = fields.map("custom_metadata") {
            let pairs = before.custom_metadata.iter();
            let mut merged: Data = pairs.map(|(k, v)| (k.clone(), v.as_str().into())).collect();
            merge(&mut merged, wanted);
            change.custom_metadata = Some(custom::parse(&merged)?);
        }
        Ok(change)
    }

    fn is_empty(&self) -> bool {
        self.max_versions.is_none()
            && self.cas_required.is_none()
            && self.metadata_cas_required.is_none()
            && self.delete_version_after.is_none()
            && self.custom_metadata.is_none()
    }

    fn apply(self, call: &Call<'_>, record: &mut Record<Box<RawValue>>) {
        record.max_versions = self.max_versions.unwrap_or(record.max_versions);
        record.cas_required = self.cas_required.unwrap_or(record.cas_required);
        record.metadata_cas_required =
            self.metadata_cas_required.unwrap_or(record.metadata_cas_required);
        record.delete_version_after =
            self.delete_version_after.unwrap_or(record.delete_version_after);
        if let Some(custom_metadata) = self.custom_metadata {
            record.custom_metadata = custom_metadata;
        }
        record.metadata_version += 1;
        record.updated = call.now;
    }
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

async fn read(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let Some(path) = path::secret(fields.str("path"))? else { return Ok(Response::none()) };
    let record = store.load::<serde::de::IgnoredAny>(call.view, path).await?;
    let Some(record) = record else { return Ok(Response::none()) };
    Ok(data::response(record.metadata()))
}

async fn write(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let path = path::writable(fields.str("path"))?;
    let change = Change::of_write(&fields)?;
    if change.is_empty() {
        return Ok(Response::none());
    }
    let config = Config::load(call.view).await?;
    let record = store.load(call.view, path).await?;
    let mut record = record.unwrap_or_else(|| Record::new(call.now));
    cas::check_metadata(fields.int("metadata_cas"), &config, &record)?;
    change.apply(&call, &mut record);
    store.save(call.view, path, &record)?;
    Ok(Response::none())
}

async fn patch(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let path = path::writable(fields.str("path"))?;
    let Some(mut record) = store.load::<Box<RawValue>>(call.view, path).await? else {
        return Ok(data::nothing_to_patch());
    };
    let change = Change::of_patch(&fields, &call.request.data, &record)?;
    if change.is_empty() {
        return Ok(Response::none());
    }
    let config = Config::load(call.view).await?;
    cas::check_metadata(fields.int("metadata_cas"), &config, &record)?;
    change.apply(&call, &mut record);
    store.save(call.view, path, &record)?;
    Ok(Response::none())
}

async fn delete(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    if let Some(path) = path::secret(fields.str("path"))? {
        let versions = store.remove(call.view, path).await?;
        background::remove(call.view, path, versions)?;
    }
    Ok(Response::none())
}
