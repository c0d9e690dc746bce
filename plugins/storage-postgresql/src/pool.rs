//! A pool of PostgreSQL connections. It runs statements until the deadline of their call.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};
use sql::IdleConnections;
use tokio::{
    runtime::Handle,
    sync::{Semaphore, oneshot, watch},
    time::{Instant, sleep, timeout_at},
};
use tokio_postgres::{Row, types::ToSql};

use crate::{
    connection::Connection,
    error::{convert, is_out_of_memory, is_serialization_failure, outcome_is_unknown},
    hosts::Hosts,
    query::{Query, Tables},
};

/// Time before a statement is repeated for which the database had no memory.
const MEMORY_PAUSE: Duration = Duration::from_millis(50);

/// What is known about the attempts of a statement when its deadline ends them.
#[derive(Default)]
struct Attempts {
    /// Whether the statement may take effect without a response.
    may_have_applied: bool,
    /// The error of the last attempt, if the database had no memory. At the deadline, it is more
    /// helpful than a timeout.
    out_of_memory: Option<Error>,
}

/// A pool of connections to the primary PostgreSQL server.
pub(crate) struct Pool {
    hosts: Arc<Hosts>,
    tables: Tables,
    /// Semaphore with one permit for each database connection that may be in use.
    permits: Semaphore,
    connections_max: u32,
    idle: Mutex<Idle>,
}

/// The connections that no call uses, and the calls that wait for a connection.
struct Idle {
    /// Open database connections that no call uses now.
    connections: IdleConnections<Arc<Connection>>,
    /// Calls that wait for a new connection. They also take a connection that another call returns,
    /// because a pooler without free sessions does not answer on new connections.
    waiting: VecDeque<oneshot::Sender<PooledConnection>>,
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
    pub(crate) fn new(
        hosts: Arc<Hosts>,
        tables: Tables,
        connections_max: u32,
        idle_max: usize,
    ) -> Arc<Self> {
        let permits = Semaphore::new(connections_max as usize);
        let idle = Idle { connections: IdleConnections::new(idle_max), waiting: VecDeque::new() };
        Arc::new(Self { hosts, tables, permits, connections_max, idle: Mutex::new(idle) })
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
        let mut attempts = Attempts::default();
        let running = self.run_with_retries(query, arguments, &mut attempts);
        let error = match timeout_at(Instant::from_std(op.deadline), running).await {
            Ok(Ok(rows)) => return Ok(rows),
            Ok(Err(error)) => error,
            Err(_elapsed) => attempts.out_of_memory.unwrap_or_else(|| {
                Error::new(ErrorKind::Timeout, "the database has not answered before the deadline")
            }),
        };

        if matches!(error.kind, ErrorKind::Timeout | ErrorKind::Unavailable) {
            // The unused connections are probably lost too. Otherwise each would cost a call.
            self.idle.lock().connections.clear();
        }

        let is_in_doubt = attempts.may_have_applied && query.is_write();
        Err(if is_in_doubt { error.maybe_applied() } else { error })
    }

    /// Runs `LISTEN` or `NOTIFY` on a connection that stays in the pool. Returns the notifications
    /// that this connection receives from the start of the statements on.
    pub(crate) async fn signal(self: &Arc<Self>, sql: &str) -> Result<watch::Receiver<()>> {
        let mut pooled = self.connection().await?;
        let mut notifications = pooled.connection.notifications();
        notifications.mark_unchanged();

        pooled.state = State::Running;
        let result = pooled.connection.client().batch_execute(sql).await;
        pooled.state = State::Usable;

        result.map_err(|error| convert(&error))?;
        Ok(notifications)
    }

