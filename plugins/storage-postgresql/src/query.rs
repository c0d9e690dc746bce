//! The SQL statements of the PostgreSQL storage. Each one is a transaction of its own.

/// SQL condition that makes a statement fail with a division by zero unless it is serializable. A
/// pooler could run the statement in a session that lacks the settings of `session.rs`.
const SERIALIZABLE: &str =
    "1 / (current_setting('transaction_isolation') = 'serializable')::int = 1";
/// Channel on which an owner announces that it has released an HA lock. The owner writes this name
/// to the column `ha_value`. The column is empty if the owner runs a version that announces
/// nothing.
pub(crate) const RELEASES: &str = "strongroom_lock_released";
/// SQL expression for the time at which an HA lock expires.
const EXPIRY: &str = "clock_timestamp() + $3 * interval '1 millisecond'";

/// The names of the PostgreSQL tables, quoted for SQL.
#[derive(Clone)]
pub(crate) struct Tables {
    /// Name of the table with the keys and values.
    pub(crate) entries: String,
    /// Name of the table with the HA locks.
    pub(crate) locks: String,
}

impl Tables {
    pub(crate) fn new(entries: &str, locks: &str) -> Self {
        let quoted = |name: &str| format!("\"{name}\"");
        Self { entries: quoted(entries), locks: quoted(locks) }
    }
}

/// An SQL statement that the provider sends to PostgreSQL.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(crate) enum Query {
    /// SQL query that reads the storage entry `$2` in the folder `$1`.
    Get,
    /// SQL query that lists a storage folder. The function `list` explains the arguments.
    List,
    /// SQL query that lists a storage folder in a table whose columns have the order of a language.
    ListWithCollation,
    /// SQL statement that applies a batch without deletions, the most frequent kind of batch.
    Put,
    /// SQL statement that applies a storage batch, including deletions.
    Apply,
    /// Acquires the lock `$1` for the owner `$2` and `$3` milliseconds, if it is free.
    Acquire,
    /// Extends the HA lock, unless another owner has taken it. A late statement cannot shorten it.
    Renew,
    /// Deletes the HA lock, if the owner holds it.
    Release,
}

impl Query {
    /// Reports whether the SQL statement writes data that the caller depends on: storage entries or
    /// HA locks.
    pub(crate) fn is_write(self) -> bool {
        matches!(self, Self::Put | Self::Apply | Self::Acquire | Self::Renew | Self::Release)
    }

    pub(crate) fn sql(self, tables: &Tables) -> String {
        let Tables { entries, locks } = tables;

        match self {
            Self::Get => {
                format!(
                    "SELECT value, version FROM {entries}
                WHERE path = $1 AND key = $2 AND {SERIALIZABLE}"
                )
            }
            Self::List => list(entries, ""),
            Self::ListWithCollation => list(entries, " COLLATE \"C\""),
            Self::Put => apply(entries, ""),
            Self::Apply => apply(entries, &delete(entries)),
            Self::Acquire => acquire(locks),
            Self::Renew => format!(
                "UPDATE {locks} SET valid_until = greatest(valid_until, {EXPIRY})
                WHERE ha_key = $1 AND ha_identity = $2
                RETURNING 1"
            ),
            Self::Release => format!("DELETE FROM {locks} WHERE ha_key = $1 AND ha_identity = $2"),
        }
    }
}

