//! Checks the PostgreSQL tables, and creates what is missing. Refuses the data of Vault and
//! OpenBao before the first write.

use std::time::Duration;

use plugin_api::{Error, ErrorKind, Result};
use tokio::time::timeout;

use crate::{
    catalog::{self, Login, Table},
    config::Config,
    connection::Connection,
    error::convert,
    query::{Query, Tables},
};

/// Maximum time for looking at the PostgreSQL tables.
const INSPECT_TIME: Duration = Duration::from_secs(30);
/// Default name of the table of entries in Vault, quoted for SQL.
const VAULT_TABLE: &str = "\"vault_kv_store\"";

/// The checked tables of a storage.
pub(crate) struct Schema {
    /// The query that lists a folder of these tables.
    pub(crate) list: Query,
    /// A random UUID that the database has generated.
    pub(crate) random_id: Vec<u8>,
}

/// What the database contains before the storage changes anything.
struct Found {
    login: Login,
    entries: Option<Table>,
    locks: Option<Table>,
}

/// Checks the tables. Creates missing ones if the settings allow it.
pub(crate) async fn open(connection: &Connection, config: &Config) -> Result<Schema> {
    let inspected = timeout(INSPECT_TIME, inspect(connection, config)).await;
    let found = inspected.map_err(|_elapsed| {
        let message = format!(
            "PostgreSQL did not answer within {INSPECT_TIME:?}; check whether another session \
             locks the tables"
        );
        Error::new(ErrorKind::Timeout, message)
    })??;

    create_missing(connection, config, &found).await?;
    check_privileges(&found, config)?;

    let list = match &found.entries {
        Some(table) if !table.has_byte_order => {
            if !table.has_byte_index {
                add_byte_index(connection, config, table).await;
            }
            Query::ListWithCollation
        }
        _ => Query::List,
    };
    Ok(Schema { list, random_id: found.login.random_id })
}

/// Creates the missing tables and columns. The error has the statements for an administrator.
async fn create_missing(connection: &Connection, config: &Config, found: &Found) -> Result<()> {
    let missing = missing_tables(found, config);
    if missing.is_empty() {
        return Ok(());
    }

    let script = script(found, config, &missing);
    if !config.creates_tables {
        let remedy = format!("create them with these statements:\n{script}");
        return Err(Error::missing_tables("the database", &remedy));
    }

    tracing::info!("creating the tables in the PostgreSQL database");
    change_schema(connection, &config.tables, &missing).await.map_err(|error| {
        let message = format!(
            "cannot create the tables: {error}; an administrator can create them with these \
             statements:\n{script}"
        );
        Error { message, ..error }
    })
}

/// Reads the form of the tables. Fails if the storage must not use them.
async fn inspect(connection: &Connection, config: &Config) -> Result<Found> {
    let name = &config.tables.entries;
    let entries = catalog::table(connection, name).await?;
    // This server adds the column `version` before it writes its first entry. So rows without that
    // column come from Vault or OpenBao.
    if entries.as_ref().is_some_and(|table| table.has_rows && !table.has_version) {
        return Err(foreign_data_error(name));
    }

    // With the default name, the operator may expect the server to use Vault's default table.
    if config.has_default_table && !entries.as_ref().is_some_and(|table| table.has_rows) {
        match catalog::table(connection, VAULT_TABLE).await?.filter(|table| table.has_rows) {
            Some(table) if !table.has_version => return Err(foreign_data_error(VAULT_TABLE)),
            Some(_) => {
                return Err(Error::config(format!(
                    "the table {VAULT_TABLE} has entries, and the default table {name} has none; \
                     nothing was changed. Set \"table\" to the table that the server shall use"
                )));
            }
            None => (),
        }
    }

    if entries.as_ref().is_some_and(|table| !table.has_exact_keys) {
        return Err(Error::config(format!(
            "the table {name} cannot be used, because its columns path and key are missing or \
             treat different names as equal; set another \"table\", or change the columns:\n\
             ALTER TABLE {name} ALTER path TYPE text COLLATE \"C\", \
             ALTER key TYPE text COLLATE \"C\";"
        )));
    }

    let locks = match config.ha_enabled {
        true => catalog::table(connection, &config.tables.locks).await?,
        false => None,
    };
    Ok(Found { login: catalog::login(connection).await?, entries, locks })
}

fn foreign_data_error(table: &str) -> Error {
    Error::config(format!(
        "the table {table} contains data of Vault or OpenBao, which this server cannot use; \
         nothing was changed. To start with an empty storage, use another database, or set \
         \"table\" and \"ha_table\" to new names. \"strongroom operator import\" moves the data there"
    ))
}

