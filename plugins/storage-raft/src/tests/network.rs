//! A network between the nodes of one process, whose connections can be cut or delayed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Connection, Error, ErrorKind, Fingerprint, MessageReceiver, MessageSender, Op, PeerService,
    Result, Secret, Transport,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, sleep_until},
};

/// Number of messages that a simulated connection buffers.
const BUFFER: usize = 1024;

/// A simulated network between Raft nodes. Clones are the same network.
#[derive(Clone, Default)]
pub(crate) struct Network(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Running Raft nodes in the simulated network, by address.
    nodes: BTreeMap<String, (Fingerprint, Arc<dyn PeerService>)>,
    /// Addresses of the isolated nodes in the simulated network.
    isolated: BTreeSet<String>,
    /// Pairs of addresses from the first of which no new connection reaches the second.
    blocked: BTreeSet<(String, String)>,
    /// Addresses that lead to the node with another address.
    redirected: BTreeMap<String, String>,
    /// Addresses that stay with their present node.
    reserved: BTreeSet<String>,
    wires: Vec<Wire>,
    round_trip: Duration,
}

/// A simulated connection between two nodes.
struct Wire {
    ends: [String; 2],
    condition: watch::Sender<Condition>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Condition {
    Works,
    /// The simulated connection drops messages without an error.
    Silent,
    /// Both ends of the simulated connection get errors.
    Broken,
}

/// A Raft node's transport over the simulated network.
pub(crate) struct NodeTransport {
    network: Network,
    address: String,
    own: Mutex<Option<Fingerprint>>,
}

/// A message with the time at which it arrives.
type Delayed = (Instant, Bytes);

struct Sender(mpsc::Sender<Delayed>, watch::Receiver<Condition>, Network);

struct Receiver {
    messages: mpsc::Receiver<Delayed>,
    next: Option<Delayed>,
    condition: watch::Receiver<Condition>,
}

impl Network {
    pub(crate) fn transport(&self, address: &str) -> Arc<NodeTransport> {
        let (network, address) = (self.clone(), address.to_owned());
        Arc::new(NodeTransport { network, address, own: Mutex::default() })
    }

    pub(crate) fn set_round_trip(&self, time: Duration) {
        self.0.lock().round_trip = time;
    }

    /// Loses all messages from and to a node.
    pub(crate) fn isolate(&self, address: &str) {
        let mut state = self.0.lock();
        state.isolated.insert(address.to_owned());
        state.change_wires(address, Condition::Silent);
    }

    /// Loses the attempts of one node to connect to another.
    pub(crate) fn block(&self, from: &str, to: &str) {
        self.0.lock().blocked.insert((from.to_owned(), to.to_owned()));
    }

    /// Lets `address` lead to the node at `target`, as an IP address and a name of one machine do.
    pub(crate) fn redirect(&self, address: &str, target: &str) {
        self.0.lock().redirected.insert(address.to_owned(), target.to_owned());
    }

    /// Lets an address lead to its present node, even if another node starts with this address.
    pub(crate) fn reserve(&self, address: &str) {
        self.0.lock().reserved.insert(address.to_owned());
    }

    /// Lets an isolated node connect to the others again.
    pub(crate) fn heal(&self, address: &str) {
        let mut state = self.0.lock();
        state.isolated.remove(address);
        state.change_wires(address, Condition::Broken);
    }

    /// Closes the simulated connections of a test node that has ended.
    pub(crate) fn remove(&self, address: &str) {
        let mut state = self.0.lock();
        state.nodes.remove(address);
        state.change_wires(address, Condition::Broken);
    }
}

impl State {
    fn change_wires(&mut self, address: &str, condition: Condition) {
        for wire in self.wires.iter().filter(|wire| wire.ends.iter().any(|end| end == address)) {
            wire.condition.send_replace(condition);
        }
        self.wires.retain(|wire| *wire.condition.borrow() != Condition::Broken);
    }
}

#[async_trait]
impl Transport for NodeTransport {
    fn address(&self) -> &str {
        &self.address
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        Ok(Secret::new(format!("{number:016x}").repeat(4).into_bytes()))
    }

    fn start(&self, key: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint> {
        let fingerprint = String::from_utf8(key.expose().clone()).unwrap();
        *self.own.lock() = Some(fingerprint.clone());
        let node = (fingerprint.clone(), service);

        let mut state = self.network.0.lock();
        if !state.reserved.contains(&self.address) {
            state.nodes.insert(self.address.clone(), node);
        }
        Ok(fingerprint)
    }

    async fn connect(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection> {
        let target = self.network.0.lock().redirected.get(address).cloned();
        let address = target.as_deref().unwrap_or(address);

        let is_cut = || {
            let state = self.network.0.lock();
            [&self.address, address].iter().any(|end| state.isolated.contains(*end))
                || state.blocked.contains(&(self.address.clone(), address.to_owned()))
        };
        // TCP and TLS need three round trips, and TCP repeats a packet that is lost.
        let handshake = 3 * self.network.0.lock().round_trip;
        sleep(handshake).await;
        while is_cut() {
            if op.remaining().is_zero() {
                return Err(Error::new(ErrorKind::Timeout, "the node does not respond"));
            }
            sleep(Duration::from_millis(200)).await;
        }

        let unavailable = |problem| Error::new(ErrorKind::Unavailable, problem);
        let mut state = self.network.0.lock();
        let found = state.nodes.get(address).cloned();
        let (fingerprint, service) = found.ok_or_else(|| unavailable("the node does not run"))?;
        if fingerprint != *peer {
            return Err(Error::new(ErrorKind::PermissionDenied, "the node has another key"));
        }
        let (condition, watched) = watch::channel(Condition::Works);
        state.wires.push(Wire { ends: [self.address.clone(), address.to_owned()], condition });
        let (to_peer, from_us) = mpsc::channel(BUFFER);
        let (to_us, from_peer) = mpsc::channel(BUFFER);
        let connection = |peer: &str, sender, receiver| Connection {
            peer: peer.to_owned(),
            sender: Box::new(Sender(sender, watched.clone(), self.network.clone())),
            receiver: Box::new(Receiver {
                messages: receiver,
                next: None,
                condition: watched.clone(),
            }),
        };
        let own = self.own.lock().clone().unwrap();
        let theirs = connection(&own, to_us, from_us);
        tokio::spawn(async move { service.serve(theirs).await });
        Ok(connection(peer, to_peer, from_peer))
    }
}

fn broken() -> Error {
    Error::new(ErrorKind::Unavailable, "the connection is broken")
}

#[async_trait]
impl MessageSender for Sender {
    async fn send(&mut self, message: Bytes) -> Result<()> {
        let condition = *self.1.borrow();
        let arrival = Instant::now() + self.2.0.lock().round_trip / 2;
        match condition {
            // As in TCP, a peer's last message is still read after it has closed the connection.
            Condition::Works => self.0.send((arrival, message)).await.or(Ok(())),
            Condition::Silent => Ok(()),
            Condition::Broken => Err(broken()),
        }
    }
}

#[async_trait]
impl MessageReceiver for Receiver {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        loop {
            let condition = *self.condition.borrow_and_update();
            let arrived = async {
                if self.next.is_none() {
                    self.next = self.messages.recv().await;
                }
                let arrival = self.next.as_ref()?.0;
                if arrival > Instant::now() {
                    sleep_until(arrival).await;
                }
                self.next.take().map(|(_, message)| message)
            };
            tokio::select! {
                biased;
                _ = self.condition.changed(), if condition != Condition::Broken => {}
                message = arrived, if condition == Condition::Works => return Ok(message),
                else => return Err(broken()),
            }
        }
    }
}
