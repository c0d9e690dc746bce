//! Reads from the catalog of PostgreSQL which tables exist, and in which form. Writes nothing.

use plugin_api::Result;
use tokio_postgres::{Client, Row, types::Type};

use crate::{connection::Connection, error::convert};

/// SQL query for the fields of [`Table`], in their order. It returns no row if the table `$1` does
/// not exist. The subquery `keys` describes the columns `path` and `key`.
const TABLE: &str = "
    WITH keys AS (
        SELECT attnum, atttypid, collisdeterministic,
            collname IN ('C', 'POSIX') OR collname = 'default' AND (
                SELECT datcollate IN ('C', 'POSIX')
                    AND coalesce(to_jsonb(db) ->> 'datlocprovider', 'c') = 'c'
                FROM pg_database AS db WHERE datname = current_database()
            ) AS is_bytewise, attname
        FROM pg_attribute LEFT JOIN pg_collation ON pg_collation.oid = attcollation
        WHERE attrelid = to_regclass($1) AND attname IN ('path', 'key')
    )
    SELECT relnamespace::regnamespace::text,
        EXISTS (SELECT FROM pg_attribute WHERE attrelid = class.oid AND attname = 'version'),
        (
            SELECT count(*) = 2 FROM keys
            WHERE atttypid IN ('text'::regtype, 'varchar'::regtype) AND collisdeterministic
        ),
        (SELECT count(*) = 2 FROM keys WHERE is_bytewise),
        EXISTS (
            SELECT FROM pg_index
            WHERE indrelid = class.oid AND indisvalid AND indpred IS NULL
                AND indkey[0] = (SELECT attnum FROM keys WHERE attname = 'path')
                AND indkey[1] = (SELECT attnum FROM keys WHERE attname = 'key')
                AND indcollation[0] = '\"C\"'::regcollation AND indcollation[1] = indcollation[0]
        ),
        has_table_privilege(class.oid, 'SELECT'),
        has_table_privilege(class.oid, 'INSERT') AND has_table_privilege(class.oid, 'UPDATE')
            AND has_table_privilege(class.oid, 'DELETE'),
        pg_relation_size(class.oid) > 0
    FROM pg_class AS class WHERE class.oid = to_regclass($1)";

/// SQL query for the fields of [`Login`].
const LOGIN: &str = "
    SELECT quote_ident(current_user), quote_ident(current_schema()), current_setting('search_path'),
        uuid_send(gen_random_uuid())";

/// The form of an existing table. Most fields have a meaning only for a table of entries.
pub(crate) struct Table {
    /// Name of the table's schema, quoted for SQL.
    pub(crate) schema: String,
    /// Whether the table has the column `version`, which Vault and OpenBao do not have.
    pub(crate) has_version: bool,
    /// Whether the columns `path` and `key` are equal only if their bytes are equal.
    pub(crate) has_exact_keys: bool,
    /// Whether the columns `path` and `key` are sorted by their bytes.
    pub(crate) has_byte_order: bool,
    /// Whether an index sorts the columns `path` and `key` with the collation C.
    pub(crate) has_byte_index: bool,
    pub(crate) is_readable: bool,
    pub(crate) is_writable: bool,
    /// Whether the table has rows. If the user may not read it, deleted rows count too.
    pub(crate) has_rows: bool,
}

/// The database user of a connection.
pub(crate) struct Login {
    /// Name of the user, quoted for SQL.
    pub(crate) user: String,
    /// Name of the schema for new tables, quoted for SQL. The schema may not exist yet.
    pub(crate) schema: String,
    /// Whether the schema exists, and the user may use it.
    pub(crate) has_schema: bool,
    /// A random UUID that the database has generated.
    pub(crate) random_id: Vec<u8>,
}

/// Returns the form of a table, or `None` if the user's `search_path` has no such table. `name` is
/// quoted for SQL.
pub(crate) async fn table(connection: &Connection, name: &str) -> Result<Option<Table>> {
    read_table(connection.client(), name).await.map_err(|error| convert(&error))
}

async fn read_table(client: &Client, name: &str) -> Result<Option<Table>, tokio_postgres::Error> {
    let rows = client.query_typed(TABLE, &[(&name, Type::TEXT)]).await?;
    let Some(row) = rows.first() else { return Ok(None) };

    let mut table = Table {
        schema: row.try_get(0)?,
        has_version: row.try_get(1)?,
        has_exact_keys: row.try_get(2)?,
        has_byte_order: row.try_get(3)?,
        has_byte_index: row.try_get(4)?,
        is_readable: row.try_get(5)?,
        is_writable: row.try_get(6)?,
        has_rows: row.try_get(7)?,
    };

    // The query above knows only whether the table uses disk space, which deleted rows do too.
    if table.is_readable {
        let rows = client.query_typed(&format!("SELECT 1 FROM {name} LIMIT 1"), &[]).await?;
        table.has_rows = !rows.is_empty();
    }
    Ok(Some(table))
}

/// Returns the database user of a connection.
pub(crate) async fn login(connection: &Connection) -> Result<Login> {
    let row = connection.client().query_typed_one(LOGIN, &[]).await;
    row.and_then(|row| parse_login(&row)).map_err(|error| convert(&error))
}

/// Converts the row of [`LOGIN`]. If no schema of `search_path` is usable, the schema for new
/// tables is the first one that `search_path` names explicitly.
fn parse_login(row: &Row) -> Result<Login, tokio_postgres::Error> {
    let current_schema: Option<String> = row.try_get(1)?;
    let search_path: &str = row.try_get(2)?;
    let first_named =
        search_path.split(',').map(str::trim).find(|schema| !schema.contains("$user"));

    Ok(Login {
        user: row.try_get(0)?,
        has_schema: current_schema.is_some(),
        schema: current_schema.unwrap_or_else(|| first_named.unwrap_or("public").to_owned()),
        random_id: row.try_get(3)?,
    })
}