/// Returns the SQL that lists the folder `$1`. Reads one index entry for each child, because it
/// continues after the last descendant of each subfolder. (`0` follows `/` in ASCII.)
///
/// The subfolders are searched in the paths between `$2` and `$3`. Only names after `$4` are
/// returned, and at most `$5`. `collation` makes the columns compare by their bytes.
fn list(entries: &str, collation: &str) -> String {
    let path = format!("path{collation}");
    let key = format!("key{collation}");
    let subfolder_after = |after: &str| {
        format!(
            "SELECT (
                SELECT split_part(substr({path}, length($1::text) + 1), '/', 1)
                FROM {entries} WHERE {path} > {after} AND {path} < $3 ORDER BY {path} LIMIT 1
            )"
        )
    };

    format!(
        "WITH RECURSIVE subfolder (name) AS (
            {first}
            UNION ALL
            {next} FROM subfolder WHERE subfolder.name IS NOT NULL
        )
        SELECT name FROM (
            (
                SELECT {key} AS name FROM {entries}
                WHERE {path} = $1 AND {key} > $4 AND {SERIALIZABLE} ORDER BY {key} LIMIT $5
            )
            UNION ALL
            (SELECT name || '/' FROM subfolder WHERE name IS NOT NULL LIMIT $5)
        ) AS child ORDER BY name COLLATE \"C\" LIMIT $5",
        first = subfolder_after("$2"),
        next = subfolder_after("$1 || subfolder.name || '0'"),
    )
}

/// Returns the SQL that applies a batch if its checks hold. The statement returns the number of the
/// first failed check, counted from 1.
///
/// - `$1`, `$2`, `$3`: folder, name and version of each check. The version of an absent key is
///   null.
/// - `$4` to `$7`: parent folder, folder, name and value of each entry to write.
/// - `$8`: new version.
///
/// The lookups are written as subqueries, so that the planner can only use index scans.
fn apply(entries: &str, delete: &str) -> String {
    format!(
        "WITH failed AS MATERIALIZED (
            SELECT min(number) AS number
            FROM unnest($1::text[], $2::text[], $3::bytea[])
                WITH ORDINALITY AS expected (path, key, version, number)
            WHERE {SERIALIZABLE} AND expected.version IS DISTINCT FROM (
                SELECT version FROM {entries} AS present
                WHERE present.path = expected.path AND present.key = expected.key
            )
        ), written AS (
            INSERT INTO {entries} (parent_path, path, key, value, version)
            SELECT put.*, $8 FROM unnest($4::text[], $5::text[], $6::text[], $7::bytea[]) AS put
            WHERE (SELECT number FROM failed) IS NULL
            ON CONFLICT (path, key)
            DO UPDATE SET value = excluded.value, version = excluded.version
        ){delete}
        SELECT number FROM failed"
    )
}

/// Returns the SQL clause that deletes the storage entries with the folders `$9` and the names
/// `$10`.
fn delete(entries: &str) -> String {
    format!(
        ", deleted AS (
            DELETE FROM {entries} WHERE ctid = ANY (ARRAY(
                SELECT (
                    SELECT ctid FROM {entries} AS present
                    WHERE present.path = gone.path AND present.key = gone.key
                )
                FROM unnest($9::text[], $10::text[]) AS gone (path, key)
                WHERE (SELECT number FROM failed) IS NULL
            ))
        )"
    )
}

/// Returns the statement that acquires the HA lock. If it succeeds, it returns no row.
///
/// If another owner holds the lock, it writes nothing and returns one row. That row has the seconds
/// until the lock expires, or null if the owner will not announce its release.
fn acquire(locks: &str) -> String {
    format!(
        "WITH other AS MATERIALIZED (
            SELECT ha_value, valid_until FROM {locks}
            WHERE ha_key = $1 AND ha_identity <> $2 AND valid_until > clock_timestamp()
        ), acquired AS (
            INSERT INTO {locks} AS present (ha_key, ha_identity, ha_value, valid_until)
            SELECT $1, $2, '{RELEASES}', {EXPIRY}
            WHERE {SERIALIZABLE} AND NOT EXISTS (SELECT FROM other)
            ON CONFLICT (ha_key) DO UPDATE
            SET ha_identity = excluded.ha_identity, ha_value = excluded.ha_value,
                valid_until = greatest(present.valid_until, excluded.valid_until)
        )
        SELECT CASE WHEN ha_value = '{RELEASES}'
            THEN date_part('epoch', valid_until - clock_timestamp())
        END FROM other"
    )
}
