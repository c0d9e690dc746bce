//! The SQL statements of the PostgreSQL storage. Each one is a transaction of its own.

/// Number of transactions whose changed keys are kept for [`Query::Changes`].
const CHANGES_KEPT: u32 = 100_000;
/// Maximum number of keys that one call of the change feed reports.
pub(crate) const CHANGED_KEYS_MAX: usize = 10_000;

/// The names of the PostgreSQL tables.
#[derive(Clone)]
pub(crate) struct Tables {
    /// Name of the table with the keys and values.
    pub(crate) entries: String,
    /// Name of the table with the keys that each transaction has changed.
    pub(crate) changes: String,
    /// Name of the table with the HA locks.
    pub(crate) locks: String,
}

impl Tables {
    /// Returns the names of all PostgreSQL tables. The settings contain `entries` and `locks`.
    pub(crate) fn new(entries: &str, locks: &str) -> Self {
        let quoted = |name: &str| format!("\"{name}\"");
        let changes = quoted(&format!("{entries}_changes"));
        Self { entries: quoted(entries), changes, locks: quoted(locks) }
    }
}

/// An SQL statement that the provider sends to PostgreSQL.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(crate) enum Query {
    /// SQL query that reads the storage entry `$2` in the folder `$1`.
    Get,
    /// SQL query that lists a storage folder. The function `list` explains the arguments.
    List,
    /// SQL statement that applies a batch without deletions, the most frequent kind of batch.
    Put,
    /// SQL statement that applies a storage batch, including deletions.
    Apply,
    /// SQL query for the storage keys that were changed after the database snapshot `$1`.
    Changes,
    /// SQL statement that deletes old rows from the table of changed keys.
    TrimChanges,
    /// Acquires the lock `$1` for the owner `$2` and `$3` milliseconds, if it is free.
    Acquire,
    /// Extends the HA lock, if the owner holds it.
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
        let Tables { entries, locks, .. } = tables;
        match self {
            Self::Get => {
                format!("SELECT value, version FROM {entries} WHERE path = $1 AND key = $2")
            }
            Self::List => list(entries),
            Self::Put => apply(tables, ""),
            Self::Apply => apply(tables, &delete(entries)),
            Self::Changes => changes(&tables.changes),
            Self::TrimChanges => trim_changes(&tables.changes),
            Self::Acquire => acquire(locks),
            Self::Renew => format!(
                "UPDATE {locks} SET valid_until = clock_timestamp() + $3 * interval '1 millisecond'
                WHERE ha_key = $1 AND ha_identity = $2 AND valid_until > clock_timestamp()
                RETURNING 1"
            ),
            Self::Release => {
                format!("DELETE FROM {locks} WHERE ha_key = $1 AND ha_identity = $2")
            }
        }
    }
}

/// Returns the SQL that lists the folder `$1`. Reads one index entry for each child, because it
/// continues after the last descendant of each subfolder. (`0` follows `/` in ASCII.)
///
/// The subfolders are searched in the paths between `$2` and `$3`. Only names after `$4` are
/// returned, and at most `$5`.
fn list(entries: &str) -> String {
    let next = |after: &str| {
        format!(
            "SELECT (
                SELECT split_part(substr(path, length($1::text) + 1), '/', 1)
                FROM {entries} WHERE path > {after} AND path < $3 ORDER BY path LIMIT 1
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
            (SELECT key AS name FROM {entries} WHERE path = $1 AND key > $4 ORDER BY key LIMIT $5)
            UNION ALL
            (SELECT name || '/' FROM subfolder WHERE name IS NOT NULL LIMIT $5)
        ) AS child ORDER BY name COLLATE \"C\" LIMIT $5",
        first = next("$2"),
        next = next("$1 || subfolder.name || '0'"),
    )
}

