//! A pool of database connections. It runs requests until the deadline of their call.
//!
//! The pool of the client library is not used, because it waits without a deadline for the end of
//! an abandoned request.

use std::{sync::Arc, time::Duration};

use ::sql::IdleConnections;
use mysql_async::{Conn, Row, prelude::Queryable};
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    config::Limits,
    connector::Connector,
    error::{Failure, of_task},
};

/// Time after which an unused connection is checked before its next use. A write on a connection
/// that the server has closed would have an unknown outcome.
const TRUSTED_TIME: Duration = Duration::from_secs(1);
/// Maximum time for checking or closing an unused connection.
const PING_TIME: Duration = Duration::from_secs(3);
/// Time for which a login may run even if its call has an earlier deadline.
const CONNECT_TIME: Duration = Duration::from_secs(15);

/// A pool of connections to one database server.
pub(crate) struct Pool {
    connector: Arc<Connector>,
    limits: Limits,
    /// Semaphore with one permit for each connection that may be in use.
    permits: Arc<Semaphore>,
    idle: IdleConnections<Connection>,
}

struct Connection {
    client: Conn,
    opened: Instant,
    used: Instant,
}

/// The use of a connection by one call.
pub(crate) struct Session {
    connection: Connection,
    deadline: Instant,
}

// === impl Pool ===

impl Pool {
    pub(crate) fn new(connector: Arc<Connector>, limits: Limits) -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(limits.connections as usize));
        Arc::new(Self { connector, limits, permits, idle: IdleConnections::new(limits.idle) })
    }

    /// Runs a job on a connection. After an error, the connection is closed, which rolls back its
    /// transaction.
    ///
    /// The job runs in a task, and continues if the caller is cancelled. Otherwise each cancelled
    /// call would cost a connection, and the database blocks a host after many broken logins.
    pub(crate) async fn run<J: Job>(self: &Arc<Self>, op: Op, job: J) -> Result<J::Output> {
        let deadline = Instant::from_std(op.deadline);
        let permit = timeout_at(deadline, self.permits.clone().acquire_owned()).await;
        let permit = permit
            .map_err(|_elapsed| Failure::Unsent)?
            .map_err(|_closed| Error::new(ErrorKind::Cancelled, "the MySQL storage is closed"))?;

        let task = tokio::spawn(self.clone().run_with_permit(permit, deadline, job));
        task.await.unwrap_or_else(|error| Err(of_task(&error)))
    }

    /// Gets a connection, runs the job on it, and returns the connection to the pool if the job
    /// succeeds.
    async fn run_with_permit<J: Job>(
        self: Arc<Self>,
        permit: OwnedSemaphorePermit,
        deadline: Instant,
        job: J,
    ) -> Result<J::Output> {
        let pool = self.clone();
        let connect_deadline = Instant::now() + CONNECT_TIME;
        let mut connecting = Box::pin(async move { pool.connection::<J>().await });
        let Ok(connection) = timeout_at(deadline, &mut connecting).await else {
            // A login that is too slow for this call still serves the next one.
            tokio::spawn(async move {
                if let Ok(Ok(connection)) = timeout_at(connect_deadline, connecting).await {
                    self.idle.push(connection);
                }
                drop(permit);
            });
            return Err(Failure::Unsent.into());
        };

        let mut session = Session { connection: connection?, deadline };
        let result = job.run(&mut session).await;
        match &result {
            Ok(_) => self.idle.push(Connection { used: Instant::now(), ..session.connection }),
            // The unused connections are probably lost too. Otherwise each would cost a call.
            Err(error) if error.retryable => drop(self.idle.clear()),
            _ => (),
        }
        result
    }

    /// Takes an unused connection or opens a new one.
    async fn connection<J: Job>(&self) -> Result<Connection> {
        let unused = self.idle.pop(|it| it.opened.elapsed() < self.limits.lifetime);
        if let Some(mut connection) = unused {
            if J::IS_REPEATED
                || connection.used.elapsed() < TRUSTED_TIME
                || matches!(timeout(PING_TIME, connection.client.ping()).await, Ok(Ok(())))
            {
                return Ok(connection);
            }
            // The connection is dead, and the other ones have been unused for even longer.
            self.idle.clear();
        }

        let client = self.connector.connect().await?;
        Ok(Connection { client, opened: Instant::now(), used: Instant::now() })
    }

    /// Waits for running calls and closes all connections. Later calls fail.
    pub(crate) async fn close(&self) {
        // This fails if the pool is already closed.
        let all = self.permits.acquire_many(self.limits.connections).await;
        self.permits.close();
        drop(all);

        let idle = self.idle.clear();
        let close = |it: Connection| timeout(PING_TIME, it.client.disconnect());
        idle.into_iter().map(close).collect::<JoinSet<_>>().join_all().await;
    }
}

/// The requests of one call.
pub(crate) trait Job: Send + 'static {
    type Output: Send;

    /// Whether the caller repeats the job after a lost connection. The pool then need not ping an
    /// idle connection first.
    const IS_REPEATED: bool = false;

    /// Sends the requests. A job that succeeds leaves no transaction open.
    fn run(self, session: &mut Session) -> impl Future<Output = Result<Self::Output>> + Send;
}

// === impl Session ===

impl Session {
    /// Sends SQL statements as one request, and returns the rows of all of them. The database stops
    /// at the first statement that fails.
    pub(crate) async fn request(&mut self, sql: &str) -> Result<Vec<Row>, Failure> {
        if Instant::now() >= self.deadline {
            return Err(Failure::Unsent);
        }
        let rows = timeout_at(self.deadline, all_rows(&mut self.connection.client, sql)).await;
        rows.map_err(|_elapsed| Failure::Unanswered)?.map_err(Failure::Client)
    }

    /// Sends a request that opens no transaction. Repeats it while other transactions hinder it.
    pub(crate) async fn request_with_retries(&mut self, sql: &str) -> Result<Vec<Row>, Failure> {
        loop {
            match self.request(sql).await {
                Err(failure) if failure.is_contention() => (),
                result => return result,
            }
        }
    }

    /// Reports whether the last statement has changed a row.
    pub(crate) fn has_changed_rows(&self) -> bool {
        self.connection.client.affected_rows() > 0
    }
}

/// Runs SQL statements, and returns their rows or the first error.
async fn all_rows(client: &mut Conn, sql: &str) -> mysql_async::Result<Vec<Row>> {
    let mut results = client.query_iter(sql).await?;
    let mut rows = Vec::new();
    while !results.is_empty() {
        rows.extend(results.collect::<Row>().await?);
    }
    // `is_empty` is also true if the error of a later statement is waiting.
    results.drop_result().await?;
    Ok(rows)
}
