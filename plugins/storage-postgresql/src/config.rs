//! The settings of the stanza `storage "postgresql" { … }`.

use plugin_api::{
    Declaration, Error, Result, Secret, Setting, Settings,
    settings::{optional, required},
};

use crate::query::Tables;

/// Maximum length of a configured table name. Names derived from it are longer, and PostgreSQL cuts
/// names after 63 bytes.
const TABLE_NAME_BYTES_MAX: usize = 55;
/// Settings of OpenBao that are accepted without effect, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 4] = [
    ("max_connect_retries", "the server waits until the database answers"),
    ("transaction_max_parallel", "max_parallel limits all connections"),
    ("aws_db_region", "the identities of cloud providers are not supported"),
    ("azure_client_id", "the identities of cloud providers are not supported"),
];
/// Settings that protect the connection only as parameters of `connection_url`, with the names of
/// these parameters.
const MISPLACED: [(&str, &str); 9] = [
    ("sslmode", "sslmode"),
    ("ssl_mode", "sslmode"),
    ("sslrootcert", "sslrootcert"),
    ("sslcert", "sslcert"),
    ("sslkey", "sslkey"),
    ("channel_binding", "channel_binding"),
    ("tls_ca_file", "sslrootcert"),
    ("tls_cert_file", "sslcert"),
    ("tls_key_file", "sslkey"),
];

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A PostgreSQL database that all nodes share.", SETTINGS);

const SETTINGS: &[Setting] = &[
    required(
        "connection_url",
        "The database, such as postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full.",
    )
    .secret(),
    optional("table", "The table for the entries.").or("openbao_kv_store"),
    optional("ha_table", "The table for the locks.").or("openbao_ha_locks"),
    optional("ha_enabled", "Enables the HA lock.").or("false"),
    optional(
        "skip_create_table",
        "Leaves the schema alone. If a table is missing, startup fails and prints the SQL.",
    )
    .or("false"),
    // PostgreSQL accepts 100 connections by default.
    optional("max_parallel", "The connection limit. The HA lock uses two more.").or("64"),
    optional("max_idle_connections", "The idle connection limit. All but one close after 10 s."),
];

/// The settings of the `postgresql` storage.
pub(crate) struct Config {
    pub(crate) url: Secret<String>,
    pub(crate) tables: Tables,
    /// Whether the setting `table` is missing.
    pub(crate) has_default_table: bool,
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
        settings.declare(SETTINGS);
        let url = Secret::new(take_url(&mut settings)?);
        refuse_lost_protection(&mut settings)?;

        let entries = take_table(&mut settings, "table")?;
        let locks = settings.require_with("ha_table", take_table)?;
        let connections_max = settings.require_with("max_parallel", Settings::take_limit)?;
        let idle_max = settings.take_number::<i128>("max_idle_connections")?;

        let config = Self {
            url,
            has_default_table: entries.is_none(),
            tables: Tables::new(&entries.unwrap_or(settings.require("table")?), &locks),
            ha_enabled: settings.require_bool("ha_enabled")?,
            connections_max: u32::try_from(connections_max).unwrap_or(u32::MAX),
            // As in Vault, a negative number keeps no connection.
            idle_max: idle_max.map_or(usize::MAX, |it| usize::try_from(it).unwrap_or_default()),
            creates_tables: !settings.require_bool("skip_create_table")?,
        };

        for warning in settings.take_without_effect(&WITHOUT_EFFECT) {
            tracing::warn!("storage \"postgresql\": {warning}");
        }
        settings.finish()?;
        Ok(config)
    }
}

/// Takes `connection_url`. It may be missing if variables of libpq select the database.
pub(crate) fn take_url(settings: &mut Settings) -> Result<String> {
    let variables = ["PGHOST", "PGHOSTADDR", "PGPORT", "PGDATABASE", "PGUSER", "PGSERVICE"];
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());

    match settings.take("connection_url") {
        Some(url) => Ok(url),
        None if variables.into_iter().any(is_set) => Ok(String::new()),
        None => Err(Error::config(
            "the setting \"connection_url\" is missing; set it, or variables such as PGHOST",
        )),
    }
}

/// Fails for settings that ask for TLS or a kind of login, but would have no effect. Only warns if
/// such a setting asks for no protection.
fn refuse_lost_protection(settings: &mut Settings) -> Result<()> {
    for (name, parameter) in MISPLACED {
        let Some(value) = settings.take_filled(name) else { continue };
        let message = format!(
            "the setting \"{name}\" has no effect; put it into \"connection_url\" as the \
             parameter {parameter}"
        );
        if !["disable", "allow", "prefer"].contains(&value.as_str()) {
            return Err(Error::config(message));
        }
        tracing::warn!("storage \"postgresql\": {message}");
    }

    match settings.take_filled("auth_mode").as_deref() {
        None | Some("standard") => Ok(()),
        Some(_) => Err(Error::config(
            "the setting \"auth_mode\" must be \"standard\", because the identities of cloud \
             providers are not supported; log in with a password or a client certificate",
        )),
    }
}

/// Takes a table name from the settings and validates it, because SQL statements contain the name
/// without escaping.
fn take_table(settings: &mut Settings, name: &str) -> Result<Option<String>> {
    let Some(table) = settings.take(name) else { return Ok(None) };
    let is_plain = table.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if is_plain && !table.is_empty() && table.len() <= TABLE_NAME_BYTES_MAX {
        return Ok(Some(table));
    }
    Err(Error::config(format!(
        "the setting \"{name}\" must consist of 1 to {TABLE_NAME_BYTES_MAX} letters, digits and \
         \"_\"; to choose a schema, add search_path=NAME to the parameters of \"connection_url\""
    )))
}
