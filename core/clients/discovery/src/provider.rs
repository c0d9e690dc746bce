//! The interface that each service implements.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
};

use async_trait::async_trait;
use plugin_api::{Error, ErrorKind, Result};

/// Environment variables by their names.
pub type Variables = HashMap<String, String>;

/// A checked search in one service.
#[async_trait]
pub(crate) trait Provider: Send + Sync {
    /// Reads certificates and gets credentials.
    async fn connect(&self) -> Result<Box<dyn Session>>;
}

/// A search with credentials, which expire after some time.
#[async_trait]
pub(crate) trait Session: Send + Sync {
    /// Asks the service for the nodes that match the search.
    async fn peers(&self) -> Result<Vec<Peer>>;
}

/// A node that a search has found.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Peer {
    pub(crate) ip: IpAddr,
    /// Port of the API, if the service knows it.
    pub(crate) port: Option<u16>,
}

impl Peer {
    /// Returns `None` for any text but an IP address, so that a service cannot add to a URL.
    pub(crate) fn parse(ip: &str) -> Option<Self> {
        Some(Self { ip: ip.parse().ok()?, port: None })
    }

    pub(crate) fn address(self, default_port: u16) -> SocketAddr {
        SocketAddr::new(self.ip, self.port.unwrap_or(default_port))
    }
}

pub(crate) fn failed(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Unavailable, message)
}

/// Runs a function that reads files, without blocking other tasks.
pub(crate) async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(read).await.map_err(|error| failed(error.to_string()))?
}