/// Returns the SQL statements that create the missing tables and columns.
///
/// There is no `CREATE TABLE IF NOT EXISTS` for a table that exists. That table may be in a later
/// schema of `search_path`, and the statement would hide it behind an empty table in the first
/// schema.
fn missing_tables(found: &Found, config: &Config) -> String {
    let Tables { entries, locks } = &config.tables;
    let mut sql = String::new();

    if found.entries.is_none() {
        sql += &format!(
            "\
CREATE TABLE IF NOT EXISTS {entries} (
    parent_path text COLLATE \"C\" NOT NULL,
    path text COLLATE \"C\",
    key text COLLATE \"C\",
    value bytea,
    PRIMARY KEY (path, key)
);\n"
        );
    }

    if !found.entries.as_ref().is_some_and(|table| table.has_version) {
        sql += &format!(
            "\
ALTER TABLE {entries}
    ADD COLUMN IF NOT EXISTS version bytea NOT NULL DEFAULT uuid_send(gen_random_uuid());\n"
        );
    }

    if config.ha_enabled && found.locks.is_none() {
        sql += &format!(
            "\
CREATE TABLE IF NOT EXISTS {locks} (
    ha_key text COLLATE \"C\" PRIMARY KEY,
    ha_identity text COLLATE \"C\" NOT NULL,
    ha_value text COLLATE \"C\",
    valid_until timestamptz NOT NULL
);\n"
        );
    }
    sql
}

/// Returns a script for an administrator, who has another user and another `search_path`. It runs
/// `statements`, and grants the user of the storage all that it needs.
fn script(found: &Found, config: &Config, statements: &str) -> String {
    let Login { user, schema, has_schema, .. } = &found.login;
    let mut sql = String::new();
    if !has_schema {
        sql += &format!("CREATE SCHEMA IF NOT EXISTS {schema};\n");
        sql += &format!("GRANT USAGE ON SCHEMA {schema} TO {user};\n");
    }

    let mut path = vec![schema.as_str()];
    path.extend([&found.entries, &found.locks].into_iter().flatten().map(|it| it.schema.as_str()));
    path.dedup();

    let Tables { entries, locks } = &config.tables;
    let tables = if config.ha_enabled { format!("{entries}, {locks}") } else { entries.clone() };
    format!(
        "{sql}SET search_path TO {};\n{statements}\
         GRANT SELECT, INSERT, UPDATE, DELETE ON {tables} TO {user};",
        path.join(", ")
    )
}

/// Fails if the user may not read a table, and warns if the user may not change it.
fn check_privileges(found: &Found, config: &Config) -> Result<()> {
    let tables = || [&found.entries, &found.locks].into_iter().flatten();
    if tables().all(|table| table.is_readable && table.is_writable) {
        return Ok(());
    }

    let message = format!(
        "the database user lacks privileges on the tables; an administrator can grant them with \
         these statements:\n{}",
        script(found, config, "")
    );
    if found.entries.as_ref().is_some_and(|table| !table.is_readable) {
        return Err(Error::new(ErrorKind::PermissionDenied, message));
    }
    tracing::warn!("storage \"postgresql\": {message}");
    Ok(())
}

/// Creates the index that listings need if the primary key has the order of a language. Without the
/// index, listings are correct but slow.
async fn add_byte_index(connection: &Connection, config: &Config, table: &Table) {
    let entries = &config.tables.entries;
    let sql = format!(
        "CREATE INDEX IF NOT EXISTS \"{}_c_order\" ON {}.{entries} \
         (path COLLATE \"C\", key COLLATE \"C\");",
        entries.trim_matches('"'),
        table.schema
    );

    let reason = if config.creates_tables {
        tracing::info!("creating an index for listings, because {entries} lacks COLLATE \"C\"");
        let Err(error) = change_schema(connection, &config.tables, &sql).await else { return };
        error.message
    } else {
        "\"skip_create_table\" is set".to_owned()
    };
    tracing::warn!(
        "storage \"postgresql\": each listing reads the whole table {entries}, because the table \
         lacks COLLATE \"C\" and no index can be added ({reason}); an administrator can add it: \
         {sql}"
    );
}

/// Runs SQL statements that change the schema, as one transaction.
async fn change_schema(connection: &Connection, tables: &Tables, sql: &str) -> Result<()> {
    // The lock makes servers that start at the same time wait for each other.
    let transaction = format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED;
        SELECT pg_advisory_xact_lock(hashtext('{}'));
        {sql}
        COMMIT",
        tables.entries
    );

    let client = connection.client();
    let Err(error) = client.batch_execute(&transaction).await else { return Ok(()) };
    // If this fails too, the connection is lost, and the pool does not use it.
    let _ = client.batch_execute("ROLLBACK").await;
    Err(convert(&error))
}
