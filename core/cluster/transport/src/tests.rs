//! A test node with an open cluster port, for request forwarding and for the connections of a
//! clustered storage.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use crypto::Secret;
use plugin_api::{Connection, Fingerprint, Op, PeerService, Transport};
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    task::JoinHandle,
};

use crate::{AcceptError, ClusterListener, ClusterSecret, Members, PeerTransport, Stream};

mod port;
mod storage;
mod unseal;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A sealed node whose storage is not open yet.
struct TestNode {
    address: String,
    transport: Arc<PeerTransport>,
    members: watch::Sender<Option<Members>>,
    /// Errors of the clients that the cluster port has refused.
    errors: mpsc::UnboundedReceiver<AcceptError>,
    port: JoinHandle<()>,
}

/// Service on the cluster port that passes accepted connections to a test.
struct Service(mpsc::UnboundedSender<Connection>);

#[async_trait]
impl PeerService for Service {
    async fn serve(&self, connection: Connection) {
        self.0.send(connection).unwrap();
    }
}

impl TestNode {
    async fn start() -> Self {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap().to_string();
        let transport = Arc::new(PeerTransport::new(&address));
        let members = watch::Sender::new(None);
        let listener = ClusterListener::new(tcp, members.subscribe(), Some(Arc::clone(&transport)));
        let (refused, errors) = mpsc::unbounded_channel();
        let port = tokio::spawn(listener.run(move |error| refused.send(error).unwrap()));
        Self { address, transport, members, errors, port }
    }

    /// Opens the storage. Returns the fingerprint of the node, and the connections of other nodes.
    fn open_storage(&self) -> (Fingerprint, mpsc::UnboundedReceiver<Connection>) {
        let (service, connections) = mpsc::unbounded_channel();
        (self.serve(Arc::new(Service(service))), connections)
    }

    fn serve(&self, service: Arc<dyn PeerService>) -> Fingerprint {
        let key = self.transport.generate_key().unwrap();
        self.transport.start(&key, service).unwrap()
    }

    /// Unseals the test node. Returns a channel with the incoming connections of nodes that forward
    /// requests.
    fn unseal(&self) -> mpsc::UnboundedReceiver<Stream> {
        let (streams, accepted) = mpsc::unbounded_channel();
        self.members.send_replace(Some(Members { secret: secret(), streams }));
        accepted
    }

    /// Opens a peer connection to another test node.
    async fn connect(&self, address: &str, peer: &Fingerprint) -> plugin_api::Result<Connection> {
        self.transport.connect(Op::within(TIMEOUT), address, peer).await
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        self.port.abort();
    }
}

fn secret() -> ClusterSecret {
    ClusterSecret::new(&Secret::new([1; 32])).unwrap()
}
