//! Applies a storage batch as one transaction, usually with one request.
//!
//! The transaction locks all keys that it checks or writes until its commit, absent keys too. A
//! check that does not hold makes its statement fail, so that the database skips the rest of the
//! request. Only then does a second request find out which check it was.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use plugin_api::{Check, Error, Result, Version, Write};

use crate::{
    error::Failure,
    pool::{Job, Session},
    sql::{
        PACKET_BYTES_MAX, SHORT_KEY_BYTES_MAX, TRANSACTION_IDLE_TIME, USUAL_IDLE_TIME, damaged,
        literal, read_only_guard, row_key, take,
    },
    unconfirmed::Unconfirmed,
};

/// Maximum number of keys in a statement. With the longest keys, it still fits into a request.
const STATEMENT_KEYS_MAX: usize = 200;
/// Size of an `INSERT` statement after which the next one begins, in bytes. With one more entry of
/// the maximum size, it still fits into a request.
const INSERT_BYTES: usize = 1 << 20;
/// Bytes of a request that are reserved for the protocol.
const HEADER_BYTES: usize = 1_024;

/// A storage batch. Its output is the index of the first check that fails.
pub(crate) struct Batch {
    pub(crate) table: Arc<str>,
    pub(crate) checks: Vec<Check>,
    pub(crate) writes: Vec<Write>,
    /// Version of all entries that the batch writes.
    pub(crate) version: Version,
    pub(crate) unconfirmed: Arc<Unconfirmed>,
}

/// A storage key, and the version that a check expects. An absent key has none.
type Expected<'a> = (&'a str, Option<&'a Version>);

/// The writes of a batch, by the statement that applies them.
#[derive(Default)]
struct SortedWrites<'a> {
    /// Entries whose key must be absent.
    created: Vec<(&'a str, &'a Bytes)>,
    replaced: Vec<(&'a str, &'a Bytes)>,
    deleted: Vec<&'a str>,
}

impl Job for Batch {
    type Output = Option<usize>;

    async fn run(self, session: &mut Session) -> Result<Option<usize>> {
        // Reads of the written keys wait until `running` is dropped (see `unconfirmed.rs`).
        let mut running = self.unconfirmed.begin(&self.writes);
        let result = self.apply(session).await;
        running.is_confirmed = !result.as_ref().is_err_and(|error| error.maybe_applied);
        result
    }
}

impl Batch {
    /// Repeats the transaction until it commits or a check fails.
    async fn apply(&self, session: &mut Session) -> Result<Option<usize>> {
        let requests = self.transaction();
        loop {
            if let Some((last, others)) = requests.as_deref().and_then(<[String]>::split_last) {
                match commit(session, others, last).await? {
                    None => return Ok(None),
                    Some(failure) if failure.is_contention() => {
                        session.request(&end_transaction("ROLLBACK")).await?;
                        continue;
                    }
                    Some(_failed_check) => (),
                }
            }

            // A check has failed, or the checks contradict each other. If all checks hold again by
            // now, for example because a key was deleted, the transaction is repeated.
            if let Some(index) = self.find_failed_check(session).await? {
                return Ok(Some(index));
            }
        }
    }

    /// Returns the requests of the transaction, or `None` if the checks contradict each other.
    fn transaction(&self) -> Option<Vec<String>> {
        let mut expected = self.expected_versions()?;

        // The last write of a key counts. The order of the keys prevents most deadlocks.
        let last_writes: BTreeMap<&str, &Write> =
            self.writes.iter().map(|write| (write.key(), write)).collect();
        let mut writes = SortedWrites::default();
        for (&key, write) in &last_writes {
            match write {
                // A plain `INSERT` fails if the key exists, so it replaces the check. A locking
                // read would lock the gap in the index, and batches that create neighboring keys
                // would deadlock.
                Write::Put(_, value) if expected.get(key) == Some(&None) => {
                    expected.remove(key);
                    writes.created.push((key, value));
                }
                Write::Put(_, value) => writes.replaced.push((key, value)),
                Write::Delete(_) => writes.deleted.push(key),
            }
        }

        // A checked key that is also written gets an exclusive lock at once. With a shared lock,
        // two batches would deadlock when both write the key.
        let (written, read): (Vec<Expected<'_>>, Vec<Expected<'_>>) =
            expected.into_iter().partition(|(key, _)| last_writes.contains_key(key));

        let mut sql = vec![read_only_guard(TRANSACTION_IDLE_TIME), "START TRANSACTION".to_owned()];
        for (checks, lock) in [(read, "LOCK IN SHARE MODE"), (written, "FOR UPDATE")] {
            sql.extend(checks.chunks(STATEMENT_KEYS_MAX).map(|it| self.check_statement(it, lock)));
        }
        self.add_writes(&mut sql, &writes);
        sql.push(end_transaction("COMMIT"));
        Some(requests(sql))
    }

    /// Returns the expected version of each checked key, or `None` if two checks contradict each other.
    fn expected_versions(&self) -> Option<BTreeMap<&str, Option<&Version>>> {
        let mut expected = BTreeMap::new();
        for check in &self.checks {
            let version = match check {
                Check::Absent(_) => None,
                Check::VersionIs(_, version) => Some(version),
            };
            if *expected.entry(check.key()).or_insert(version) != version {
                return None;
            }
        }
        Some(expected)
    }

    /// Appends the statements that apply the writes.
    fn add_writes(&self, sql: &mut Vec<String>, writes: &SortedWrites<'_>) {
        sql.extend(self.inserts(&writes.created, ""));

        let replace = " ON DUPLICATE KEY UPDATE vault_value = VALUES(vault_value), \
                       version = VALUES(version)";
        sql.extend(self.inserts(&writes.replaced, replace));

        for keys in writes.deleted.chunks(STATEMENT_KEYS_MAX) {
            sql.push(format!(
                "DELETE FROM {} WHERE {}",
                self.table,
                key_condition(keys.iter().copied())
            ));
        }
    }

