//! Implements the HA lock: a row with its owner and the time at which it expires.
//!
//! Only the clock of the database counts, and each owner sets its own expiry. A lost connection
//! does not free the lock, and a node that was stopped does not keep it. An owner can renew an
//! expired lock until another owner takes it.

use std::{sync::Arc, time::Duration};

use ::sql::lock::{CONNECTIONS_MAX, POLL_INTERVAL, wait_for_next_attempt};
use async_trait::async_trait;
use plugin_api::{ErrorKind, HaLock, Op, Result};
use tokio::time::{Instant, sleep};

use crate::{
    config::Limits,
    connector::Connector,
    error::Failure,
    pool::{Job, Pool, Session},
    sql::{USUAL_IDLE_TIME, literal, read_only_guard},
};

/// SQL expression for the start of the statement, which is after the start of the call. UTC has no
/// daylight saving time.
const NOW: &str = "UTC_TIMESTAMP(6)";

/// An HA lock that is stored in a MySQL table.
pub(crate) struct MysqlLock {
    /// Connections that only the HA lock uses, so that a busy storage does not delay a renewal.
    pool: Arc<Pool>,
    table: String,
}

/// An SQL statement that is a transaction of its own. Its output is whether it has changed a row.
struct Change(String);

impl MysqlLock {
    pub(crate) fn new(connector: Arc<Connector>, limits: Limits, table: String) -> Self {
        // The lock has a small pool of its own.
        let idle = CONNECTIONS_MAX as usize;
        let limits = Limits { connections: CONNECTIONS_MAX, idle, ..limits };
        Self { pool: Pool::new(connector, limits), table }
    }

    /// Runs a statement, and reports whether it has changed a row.
    async fn change(&self, op: Op, sql: &str) -> Result<bool> {
        let run = || self.pool.run(op, Change(sql.to_owned()));
        match run().await {
            // The database may have closed the idle connection.
            Err(error) if error.kind == ErrorKind::Unavailable => run().await.or(Err(error)),
            result => result,
        }
    }
}

#[async_trait]
impl HaLock for MysqlLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let table = &self.table;
        let key = literal(key);
        let owner = literal(owner);

        // The second assignment sees the result of the first one. The statement writes nothing
        // while another owner holds the lock.
        let sql = format!(
            "INSERT INTO {table} (node_job, current_leader, valid_until) \
             VALUES ({key}, {owner}, {}) ON DUPLICATE KEY UPDATE \
             current_leader = IF(valid_until <= {NOW}, {owner}, current_leader), \
             valid_until = IF(current_leader = {owner}, {}, valid_until)",
            expiry(ttl),
            extended(ttl),
        );

        loop {
            let start = Instant::now();
            if self.change(op, &sql).await? {
                return Ok(Some(ttl));
            }
            if !wait_for_next_attempt(op.deadline, start.elapsed(), sleep(POLL_INTERVAL)).await {
                return Ok(None);
            }
        }
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let table = &self.table;
        let until = extended(ttl);
        let row = owned_row(key, owner);

        let sql = format!("UPDATE {table} SET valid_until = {until} WHERE {row}");
        Ok(self.change(op, &sql).await?.then_some(ttl))
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        let sql = format!("DELETE FROM {} WHERE {}", self.table, owned_row(key, owner));
        self.change(op, &sql).await.map(drop)
    }

    fn renews_in_any_order(&self) -> bool {
        true
    }
}

impl Job for Change {
    type Output = bool;

    const IS_REPEATED: bool = true;

    async fn run(self, session: &mut Session) -> Result<bool> {
        let sql = format!("{}; {}", read_only_guard(USUAL_IDLE_TIME), self.0);
        session.request_with_retries(&sql).await.map_err(Failure::of_commit)?;
        Ok(session.has_changed_rows())
    }
}

/// Returns the SQL condition for the row of a lock that has this owner.
fn owned_row(key: &str, owner: &str) -> String {
    format!("node_job = {} AND current_leader = {}", literal(key), literal(owner))
}

/// Returns the SQL expression for the time at which a new lock expires.
fn expiry(ttl: Duration) -> String {
    format!("{NOW} + INTERVAL {} MICROSECOND", ttl.as_nanos().div_ceil(1_000))
}

/// Returns the SQL expression for the time at which an extended lock expires. It is later than the
/// stored time, so that a delayed statement cannot shorten the lock, and the row always changes.
fn extended(ttl: Duration) -> String {
    format!("GREATEST(valid_until + INTERVAL 1 MICROSECOND, {})", expiry(ttl))
}