    /// Runs a statement, and repeats it whenever concurrent ones have made it fail.
    async fn run_with_retries(
        self: &Arc<Self>,
        query: Query,
        arguments: &[&(dyn ToSql + Sync)],
        attempts: &mut Attempts,
    ) -> Result<Vec<Row>> {
        loop {
            let mut pooled = self.connection().await?;
            let connection = pooled.connection.clone();

            pooled.state = State::Running;
            let result = match connection.prepare(query, &self.tables).await {
                Ok(statement) => {
                    attempts.may_have_applied = true;
                    let result = connection.client().query(&statement, arguments).await;
                    attempts.may_have_applied = result.as_ref().is_err_and(outcome_is_unknown);
                    result
                }
                Err(error) => Err(error),
            };
            pooled.state = State::Usable;

            match result {
                Ok(rows) => return Ok(rows),
                Err(error) if is_serialization_failure(&error) => attempts.out_of_memory = None,
                Err(error) if is_out_of_memory(&error) => {
                    attempts.out_of_memory = Some(convert(&error));
                    drop(pooled);
                    sleep(MEMORY_PAUSE).await;
                }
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
        let returned = match self.take_idle() {
            Ok(connection) => {
                return Ok(PooledConnection { pool, connection, state: State::Usable });
            }
            Err(returned) => returned,
        };

        // The connection is opened in a task, so it completes and joins the pool even if the caller
        // stops waiting. Otherwise, calls that are cancelled early would keep starting logins that
        // never finish.
        let connecting = tokio::spawn(pool.connect_with_permit());
        tokio::select! {
            biased;
            Ok(pooled) = returned => Ok(pooled),
            connected = connecting => connected.unwrap_or_else(|error| {
                let message = format!("cannot connect to PostgreSQL: {error}");
                Err(Error::new(ErrorKind::Panicked, message))
            }),
        }
    }

    /// Opens a connection for a permit that the caller has taken. Returns the permit if that fails.
    async fn connect_with_permit(self: Arc<Self>) -> Result<PooledConnection> {
        match self.hosts.connect().await {
            Ok(connection) => {
                let connection = Arc::new(connection);
                Ok(PooledConnection { pool: self, connection, state: State::Usable })
            }
            Err(error) => {
                self.permits.add_permits(1);
                Err(error)
            }
        }
    }

    /// Takes the most recently used idle connection from the pool, and drops lost connections. If
    /// none is left, returns a receiver for the next connection that a call returns.
    fn take_idle(&self) -> Result<Arc<Connection>, oneshot::Receiver<PooledConnection>> {
        let mut idle = self.idle.lock();
        let found = idle.connections.pop(|it| !it.is_closed());
        found.ok_or_else(|| {
            let (sender, receiver) = oneshot::channel();
            idle.waiting.retain(|sender| !sender.is_closed());
            idle.waiting.push_back(sender);
            receiver
        })
    }

    /// Adds an open database connection that has no permit to the pool.
    pub(crate) fn add(&self, connection: Connection) {
        self.idle.lock().connections.push(Arc::new(connection));
    }

    /// Passes a usable connection and its permit to a waiting call, or keeps it for later calls.
    fn put_back(self: Arc<Self>, connection: Arc<Connection>) {
        let mut idle = self.idle.lock();
        let waiting = std::iter::from_fn(|| idle.waiting.pop_front()).find(|it| !it.is_closed());
        if let Some(call) = waiting {
            drop(idle);
            // If the call has just ended, dropping the connection returns it to the pool again.
            drop(call.send(PooledConnection { pool: self, connection, state: State::Usable }));
            return;
        }

        if !self.permits.is_closed() {
            idle.connections.push(connection);
        }
        drop(idle);
        self.permits.add_permits(1);
    }

    /// Waits for running calls and closes all database connections. Later calls fail.
    pub(crate) async fn close(&self) {
        // This fails if the pool is already closed.
        let all = self.permits.acquire_many(self.connections_max).await;
        self.permits.close();
        drop(all);
        self.idle.lock().connections.clear();
    }
}

// === impl PooledConnection ===

/// Returns the connection and its permit to the pool. A running statement is awaited first, in a
/// task. A broken connection is closed, and only its permit returns.
impl Drop for PooledConnection {
    fn drop(&mut self) {
        let pool = self.pool.clone();
        let connection = self.connection.clone();

        if self.state == State::Running
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                match connection.finish().await {
                    true => pool.put_back(connection),
                    false => pool.permits.add_permits(1),
                }
            });
        } else if self.state == State::Usable {
            pool.put_back(connection);
        } else {
            pool.permits.add_permits(1);
        }
    }
}
