//! Connections between the nodes of a clustered storage.
//!
//! The server provides a [`Transport`], because it owns the cluster port and the TLS library. A
//! storage gets it in [`Provider::open_clustered`](crate::Provider::open_clustered).
//!
//! Each node has a key pair, which never changes. Both ends of a connection have proved that they
//! hold the private key of their fingerprint. The storage decides which fingerprints it trusts.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use crate::{Op, Result, Secret};

/// Connects this node to the other nodes of a clustered storage.
#[async_trait]
pub trait Transport: Send + Sync {
    /// Returns the address at which other nodes reach this node, as `host:port`.
    fn address(&self) -> &str;

    /// Creates a key pair for a node. The storage keeps it in its folder.
    fn generate_key(&self) -> Result<Secret<Vec<u8>>>;

    /// Sets the key pair of this node, and passes all connections of other nodes to `service` from
    /// now on. Returns the fingerprint of the key. Must be called once, before
    /// [`connect`](Self::connect).
    fn start(&self, key: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint>;

    /// Connects to the node at an address (`host:port`). Fails if that node has another key.
    async fn connect(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection>;
}

/// Handles the connections that other nodes open.
#[async_trait]
pub trait PeerService: Send + Sync {
    /// Serves a connection from another node until one side closes it. Any node can connect, so
    /// this must check [`Connection::peer`] first.
    async fn serve(&self, connection: Connection);
}

/// A connection to another node. It transmits messages in order, and closes when both halves are
/// dropped.
pub struct Connection {
    /// Fingerprint of the other node's key.
    pub peer: Fingerprint,
    /// Sending half of the connection to another node.
    pub sender: Box<dyn MessageSender>,
    /// Receives messages from the other node.
    pub receiver: Box<dyn MessageReceiver>,
}

/// The sending half of a [`Connection`].
#[async_trait]
pub trait MessageSender: Send + Sync {
    /// Sends a message of up to [`MESSAGE_BYTES_MAX`] bytes to the other node. Waits while the
    /// connection is busy. After an error, the connection is unusable.
    async fn send(&mut self, message: Bytes) -> Result<()>;
}

/// The receiving half of a [`Connection`].
#[async_trait]
pub trait MessageReceiver: Send + Sync {
    /// Returns the next message, or `None` after the other node has closed the connection.
    ///
    /// No message is lost if the returned future is dropped.
    async fn receive(&mut self) -> Result<Option<Bytes>>;
}

/// Maximum length of a message between cluster nodes, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// Fingerprint of a cluster node's key: 64 hexadecimal digits.
pub type Fingerprint = String;
