//! Creates the PostgreSQL tables, and adds what is missing to those of Vault and OpenBao.

use std::{sync::Arc, time::Duration};

use plugin_api::{Error, ErrorKind, Result};
use tokio::time::timeout;

use crate::{
    config::Config,
    connection::{Connection, Server},
    error::{convert, invalid},
    query::Tables,
};

/// Maximum time for connecting and looking for the PostgreSQL tables.
const OPEN_TIME: Duration = Duration::from_secs(10);

/// Connects to PostgreSQL and checks that the tables exist. Creates them if the settings allow it.
/// Returns the connection and a random ID.
pub(crate) async fn open(server: &Arc<Server>, config: &Config) -> Result<(Connection, Vec<u8>)> {
    let connect = async {
        let connection = server.connect().await?;
        let (is_complete, id) = check_tables(&connection, config).await?;
        Ok((connection, is_complete, id))
    };
    let (connection, is_complete, id) =
        timeout(OPEN_TIME, connect).await.unwrap_or_else(|_elapsed| {
            let message =
                format!("PostgreSQL did not answer within {OPEN_TIME:?}; check \"connection_url\"");
            Err(Error::new(ErrorKind::Timeout, message))
        })?;
    if is_complete {
        return Ok((connection, id));
    }
    let sql = statements(&config.tables, config.ha_enabled);
    if !config.creates_tables {
        return Err(invalid(format!(
            "tables are missing in the database, and \"skip_create_table\" is set; create them with \
             these statements:\n{sql}"
        )));
    }
    tracing::info!("creating the tables in the PostgreSQL database");
    // The lock makes servers that start at the same time wait for each other.
    let transaction = format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED;
        SELECT pg_advisory_xact_lock(hashtext('{}'));
        {sql}
        COMMIT",
        config.tables.entries
    );
    connection.client().batch_execute(&transaction).await.map_err(|error| {
        let error = convert(&error);
        let message = format!(
            "cannot create the tables: {}; an administrator can create them with these \
             statements:\n{sql}",
            error.message
        );
        Error { message, ..error }
    })?;
    Ok((connection, id))
}

/// Reports whether all required PostgreSQL tables and columns exist. Also returns a random UUID
/// that the database generates.
async fn check_tables(connection: &Connection, config: &Config) -> Result<(bool, Vec<u8>)> {
    let Tables { entries, changes, locks } = &config.tables;
    let lock_column = match config.ha_enabled {
        true => format!(", (to_regclass('{locks}'), 'valid_until')"),
        false => String::new(),
    };
    let sql = format!(
        "SELECT bool_and(EXISTS (
            SELECT FROM pg_attribute WHERE attrelid = wanted.relation AND attname = wanted.attribute
        )), uuid_send(gen_random_uuid())
        FROM (VALUES
            (to_regclass('{entries}'), 'version'),
            (to_regclass('{changes}'), 'keys'){lock_column}
        ) AS wanted (relation, attribute)"
    );
    let row = connection.client().query_one(&sql, &[]).await;
    row.and_then(|row| Ok((row.try_get(0)?, row.try_get(1)?))).map_err(|error| convert(&error))
}

/// Returns the SQL statements that create the missing parts of the database schema.
///
/// The first table and the last one are those of OpenBao, which adds an index on `parent_path`. The
/// column `version` is added to existing entries with a different random value for each.
fn statements(Tables { entries, changes, locks }: &Tables, with_locks: bool) -> String {
    let locks = match with_locks {
        false => String::new(),
        true => format!(
            "\
CREATE TABLE IF NOT EXISTS {locks} (
    ha_key text COLLATE \"C\" PRIMARY KEY,
    ha_identity text COLLATE \"C\" NOT NULL,
    ha_value text COLLATE \"C\",
    valid_until timestamptz NOT NULL
);"
        ),
    };
    let index = changes.replace("_changes", "_changed");
    format!(
        "\
CREATE TABLE IF NOT EXISTS {entries} (
    parent_path text COLLATE \"C\" NOT NULL,
    path text COLLATE \"C\",
    key text COLLATE \"C\",
    value bytea,
    PRIMARY KEY (path, key)
);
ALTER TABLE {entries}
    ADD COLUMN IF NOT EXISTS version bytea NOT NULL DEFAULT uuid_send(gen_random_uuid());
CREATE TABLE IF NOT EXISTS {changes} (transaction xid8 NOT NULL, keys text[] NOT NULL);
CREATE INDEX IF NOT EXISTS {index} ON {changes} (transaction);
INSERT INTO {changes} SELECT '0', '{{}}' WHERE NOT EXISTS (SELECT FROM {changes});
{locks}"
    )
}
