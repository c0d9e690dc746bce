//! The settings of the stanza `storage "postgresql" { … }`.

use plugin_api::{Result, Settings};

use crate::{address::Address, error::invalid, query::Tables};

/// Default of `max_parallel`. PostgreSQL accepts 100 connections by default.
const CONNECTIONS_MAX: u32 = 64;
/// Maximum length of a configured table name. Names derived from it are longer, and PostgreSQL cuts
/// names after 63 bytes.
const TABLE_NAME_BYTES_MAX: usize = 55;
/// Settings of OpenBao that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 2] = [
    ("max_connect_retries", "the server waits until the database answers"),
    ("transaction_max_parallel", "max_parallel limits all connections"),
];

/// The settings of the `postgresql` storage.
pub(crate) struct Config {
    pub(crate) address: Address,
    pub(crate) tables: Tables,
    pub(crate) ha_enabled: bool,
    /// Maximum number of database connections for the storage.
    pub(crate) connections_max: u32,
    /// Number of unused database connections that are kept open.
    pub(crate) idle_max: usize,
    /// Whether the storage creates missing PostgreSQL tables.
    pub(crate) creates_tables: bool,
}

impl Config {
    /// Reads the storage's settings. Fails if one is missing, unknown or invalid.
    pub(crate) fn from_settings(mut settings: Settings) -> Result<Self> {
        let address = Address::parse(&settings.require("connection_url")?)?;
        let entries = take_table(&mut settings, "table", "openbao_kv_store")?;
        let locks = take_table(&mut settings, "ha_table", "openbao_ha_locks")?;
        let connections_max = settings.take_number("max_parallel")?;
        let idle_max = settings.take_number("max_idle_connections")?;
        let config = Self {
            address,
            tables: Tables::new(&entries, &locks),
            ha_enabled: settings.take_bool("ha_enabled")?.unwrap_or_default(),
            connections_max: connections_max.unwrap_or(CONNECTIONS_MAX).max(1),
            idle_max: idle_max.unwrap_or(usize::MAX),
            creates_tables: !settings.take_bool("skip_create_table")?.unwrap_or_default(),
        };
        for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
            tracing::warn!("storage \"postgresql\": {warning}");
        }
        settings.finish()?;
        Ok(config)
    }
}

/// Takes a table name from the settings and validates it, because SQL statements contain the name
/// without escaping.
fn take_table(settings: &mut Settings, name: &str, default: &str) -> Result<String> {
    let table = settings.take(name).unwrap_or_else(|| default.to_owned());
    let is_plain = table.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if is_plain && !table.is_empty() && table.len() <= TABLE_NAME_BYTES_MAX {
        return Ok(table);
    }
    Err(invalid(format!(
        "the setting \"{name}\" must consist of 1 to {TABLE_NAME_BYTES_MAX} letters, digits and \
         \"_\"; to choose a schema, add search_path=NAME to the parameters of \"connection_url\""
    )))
}