    /// Returns a statement that locks keys, and fails unless they have the expected versions.
    ///
    /// MySQL can raise an error on a condition only in stored programs. So the statement adds 1 to
    /// the largest integer, `~0`, if a check does not hold. That overflow is an error.
    fn check_statement(&self, checks: &[Expected<'_>], lock: &str) -> String {
        let mut pairs = Vec::new();
        for (key, version) in checks {
            if let Some(version) = version {
                pairs.push(format!("({}, {})", literal(row_key(key)), literal(version.as_bytes())));
            }
        }

        // The checks hold if exactly `count` of the keys exist, and all of these have the expected
        // version. `COUNT` skips the rows that `NULLIF` turns into null.
        let count = pairs.len();
        let mut differs = format!("COUNT(*) <> {count}");
        if count > 0 {
            let is_expected = format!("(vault_key, version) IN ({})", pairs.join(", "));
            differs += &format!(" OR COUNT(NULLIF({is_expected}, 0)) <> {count}");
        }

        let table = &self.table;
        let keys = key_condition(checks.iter().map(|(key, _)| *key));
        format!("SELECT ~0 + ({differs}) FROM {table} FORCE INDEX (PRIMARY) WHERE {keys} {lock}")
    }

    /// Returns the statements that insert entries. Each ends in `suffix`.
    fn inserts(&self, entries: &[(&str, &Bytes)], suffix: &str) -> Vec<String> {
        let table = &self.table;
        let version = literal(self.version.as_bytes());

        let mut statements = Vec::new();
        let mut rows = String::new();
        for (number, (key, value)) in (1..).zip(entries) {
            let is_long = key.len() > SHORT_KEY_BYTES_MAX;
            let long_key = if is_long { literal(key) } else { "NULL".to_owned() };
            let key = literal(row_key(key));
            let value = literal(value);
            let comma = if rows.is_empty() { "" } else { ", " };
            rows += &format!("{comma}({key}, {value}, {version}, {long_key})");

            if rows.len() >= INSERT_BYTES || number == entries.len() {
                let columns = "vault_key, vault_value, version, long_key";
                statements.push(format!("INSERT INTO {table} ({columns}) VALUES {rows}{suffix}"));
                rows.clear();
            }
        }
        statements
    }

    /// Rolls back the open transaction. Returns the index of the first check that fails now.
    async fn find_failed_check(&self, session: &mut Session) -> Result<Option<usize>> {
        let begin =
            ["ROLLBACK", &read_only_guard(TRANSACTION_IDLE_TIME), "START TRANSACTION READ ONLY"];
        let mut sql = begin.map(str::to_owned).to_vec();
        for checks in self.checks.chunks(STATEMENT_KEYS_MAX) {
            let keys = key_condition(checks.iter().map(Check::key));
            sql.push(format!("SELECT vault_key, version FROM {} WHERE {keys}", self.table));
        }
        sql.push(end_transaction("COMMIT"));

        let mut versions = BTreeMap::new();
        for request in requests(sql) {
            for mut row in session.request(&request).await? {
                versions.insert(take(&mut row, 0)?, version(&take(&mut row, 1)?)?);
            }
        }
        Ok(self.checks.iter().position(|check| !check.holds(versions.get(&row_key(check.key())))))
    }
}

/// Converts the content of the column `version`.
pub(crate) fn version(bytes: &[u8]) -> Result<Version> {
    Version::new(bytes).ok_or_else(|| damaged("too long a version"))
}

/// Sends the requests of a transaction, of which the last one commits. Returns the failure if a
/// check or another transaction has prevented the commit. The transaction may then still be open.
async fn commit(session: &mut Session, others: &[String], last: &str) -> Result<Option<Failure>> {
    for request in others {
        if let Err(failure) = session.request(request).await {
            return prevented_or_error(failure, Error::from);
        }
    }

    match session.request(last).await {
        Ok(_rows) => Ok(None),
        Err(failure) => prevented_or_error(failure, Failure::of_commit),
    }
}

/// Returns a failure that a check or another transaction has caused. Converts any other to an error.
fn prevented_or_error(failure: Failure, convert: fn(Failure) -> Error) -> Result<Option<Failure>> {
    if failure.is_contention() || failure.is_failed_check() {
        return Ok(Some(failure));
    }
    Err(convert(failure))
}

/// Returns the statements that end a transaction with `COMMIT` or `ROLLBACK`. They first restore
/// the usual idle timeout of the connection. No statement follows the commit, so no later error can
/// be mistaken for a failed commit.
pub(crate) fn end_transaction(statement: &str) -> String {
    format!("SET wait_timeout = {USUAL_IDLE_TIME}; {statement}")
}

/// Returns the SQL condition for the rows of storage keys.
fn key_condition<'a>(keys: impl Iterator<Item = &'a str>) -> String {
    let literals: Vec<String> = keys.map(|key| literal(row_key(key))).collect();
    format!("vault_key IN ({})", literals.join(", "))
}

/// Joins statements into as few requests as the size of a packet permits.
fn requests(statements: Vec<String>) -> Vec<String> {
    let mut requests: Vec<String> = Vec::new();
    for statement in statements {
        match requests.last_mut() {
            Some(last) if last.len() + statement.len() + HEADER_BYTES <= PACKET_BYTES_MAX => {
                last.push_str("; ");
                last.push_str(&statement);
            }
            _ => requests.push(statement),
        }
    }
    requests
}
