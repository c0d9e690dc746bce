//! A connection to the database, with its prepared statements.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Result};
use tokio::{task::AbortHandle, time::timeout};
use tokio_postgres::{Client, SimpleQueryMessage, Statement, error::SqlState};

use crate::{
    address::Address,
    config::Config,
    error::{convert, invalid},
    query::{Query, Tables},
};

/// Time after which an SQL statement is cancelled if its caller no longer waits for it.
const FINISH_TIME: Duration = Duration::from_millis(500);
/// Maximum time for cancelling an SQL statement.
const CANCEL_TIME: Duration = Duration::from_secs(1);
/// SQL query for the reason why a session cannot be used, or null. A standby refuses the query
/// itself, because the session's transactions are serializable.
///
/// A connection pooler may ignore the session's settings, so the isolation level is checked.
/// Acknowledged writes must survive a crash, so `synchronous_commit` must not be off.
const CHECK_SESSION: &str = "
    SELECT CASE
            WHEN current_setting('server_version_num')::int < 130000
            THEN 'PostgreSQL 13 or newer is needed'
            WHEN current_setting('transaction_isolation') <> 'serializable'
            THEN 'the isolation level is not serializable; connect without a connection pooler'
            WHEN current_setting('server_encoding') NOT IN ('UTF8', 'SQL_ASCII')
            THEN 'the database must have the encoding UTF8'
        END,
        set_config(
            'synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), false
        )";

/// Error message for a PostgreSQL server that only answers reads.
const STANDBY: &str = "the database server is a standby; connect to the primary server, or name all \
     servers in \"connection_url\": postgres://HOST1,HOST2/DATABASE";

/// Address of a PostgreSQL server, and the names of the tables to use.
pub(crate) struct Server {
    address: Address,
    tables: Tables,
}

/// An open database connection. Dropping it closes it.
pub(crate) struct Connection {
    client: Client,
    server: Arc<Server>,
    prepared: Mutex<HashMap<Query, Statement>>,
    /// Task that owns the socket to PostgreSQL. It ends when `client` is dropped and no response is
    /// outstanding.
    task: AbortHandle,
}

// === impl Server ===

impl Server {
    pub(crate) fn new(config: &Config) -> Self {
        Self { address: config.address.clone(), tables: config.tables.clone() }
    }

    /// Connects and checks that the PostgreSQL server can be used.
    pub(crate) async fn connect(self: &Arc<Self>) -> Result<Connection> {
        let Address { config, tls } = &self.address;
        let (client, socket) =
            config.connect(tls.clone()).await.map_err(|error| convert(&error))?;
        let task = tokio::spawn(async move {
            if let Err(error) = socket.await {
                tracing::debug!(%error, "lost a connection to PostgreSQL");
            }
        });
        let connection = Connection {
            client,
            server: self.clone(),
            prepared: Mutex::default(),
            task: task.abort_handle(),
        };
        connection.check().await?;
        Ok(connection)
    }
}

// === impl Connection ===

impl Connection {
    async fn check(&self) -> Result<()> {
        let messages = self.client.simple_query(CHECK_SESSION).await.map_err(|error| {
            match error.code() == Some(&SqlState::FEATURE_NOT_SUPPORTED) {
                true => Error::new(ErrorKind::Unavailable, STANDBY),
                false => convert(&error),
            }
        })?;
        let reason = messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.get(0),
            _ => None,
        });
        match reason {
            None => Ok(()),
            Some(reason) => Err(invalid(format!("the database cannot be used: {reason}"))),
        }
    }

    /// Returns the PostgreSQL client. It runs each statement as a transaction of its own.
    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Reports whether the database connection is lost.
    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Returns the prepared statement of a query. Prepares it at its first use.
    pub(crate) async fn prepare(&self, query: Query) -> Result<Statement, tokio_postgres::Error> {
        let prepared = self.prepared.lock().get(&query).cloned();
        if let Some(statement) = prepared {
            return Ok(statement);
        }
        let statement = self.client.prepare(&query.sql(&self.server.tables)).await?;
        self.prepared.lock().insert(query, statement.clone());
        Ok(statement)
    }

    /// Waits for an SQL statement whose caller has gone. Cancels it if it does not end soon.
    /// Reports whether the connection can be used again.
    pub(crate) async fn finish(&self) -> bool {
        // The server answers in order, so this answer comes after that of the statement.
        match timeout(FINISH_TIME, self.client.check_connection()).await {
            Ok(answer) => answer.is_ok(),
            Err(_elapsed) => {
                self.task.abort();
                let cancel = self.client.cancel_token();
                // If the server cannot be reached, it notices the closed connection later.
                let _ = timeout(CANCEL_TIME, cancel.cancel_query(self.server.address.tls.clone()))
                    .await;
                false
            }
        }
    }
}
