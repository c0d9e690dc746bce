//! Connections between the nodes of a clustered storage.
//!
//! Each node keeps its key pair in the folder of the storage. The members know each other by the
//! fingerprints of their keys, so they need no other secret. The storage can start before any node
//! is unsealed.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{
    Connection, Error, ErrorKind, Fingerprint, Op, PeerService, Result, Secret, Transport,
};

use crate::{
    ConnectError, KeyError,
    handshake::connect_to_peer,
    messages,
    tls::{NodeKey, PEER_PROTOCOL, UNSEAL_PROTOCOL},
};

/// Connects this node to the other nodes of a clustered storage. Their connections arrive at a
/// [`ClusterListener`](crate::ClusterListener).
///
/// If a node does not respond for 10 seconds, its connections fail. This also happens if the
/// receiver of a connection reads nothing for 10 seconds while the socket buffers are full.
pub struct PeerTransport {
    address: String,
    node: Mutex<Option<PeerNode>>,
    /// The key pair of `node`, for the protocol of the [`UnsealChannel`].
    unseal_key: Mutex<Option<NodeKey>>,
    unseal_service: Mutex<Option<Arc<dyn PeerService>>>,
}

/// Connections on which the nodes of a clustered storage unseal each other. Both ends prove the keys
/// that they use for the storage, but the storage sees none of these connections.
#[async_trait]
pub trait UnsealChannel: Send + Sync {
    /// Passes the connections of other nodes to `service` from now on.
    fn listen(&self, service: Arc<dyn PeerService>);

    /// Connects to the node at an address (`host:port`). Fails if that node has another key. The
    /// error `unsupported` means that the node runs, but does not [`listen`](Self::listen).
    async fn dial(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection>;
}

/// This node's key pair, and the service that handles connections from other nodes of a clustered
/// storage.
#[derive(Clone)]
pub(crate) struct PeerNode {
    pub(crate) key: NodeKey,
    pub(crate) service: Arc<dyn PeerService>,
}

impl PeerTransport {
    /// Creates the transport of a node that other nodes reach at `address` (`host:port`).
    pub fn new(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            node: Mutex::new(None),
            unseal_key: Mutex::new(None),
            unseal_service: Mutex::new(None),
        }
    }

    /// Returns the local node of the clustered storage, or `None` before the storage has started
    /// the transport.
    pub(crate) fn node(&self) -> Option<PeerNode> {
        self.node.lock().clone()
    }

    /// Returns the key and the service of the [`UnsealChannel`], if this node listens there.
    pub(crate) fn unseal_node(&self) -> Option<PeerNode> {
        let key = self.unseal_key.lock().clone()?;
        Some(PeerNode { key, service: self.unseal_service.lock().clone()? })
    }
}

#[async_trait]
impl Transport for PeerTransport {
    fn address(&self) -> &str {
        &self.address
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        NodeKey::generate().map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
    }

    /// Sets this node's key and the service for connections from other nodes. A second call
    /// replaces both, because the server reopens a storage after a temporary error.
    fn start(&self, key: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint> {
        let corrupt = |error: KeyError| Error::new(ErrorKind::Corrupt, error.to_string());
        *self.unseal_key.lock() = Some(NodeKey::new(key, UNSEAL_PROTOCOL).map_err(corrupt)?);

        let key = NodeKey::new(key, PEER_PROTOCOL).map_err(corrupt)?;
        let fingerprint = key.fingerprint.clone();
        *self.node.lock() = Some(PeerNode { key, service });
        Ok(fingerprint)
    }

    async fn connect(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection> {
        let key = self.node().ok_or_else(not_started)?.key;
        connect(op, address, &key, peer).await.map_err(storage_error)
    }
}

#[async_trait]
impl UnsealChannel for PeerTransport {
    fn listen(&self, service: Arc<dyn PeerService>) {
        *self.unseal_service.lock() = Some(service);
    }

    async fn dial(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection> {
        let key = self.unseal_key.lock().clone().ok_or_else(not_started)?;
        connect(op, address, &key, peer).await.map_err(|error| match error {
            // Release 0.6.0 rejects the protocol while it is unsealed, and otherwise closes too.
            ConnectError::Closed { .. } | ConnectError::OtherProtocol { .. } => {
                Error::new(ErrorKind::Unsupported, format!("{address} lacks unseal_from_peers"))
            }
            error => storage_error(error),
        })
    }
}

/// Connects to the node with the key `peer`, in the protocol of `key`.
async fn connect(
    op: Op,
    address: &str,
    key: &NodeKey,
    peer: &Fingerprint,
) -> Result<Connection, ConnectError> {
    let (stream, found) = connect_to_peer(address, key, op.remaining()).await?;
    if found != *peer {
        let address = address.to_owned();
        return Err(ConnectError::OtherNode { address, expected: peer.clone(), found });
    }
    Ok(messages::connection(stream, found))
}

fn not_started() -> Error {
    Error::new(ErrorKind::Internal, "cannot connect to other nodes before the storage has started")
}

fn storage_error(error: ConnectError) -> Error {
    let kind = match &error {
        ConnectError::Timeout { .. } => ErrorKind::Timeout,
        ConnectError::OtherNode { .. } => ErrorKind::PermissionDenied,
        _ => ErrorKind::Unavailable,
    };
    let message = match error {
        // The usual text advises to unseal the node, which its storage does not need.
        ConnectError::Closed { address } => format!(
            "{address} closed the connection at once; check that this node uses the same type of \
             storage, and that it has started"
        ),
        other => other.to_string(),
    };
    Error::new(kind, message)
}
