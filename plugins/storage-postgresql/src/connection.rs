//! A connection to the database, with its prepared statements.

use std::{collections::HashMap, future::poll_fn, time::Duration};

use parking_lot::Mutex;
use plugin_api::Result;
use tokio::{sync::watch, task::AbortHandle, time::timeout};
use tokio_postgres::{AsyncMessage, Client, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::{
    error::convert,
    query::{Query, Tables},
};

/// Time after which an SQL statement is cancelled if its caller no longer waits for it. It exceeds a
/// slow round trip, because cancelling costs the connection.
const FINISH_TIME: Duration = Duration::from_secs(3);
/// Maximum time for cancelling an SQL statement, which needs a new connection.
const CANCEL_TIME: Duration = Duration::from_secs(10);

/// An open database connection. Dropping it closes it.
pub(crate) struct Connection {
    client: Client,
    /// TLS settings for the connection that cancels a statement.
    tls: MakeRustlsConnect,
    prepared: Mutex<HashMap<Query, Statement>>,
    /// Task that owns the socket to PostgreSQL. It ends when `client` is dropped and no response is
    /// outstanding.
    task: AbortHandle,
    notifications: watch::Receiver<()>,
}

impl Connection {
    /// Connects to the one host of `config`, and logs in.
    pub(crate) async fn open(
        config: &tokio_postgres::Config,
        tls: &MakeRustlsConnect,
    ) -> Result<Self> {
        let connected = sql::postgresql::connect(config, tls).await;
        let (client, mut socket) = connected.map_err(|error| convert(&error))?;

        // The task drives the socket, and passes each `NOTIFY` on to the channel.
        let (notify, notifications) = watch::channel(());
        let task = tokio::spawn(async move {
            while let Some(message) = poll_fn(|task| socket.poll_message(task)).await {
                match message {
                    Ok(AsyncMessage::Notification(_)) => notify.send_replace(()),
                    Ok(_notice) => (),
                    Err(error) => {
                        tracing::debug!(%error, "lost a connection to PostgreSQL");
                        return;
                    }
                }
            }
        });

        Ok(Self {
            client,
            tls: tls.clone(),
            prepared: Mutex::default(),
            task: task.abort_handle(),
            notifications,
        })
    }

    /// Returns a channel that changes with each `NOTIFY`, and closes with the connection.
    pub(crate) fn notifications(&self) -> watch::Receiver<()> {
        self.notifications.clone()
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
    pub(crate) async fn prepare(
        &self,
        query: Query,
        tables: &Tables,
    ) -> Result<Statement, tokio_postgres::Error> {
        let prepared = self.prepared.lock().get(&query).cloned();
        if let Some(statement) = prepared {
            return Ok(statement);
        }
        let statement = self.client.prepare(&query.sql(tables)).await?;
        self.prepared.lock().insert(query, statement.clone());
        Ok(statement)
    }

    /// Closes the socket, even if a response is outstanding.
    pub(crate) fn abort(&self) {
        self.task.abort();
    }

    /// Waits for an SQL statement whose caller has gone. Cancels it if it does not end soon.
    /// Reports whether the connection can be used again.
    pub(crate) async fn finish(&self) -> bool {
        // The server answers in order, so this answer comes after that of the statement.
        match timeout(FINISH_TIME, self.client.check_connection()).await {
            Ok(answer) => answer.is_ok(),
            Err(_elapsed) => {
                self.abort();
                let cancel = self.client.cancel_token();
                let tls = self.tls.clone();
                // If the server cannot be reached, it notices the closed connection later.
                tokio::spawn(async move { timeout(CANCEL_TIME, cancel.cancel_query(tls)).await });
                false
            }
        }
    }
}
