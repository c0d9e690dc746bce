//! A pool of PostgreSQL connections. It runs statements until the deadline of their call.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::{
    runtime::Handle,
    sync::Semaphore,
    time::{Instant, timeout, timeout_at},
};
use tokio_postgres::{Row, types::ToSql};

use crate::{
    connection::{Connection, Server},
    error::{convert, is_serialization_failure, outcome_is_unknown},
    query::Query,
};

/// Maximum time for opening a database connection.
const CONNECT_TIME: Duration = Duration::from_secs(5);

/// A pool of connections to one PostgreSQL server.
pub(crate) struct Pool {
    server: Arc<Server>,
    /// Semaphore with one permit for each database connection that may be in use.
    permits: Semaphore,
    connections_max: u32,
    /// Open database connections that no call uses now.
    idle: Mutex<Vec<Arc<Connection>>>,
    idle_max: usize,
}

/// A database connection in use, with its permit. Dropping it returns both to the pool.
struct PooledConnection {
    pool: Arc<Pool>,
    connection: Arc<Connection>,
    state: State,
}

/// State of a database connection in use. It decides whether the connection returns to the pool.
#[derive(Clone, Copy, Eq, PartialEq)]
enum State {
    Usable,
    /// An SQL statement is running. If the call is dropped or times out, the connection is usable
    /// again only when the statement has ended.
    Running,
    Broken,
}

// === impl Pool ===

impl Pool {
    pub(crate) fn new(server: Arc<Server>, connections_max: u32, idle_max: usize) -> Arc<Self> {
        let permits = Semaphore::new(connections_max as usize);
        Arc::new(Self { server, permits, connections_max, idle: Mutex::default(), idle_max })
    }

    /// Runs an SQL statement as a serializable transaction and returns its rows.
    ///
    /// The error of a write that may have taken effect has `maybe_applied` set.
    pub(crate) async fn query(
        self: &Arc<Self>,
        op: Op,
        query: Query,
        arguments: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>> {
        let mut may_have_applied = false;
        let attempts = self.run_with_retries(query, arguments, &mut may_have_applied);
        let error = match timeout_at(Instant::from_std(op.deadline), attempts).await {
            Ok(Ok(rows)) => return Ok(rows),
            Ok(Err(error)) => error,
            Err(_elapsed) => {
                Error::new(ErrorKind::Timeout, "the database has not answered before the deadline")
            }
        };
        if matches!(error.kind, ErrorKind::Timeout | ErrorKind::Unavailable) {
            // The unused connections are probably lost too. Otherwise each would cost a call.
            self.idle.lock().clear();
        }
        Err(if may_have_applied && query.is_write() { error.maybe_applied() } else { error })
    }

    /// Runs a statement, and repeats it after each serialization failure. `may_have_applied` is set
    /// while the statement may take effect without a response.
    async fn run_with_retries(
        self: &Arc<Self>,
        query: Query,
        arguments: &[&(dyn ToSql + Sync)],
        may_have_applied: &mut bool,
    ) -> Result<Vec<Row>> {
        loop {
            let mut pooled = self.connection().await?;
            let connection = pooled.connection.clone();
            pooled.state = State::Running;
            let result = match connection.prepare(query).await {
                Ok(statement) => {
                    *may_have_applied = true;
                    let result = connection.client().query(&statement, arguments).await;
                    *may_have_applied = result.as_ref().is_err_and(outcome_is_unknown);
                    result
                }
                Err(error) => Err(error),
            };
            pooled.state = State::Usable;
            match result {
                Ok(rows) => return Ok(rows),
                Err(error) if is_serialization_failure(&error) => (),
                Err(error) => {
                    pooled.state = State::Broken;
                    return Err(convert(&error));
                }
            }
        }
    }

    /// Takes an unused database connection or opens a new one.
    async fn connection(self: &Arc<Self>) -> Result<PooledConnection> {
        let permit = self.permits.acquire().await.map_err(|_closed| {
            Error::new(ErrorKind::Cancelled, "the PostgreSQL storage is closed")
        })?;
        // From here on, `PooledConnection` returns the permit when it is dropped.
        permit.forget();
        let pool = self.clone();
        if let Some(connection) = self.take_idle() {
            return Ok(PooledConnection { pool, connection, state: State::Usable });
        }
        // A task, so that the connection is opened even if the caller does not wait for it.
        // Otherwise, calls that are cancelled early would open connections without end.
        let connecting = tokio::spawn(async move {
            let connected = timeout(CONNECT_TIME, pool.server.connect()).await;
            let connected = connected.unwrap_or_else(|_elapsed| {
                let message = format!("cannot connect to PostgreSQL within {CONNECT_TIME:?}");
                Err(Error::new(ErrorKind::Unavailable, message))
            });
            match connected {
                Ok(connection) => Ok(PooledConnection {
                    pool,
                    connection: Arc::new(connection),
                    state: State::Usable,
                }),
                Err(error) => {
                    pool.permits.add_permits(1);
                    Err(error)
                }
            }
        });
        connecting.await.unwrap_or_else(|error| {
            Err(Error::new(ErrorKind::Panicked, format!("cannot connect to PostgreSQL: {error}")))
        })
    }

    /// Takes the most recently used idle connection from the pool. Drops lost connections.
    fn take_idle(&self) -> Option<Arc<Connection>> {
        let mut idle = self.idle.lock();
        std::iter::from_fn(|| idle.pop()).find(|connection| !connection.is_closed())
    }

    /// Keeps an open database connection for later calls.
    pub(crate) fn put_back(&self, connection: Arc<Connection>) {
        let mut idle = self.idle.lock();
        if idle.len() < self.idle_max && !self.permits.is_closed() {
            idle.push(connection);
        }
    }

    /// Waits for running calls and closes all database connections. Later calls fail.
    pub(crate) async fn close(&self) {
        // This fails if the pool is already closed.
        let all = self.permits.acquire_many(self.connections_max).await;
        self.permits.close();
        drop(all);
        self.idle.lock().clear();
    }
}

// === impl PooledConnection ===

impl Drop for PooledConnection {
    fn drop(&mut self) {
        let (pool, connection) = (self.pool.clone(), self.connection.clone());
        if self.state == State::Running
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                if connection.finish().await {
                    pool.put_back(connection);
                }
                pool.permits.add_permits(1);
            });
            return;
        }
        if self.state == State::Usable {
            pool.put_back(connection);
        }
        pool.permits.add_permits(1);
    }
}
