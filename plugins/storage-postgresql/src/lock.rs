//! Implements the HA lock: a row with its owner and the time at which it expires.
//!
//! Only the clock of the database counts. A lost connection does not free the lock, and a node that
//! was stopped does not keep it.
//!
//! A waiting node sleeps until the lock expires, or until `NOTIFY` announces its release. It polls
//! if the owner or the connection does not support that.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{HaLock, Op, Result};
use sql::lock::{CONNECTIONS_MAX, POLL_INTERVAL, wait_for_next_attempt};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_postgres::Row;

use crate::{
    hosts::Hosts,
    pool::Pool,
    query::{Query, RELEASES, Tables},
};

/// Time after a failed `LISTEN` in which a waiting node only polls.
const LISTEN_PAUSE: Duration = Duration::from_secs(60);

/// An HA lock that is stored in a PostgreSQL table.
pub(crate) struct PostgresqlLock {
    /// Database connections that only the HA lock uses, so that a busy storage does not delay a
    /// renewal.
    pool: Arc<Pool>,
    /// Notifications of the connection that listens for releases.
    releases: Mutex<Option<watch::Receiver<()>>>,
    listen_failed_at: Mutex<Option<Instant>>,
}

impl PostgresqlLock {
    pub(crate) fn new(hosts: Arc<Hosts>, tables: Tables) -> Self {
        let pool = Pool::new(hosts, tables, CONNECTIONS_MAX, CONNECTIONS_MAX as usize);
        Self { pool, releases: Mutex::default(), listen_failed_at: Mutex::default() }
    }

    /// Runs [`Query::Acquire`] or [`Query::Renew`], and returns its row, if there is one. The
    /// database adds `ttl` to a time after the start of the call.
    async fn extend(
        &self,
        op: Op,
        query: Query,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Row>> {
        let milliseconds = ttl.as_secs_f64() * 1_000.0;
        Ok(self.pool.query(op, query, &[&key, &owner, &milliseconds]).await?.pop())
    }

    /// Returns a receiver of all releases from now on, if a connection listens for them.
    fn subscribe(&self) -> Option<watch::Receiver<()>> {
        let mut releases = self.releases.lock().clone()?;
        releases.mark_unchanged();
        releases.has_changed().is_ok().then_some(releases)
    }

    /// Waits until the lock of another owner may be free. `other` is the row of [`Query::Acquire`].
    /// `releases` must have been subscribed before that statement, so that it misses no release.
    ///
    /// Without `releases`, this call starts to listen, and the caller tries the lock again. If
    /// listening has failed recently, it polls instead.
    async fn wait_until_maybe_free(&self, other: Row, releases: Option<watch::Receiver<()>>) {
        // Null means that the owner does not announce its release, so this node polls.
        let Ok(Some(seconds)) = other.try_get(0) else { return sleep(POLL_INTERVAL).await };

        if let Some(mut releases) = releases {
            let time_left = Duration::try_from_secs_f64(seconds).unwrap_or_default();
            timeout(time_left, releases.changed()).await.ok();
            return;
        }

        if self.listen_failed_at.lock().is_some_and(|time| time.elapsed() < LISTEN_PAUSE) {
            return sleep(POLL_INTERVAL).await;
        }

        // The `NOTIFY` tests the delivery, because a compatible database may accept both
        // statements, but deliver nothing.
        match self.pool.signal(&format!("LISTEN {RELEASES}; NOTIFY {RELEASES}")).await {
            Ok(releases) if releases.has_changed().unwrap_or(false) => {
                *self.releases.lock() = Some(releases);
            }
            failed => {
                let error = failed.err();
                tracing::debug!(?error, "cannot listen for the release of the HA lock; polling");
                *self.listen_failed_at.lock() = Some(Instant::now());
            }
        }
    }
}

#[async_trait]
impl HaLock for PostgresqlLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        loop {
            let releases = self.subscribe();
            let start = Instant::now();
            // The statement returns a row only if another owner holds the lock.
            let Some(other) = self.extend(op, Query::Acquire, key, owner, ttl).await? else {
                return Ok(Some(ttl));
            };

            let pause = self.wait_until_maybe_free(other, releases);
            if !wait_for_next_attempt(op.deadline, start.elapsed(), pause).await {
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
        Ok(self.extend(op, Query::Renew, key, owner, ttl).await?.map(|_row| ttl))
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        self.pool.query(op, Query::Release, &[&key, &owner]).await?;

        // Unlike the function `pg_notify`, this statement needs no privilege. If the database does
        // not support it, waiting nodes poll.
        timeout(op.remaining(), self.pool.signal(&format!("NOTIFY {RELEASES}"))).await.ok();
        Ok(())
    }

    fn renews_in_any_order(&self) -> bool {
        true
    }
}
