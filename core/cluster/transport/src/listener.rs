//! The cluster port: accepts connections and passes them on, each protocol to its receiver.
//!
//! The client names one of four protocols in the TLS handshake.
//!
//! - **`strongroom-cluster/1`**: a standby forwards requests to the active node, over HTTP/2. The
//!   port accepts such connections while its node is unsealed. [`Members`] receives a [`Stream`]
//!   for each connection.
//! - **`strongroom-storage/1`**: the nodes of a clustered storage exchange messages, also while they
//!   are sealed. [`PeerTransport`] receives these connections.
//! - **`strongroom-unseal/1`**: these nodes unseal each other. The service of the
//!   [`UnsealChannel`](crate::UnsealChannel) receives these connections.
//! - **`strongroom-replication/1`**: a secondary connects to its primary, for data or to relay
//!   requests. A [`LinkAcceptor`] receives these connections.

use std::{io, sync::Arc, time::Duration};

use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::JoinSet,
    time,
};

use crate::{
    AcceptError, ClusterSecret, PeerTransport, Stream,
    handshake::{Client, ServerKeys, accept},
    link::LinkAcceptor,
    messages,
    peers::PeerNode,
};

/// Time limit for the handshake of a connection to the cluster port.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of clients that have not completed their handshake. If more clients connect, all
/// of them are disconnected. A node needs only a few milliseconds, and tries again.
const HANDSHAKES_MAX: usize = if cfg!(test) { 16 } else { 1024 };
/// Maximum number of open connections of a clustered storage. Every host can connect, but the
/// storage closes the connections of nodes that it does not trust.
const PEERS_MAX: usize = if cfg!(test) { 16 } else { 256 };
/// Maximum number of open connections of other clusters. A client without a link's secret is
/// disconnected at once.
const LINKS_MAX: usize = 1024;
/// Pause after an error of the operating system, which often lasts for a while.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// The cluster port of a node.
pub struct ClusterListener {
    tcp: TcpListener,
    members: watch::Receiver<Option<Members>>,
    peers: Option<Arc<PeerTransport>>,
    links: watch::Receiver<Option<Arc<dyn LinkAcceptor>>>,
}

/// Receiver for connections of nodes that hold the secret of this cluster.
#[derive(Clone)]
pub struct Members {
    /// Shared secret with which nodes prove that they belong to the cluster.
    pub secret: ClusterSecret,
    /// Channel for the connections of nodes that have proved that they hold the cluster secret.
    pub streams: mpsc::UnboundedSender<Stream>,
}

impl ClusterListener {
    /// Creates the listener of the cluster port on a bound socket.
    ///
    /// While `members` contains `None`, nodes that want to forward requests are disconnected at
    /// once. The nodes of a clustered storage reach the service of `peers` as soon as there is one.
    pub fn new(
        tcp: TcpListener,
        members: watch::Receiver<Option<Members>>,
        peers: Option<Arc<PeerTransport>>,
    ) -> Self {
        Self { tcp, members, peers, links: watch::channel(None).1 }
    }

    /// Lets the port accept connections of other clusters while `links` contains a receiver.
    pub fn with_links(self, links: watch::Receiver<Option<Arc<dyn LinkAcceptor>>>) -> Self {
        Self { links, ..self }
    }

    /// Accepts connections, and calls `on_error` for each client that is refused. Never returns.
    /// Drop the future to close the port and the connections of a clustered storage and of links.
    ///
    /// Handshakes run at the same time, so a silent client delays nobody.
    pub async fn run(self, on_error: impl Fn(AcceptError)) {
        let mut handshakes = JoinSet::new();
        let mut peers = JoinSet::new();
        let mut links = JoinSet::new();

        loop {
            tokio::select! {
                accepted = self.tcp.accept() => match accepted {
                    Ok((tcp, address)) => {
                        if handshakes.len() >= HANDSHAKES_MAX {
                            on_error(AcceptError::TooManyClients { clients: handshakes.len() });
                            // Dropping the old set aborts all of its handshakes.
                            handshakes = JoinSet::new();
                        }
                        handshakes.spawn(accept(tcp, address, self.keys(), HANDSHAKE_MAX));
                    }
                    Err(source) if is_connection_error(&source) => {}
                    Err(source) => {
                        on_error(AcceptError::Socket { source });
                        time::sleep(ERROR_PAUSE).await;
                    }
                },
                Some(ended) = handshakes.join_next() => {
                    let passed_on = match ended {
                        Ok(Ok(Some(client))) => self.pass_on(client, &mut peers, &mut links),
                        Ok(Err(error)) => Err(error),
                        Ok(Ok(None)) | Err(_) => Ok(()),
                    };
                    passed_on.unwrap_or_else(&on_error);
                }
                Some(_) = peers.join_next() => {}
                Some(_) = links.join_next() => {}
            }
        }
    }

    /// Returns the keys for the protocols that this node accepts at present.
    fn keys(&self) -> ServerKeys {
        ServerKeys {
            secret: self.members.borrow().as_ref().map(|members| members.secret.clone()),
            peer: self.node().map(|node| node.key),
            unseal: self.unseal_node().map(|node| node.key),
            has_links: self.links.borrow().is_some(),
        }
    }

    fn node(&self) -> Option<PeerNode> {
        self.peers.as_ref()?.node()
    }

    fn unseal_node(&self) -> Option<PeerNode> {
        self.peers.as_ref()?.unseal_node()
    }

    /// Hands a client to the receiver for its protocol. `peers` and `links` are the tasks that
    /// serve the open connections. The connection is closed if its receiver has gone meanwhile.
    fn pass_on(
        &self,
        client: Client,
        peers: &mut JoinSet<()>,
        links: &mut JoinSet<()>,
    ) -> Result<(), AcceptError> {
        match client {
            Client::Member(stream) => {
                if let Some(members) = &*self.members.borrow() {
                    // Without a receiver, this node was sealed in the meantime. This closes the
                    // connection.
                    let _ = members.streams.send(stream);
                }
            }
            Client::Link(_) if links.len() >= LINKS_MAX => {
                return Err(AcceptError::TooManyLinks { connections: links.len() });
            }
            Client::Link(request) => {
                if let Some(acceptor) = self.links.borrow().clone() {
                    links.spawn(async move { acceptor.accept(request).await });
                }
            }
            Client::Peer(stream, _) | Client::Unseal(stream, _) if peers.len() >= PEERS_MAX => {
                let address = stream.peer_address();
                let connections = peers.len();
                return Err(AcceptError::TooManyPeers { address, connections });
            }
            Client::Peer(stream, key) => serve_peer(self.node(), stream, key, peers),
            Client::Unseal(stream, key) => serve_peer(self.unseal_node(), stream, key, peers),
        }
        Ok(())
    }
}

/// Passes the connection of the node with this fingerprint to the service of `node`, in a new task.
fn serve_peer(
    node: Option<PeerNode>,
    stream: Stream,
    fingerprint: String,
    tasks: &mut JoinSet<()>,
) {
    if let Some(PeerNode { service, .. }) = node {
        let connection = messages::connection(stream, fingerprint);
        tasks.spawn(async move { service.serve(connection).await });
    }
}

/// Reports whether an error from `accept` concerns only the new connection, and not the listener.
fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionReset | Interrupted)
}