/// Returns the SQL that applies a batch if its checks hold. The statement returns the number of the
/// first failed check, counted from 1.
///
/// - `$1`, `$2`, `$3`: folder, name and version of each check. The version of an absent key is
///   null.
/// - `$4` to `$7`: parent folder, folder, name and value of each entry to write.
/// - `$8`: new version. `$9`: all changed keys, or null if there are none.
///
/// The subqueries prevent other plans than index scans.
fn apply(Tables { entries, changes, .. }: &Tables, delete: &str) -> String {
    format!(
        "WITH failed AS MATERIALIZED (
            SELECT min(number) AS number
            FROM unnest($1::text[], $2::text[], $3::bytea[])
                WITH ORDINALITY AS expected (path, key, version, number)
            WHERE expected.version IS DISTINCT FROM (
                SELECT version FROM {entries} AS present
                WHERE present.path = expected.path AND present.key = expected.key
            )
        ), written AS (
            INSERT INTO {entries} (parent_path, path, key, value, version)
            SELECT put.*, $8 FROM unnest($4::text[], $5::text[], $6::text[], $7::bytea[]) AS put
            WHERE (SELECT number FROM failed) IS NULL
            ON CONFLICT (path, key)
            DO UPDATE SET value = excluded.value, version = excluded.version
        ){delete}, changed AS (
            INSERT INTO {changes} (transaction, keys)
            SELECT pg_current_xact_id(), $9::text[]
            WHERE (SELECT number FROM failed) IS NULL AND $9 IS NOT NULL
        )
        SELECT number FROM failed"
    )
}

/// Returns the SQL clause that deletes the storage entries with the folders `$10` and the names
/// `$11`.
fn delete(entries: &str) -> String {
    format!(
        ", deleted AS (
            DELETE FROM {entries} WHERE ctid = ANY (ARRAY(
                SELECT (
                    SELECT ctid FROM {entries} AS present
                    WHERE present.path = gone.path AND present.key = gone.key
                )
                FROM unnest($10::text[], $11::text[]) AS gone (path, key)
                WHERE (SELECT number FROM failed) IS NULL
            ))
        )"
    )
}

/// Returns the SQL query for the current snapshot, whether changes are missing, and the changed
/// keys.
///
/// A snapshot is a cursor: it tells exactly which transactions were visible, even if they commit in
/// another order than they began. A deleted change is older than all that remain. So none is
/// missing if the oldest one that remains is older than all transactions that the snapshot did not
/// see.
fn changes(changes: &str) -> String {
    format!(
        "SELECT pg_current_snapshot()::text,
            coalesce(
                (SELECT transaction FROM {changes} ORDER BY transaction LIMIT 1)
                    > pg_snapshot_xmin(seen)
                OR pg_snapshot_xmax(seen) > pg_snapshot_xmax(pg_current_snapshot()),
                false
            ),
            ARRAY(
                SELECT unnest(keys) FROM {changes}
                WHERE transaction >= pg_snapshot_xmin(seen)
                    AND transaction < pg_snapshot_xmax(pg_current_snapshot())
                    AND NOT pg_visible_in_snapshot(transaction, seen)
                LIMIT {CHANGED_KEYS_MAX} + 1
            )
        FROM (SELECT $1::text::pg_snapshot AS seen) AS cursor"
    )
}

fn trim_changes(changes: &str) -> String {
    format!(
        "DELETE FROM {changes} WHERE transaction < (
            SELECT transaction FROM {changes}
            WHERE transaction < pg_snapshot_xmin(pg_current_snapshot())
            ORDER BY transaction DESC OFFSET {CHANGES_KEPT} LIMIT 1
        )"
    )
}

/// Returns the statement that acquires the HA lock. It writes nothing while another owner holds the
/// lock, so that waiting nodes cause no load.
fn acquire(locks: &str) -> String {
    format!(
        "INSERT INTO {locks} (ha_key, ha_identity, ha_value, valid_until)
        SELECT $1, $2, '', clock_timestamp() + $3 * interval '1 millisecond'
        WHERE NOT EXISTS (
            SELECT FROM {locks}
            WHERE ha_key = $1 AND ha_identity <> $2 AND valid_until > clock_timestamp()
        )
        ON CONFLICT (ha_key) DO UPDATE
        SET ha_identity = excluded.ha_identity, ha_value = '', valid_until = excluded.valid_until
        RETURNING 1"
    )
}
