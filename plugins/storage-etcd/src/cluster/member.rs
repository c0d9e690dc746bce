//! The members of an etcd cluster: the order in which they are asked, and their cached connections.

use std::{sync::Arc, time::Duration};

use etcd_client::Client;
use parking_lot::Mutex;
use plugin_api::{ErrorKind, Result};
use tokio::time::Instant;

use super::{Cluster, Generation};
use crate::error::{Failure, Retry};

pub(super) struct Members {
    /// The members in the order in which they are asked.
    pub(super) ordered: Vec<Arc<Member>>,
    /// Duration of the last successful request.
    pub(super) response_time: Duration,
    /// The list from [`Shared::reported`](super::Shared::reported) that was last merged into
    /// `ordered`.
    pub(super) reported: Arc<[String]>,
}

pub(super) struct Member {
    pub(super) url: String,
    pub(super) connection: Mutex<Option<Connection>>,
    /// Lock that lets only one task at a time connect to the etcd member.
    connecting: Arc<tokio::sync::Mutex<()>>,
    /// Start of the first request that has missed its deadline since the member's last response.
    pub(super) silent_since: Mutex<Option<Instant>>,
}

/// A client that has connected to an etcd member.
#[derive(Clone)]
pub(super) struct Connection {
    /// The generation of the cluster to which the member belongs.
    pub(super) generation: Generation,
    pub(super) client: Arc<Client>,
}

impl Cluster {
    /// Returns the client of an etcd member. Connects it if necessary.
    pub(super) async fn client(&self, member: &Arc<Member>) -> Result<Arc<Client>, Failure> {
        if let Some(client) = member.connected(self.generation()) {
            return Ok(client);
        }

        // Another task may connect while this one waits for the lock.
        let connecting = member.connecting.clone().lock_owned().await;
        if let Some(client) = member.connected(self.generation()) {
            return Ok(client);
        }

        // The connection is opened in a task. If it is too slow for this request, it still serves
        // the next one.
        let cluster = self.clone();
        let member = member.clone();
        let task = tokio::spawn(async move {
            let connection = cluster.connect_in_time(&member.url).await?;
            *member.connection.lock() = Some(connection.clone());
            *member.silent_since.lock() = None;
            drop(connecting);
            Ok(connection.client)
        });

        task.await.unwrap_or_else(|error| {
            let message = format!("cannot connect to etcd: {error}");
            Err(Failure::not_applied(ErrorKind::Panicked, message, Retry::Never))
        })
    }
}

impl Members {
    pub(super) fn new(urls: &[String]) -> Self {
        Self {
            ordered: urls.iter().map(|url| Arc::new(Member::new(url))).collect(),
            response_time: Duration::ZERO,
            reported: Arc::default(),
        }
    }

    /// Moves a member to the front. The other members keep their order.
    pub(super) fn ask_first(&mut self, member: &Arc<Member>) {
        self.ordered.sort_by_key(|it| !Arc::ptr_eq(it, member));
    }

    /// Moves a member to the end. The other members keep their order.
    pub(super) fn ask_last(&mut self, member: &Arc<Member>) {
        self.ordered.sort_by_key(|it| Arc::ptr_eq(it, member));
    }
}

impl Member {
    pub(super) fn new(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            connection: Mutex::default(),
            connecting: Default::default(),
            silent_since: Mutex::default(),
        }
    }

    /// Returns the cached client, unless it has connected before the last restore of etcd.
    fn connected(&self, current: Generation) -> Option<Arc<Client>> {
        let connection = self.connection.lock().clone()?;
        (connection.generation == current).then_some(connection.client)
    }

    /// Drops a client from the cache, so that the next request reconnects. A newer client stays.
    pub(super) fn disconnect(&self, client: &Arc<Client>) {
        self.connection.lock().take_if(|cached| Arc::ptr_eq(&cached.client, client));
    }
}
