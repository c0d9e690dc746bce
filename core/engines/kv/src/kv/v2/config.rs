//! Settings of a KV version 2 mount. They are defaults for its secrets.

use std::time::Duration;

use logical::{
    Call, Data, Field, FieldType, Fields, Operation, Path, Response, Result, View, duration,
};
use serde::{Deserialize, Serialize};

use crate::entry;

const KEY: &str = "config";

const FIELDS: &[Field] = &[
    Field::new(
        "max_versions",
        FieldType::Int,
        "Number of versions to keep for each secret. 0 means 10.",
    ),
    Field::new("cas_required", FieldType::Bool, "Whether writes need the check-and-set parameter."),
    Field::new(
        "metadata_cas_required",
        FieldType::Bool,
        "Whether writes of metadata need the check-and-set parameter.",
    ),
    Field::new(
        "delete_version_after",
        FieldType::Duration,
        "Time after which a version is deleted. 0 means never; a negative value also overrides secrets.",
    ),
];

/// Settings of a KV version 2 mount.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct Config {
    /// Number of secret versions to keep. 0 means the default.
    pub(super) max_versions: u32,
    /// Whether writes need the check-and-set parameter.
    pub(super) cas_required: bool,
    /// Whether writes of secret metadata need the check-and-set parameter.
    pub(super) metadata_cas_required: bool,
    /// Time in seconds after which a secret version is deleted. 0 means that the secret decides; a
    /// negative number disables deletion for all secrets.
    pub(super) delete_version_after: i64,
}

impl Config {
    /// Loads the settings of a KV version 2 mount. Returns the default if they were never written.
    pub(super) async fn load(view: &dyn View) -> Result<Self> {
        match view.get(KEY).await? {
            Some(value) => entry::decode(KEY, &value),
            None => Ok(Self::default()),
        }
    }
}

/// Returns the KV version 2 endpoint `config`. Its handlers do not use the backend `B`.
pub(super) fn path<B>() -> Path<B> {
    Path::new("config")
        .help("Reads and writes the settings of the mount.")
        .fields(FIELDS)
        .on(Operation::Read, |_, call, _| Box::pin(read(call)))
        .on(Operation::Update, |_, call, fields| Box::pin(write(call, fields)))
}

/// Converts `max_versions` to 32 bits. A negative number wraps around, as in OpenBao.
pub(super) fn wrap_to_u32(number: i64) -> u32 {
    u32::try_from(number.rem_euclid(1 << 32)).unwrap_or(u32::MAX)
}

async fn read(call: Call<'_>) -> Result<Response> {
    let config = Config::load(call.view).await?;
    let sign = if config.delete_version_after < 0 { "-" } else { "" };
    let after = Duration::from_secs(config.delete_version_after.unsigned_abs());
    Ok(Response::data(Data::from_iter([
        ("cas_required".to_owned(), config.cas_required.into()),
        ("delete_version_after".to_owned(), format!("{sign}{}", duration::text(after)).into()),
        ("max_versions".to_owned(), config.max_versions.into()),
        ("metadata_cas_required".to_owned(), config.metadata_cas_required.into()),
    ])))
}

async fn write(call: Call<'_>, fields: Fields) -> Result<Response> {
    let before = Config::load(call.view).await?;
    let config = Config {
        max_versions: fields.int("max_versions").map_or(before.max_versions, wrap_to_u32),
        cas_required: fields.bool("cas_required").unwrap_or(before.cas_required),
        metadata_cas_required: fields
            .bool("metadata_cas_required")
            .unwrap_or(before.metadata_cas_required),
        delete_version_after: fields
            .seconds("delete_version_after")
            .unwrap_or(before.delete_version_after),
    };
    call.view.put(KEY, entry::encode(KEY, &config)?)?;
    Ok(Response::none())
}
