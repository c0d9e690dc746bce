//! Connections between machines that behave like TCP with TLS.
//!
//! A partition loses no message of a connection. It delays them until it ends, or until the connection
//! has been silent for too long.

use std::{
    collections::{BTreeMap, VecDeque},
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use conformance::Random;
use parking_lot::Mutex;
use plugin_api::{
    Connection, Error, ErrorKind, Fingerprint, MessageReceiver, MessageSender, Op, PeerService,
    Result, Secret, Transport, async_trait,
};
use tokio::{
    runtime::Handle,
    sync::{Notify, oneshot},
    time::{sleep, timeout},
};

use crate::{Machine, now};

/// Time without a response after which the cluster port closes a connection.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Time after which TCP repeats the first packet of a connection.
const CONNECT_RETRY: Duration = Duration::from_secs(1);

/// The network between all machines. A clone is the same network.
#[derive(Clone)]
pub struct Network(Arc<Mutex<State>>);

struct State {
    random: Random,
    listeners: BTreeMap<Machine, Listener>,
    /// The listeners for [`Protocol::Unseal`], which share the key of those in `listeners`.
    unseal_services: BTreeMap<Machine, (Arc<dyn PeerService>, Handle)>,
    /// The directions in which packets are lost, each with the start of the partition.
    cut: BTreeMap<(Machine, Machine), Duration>,
    /// The delay of each machine's own cable, for one direction.
    delays: BTreeMap<Machine, Duration>,
    pipes: Vec<Weak<Pipe>>,
}

#[derive(Clone)]
struct Listener {
    fingerprint: Fingerprint,
    service: Arc<dyn PeerService>,
    runtime: Handle,
}

/// The protocol that a connection to the cluster port asks for.
#[derive(Clone, Copy, PartialEq)]
enum Protocol {
    Storage,
    Unseal,
}

/// One direction of a connection.
struct Pipe {
    from: Machine,
    to: Machine,
    /// The messages with their times of arrival. `None` is the end of the connection.
    queue: Mutex<VecDeque<(Duration, Option<Bytes>)>>,
    is_broken: Mutex<bool>,
    changed: Notify,
}

struct Sender(Arc<Pipe>, Network);

struct Receiver(Arc<Pipe>, Network);

/// The cluster port of one process.
struct Port {
    network: Network,
    machine: Machine,
    address: String,
}

impl Network {
    /// Creates a network without delays. `random` chooses the jitter.
    pub fn new(random: Random) -> Self {
        Self(Arc::new(Mutex::new(State {
            random,
            listeners: BTreeMap::new(),
            unseal_services: BTreeMap::new(),
            cut: BTreeMap::new(),
            delays: BTreeMap::new(),
            pipes: Vec::new(),
        })))
    }

    /// Returns the cluster port for a new process.
    pub fn transport(&self, machine: Machine) -> Arc<dyn Transport> {
        Arc::new(self.port(machine))
    }

    /// Lets the calling process accept the connections with which nodes unseal each other.
    pub fn listen_for_unseal(&self, machine: Machine, service: Arc<dyn PeerService>) {
        self.0.lock().unseal_services.insert(machine, (service, Handle::current()));
    }

    /// Connects a machine to the service that another one has passed to
    /// [`listen_for_unseal`](Self::listen_for_unseal).
    pub async fn dial_for_unseal(
        &self,
        machine: Machine,
        op: Op,
        address: &str,
        peer: &Fingerprint,
    ) -> Result<Connection> {
        self.port(machine).dial(op, address, peer, Protocol::Unseal).await
    }

    /// Sets the time that the packets from and to a machine need on its own cable.
    pub fn set_delay(&self, machine: Machine, delay: Duration) {
        self.0.lock().delays.insert(machine, delay);
    }

    /// Loses all packets in one direction.
    pub fn cut(&self, from: Machine, to: Machine) {
        let mut state = self.0.lock();
        state.cut.entry((from, to)).or_insert_with(now);
        state.pipes(|pipe| pipe.joins(from, to)).for_each(|pipe| pipe.changed.notify_waiters());
    }

    /// Ends the partitions that `is_healed` selects by their direction.
    pub fn heal(&self, is_healed: impl Fn(Machine, Machine) -> bool) {
        let mut state = self.0.lock();
        for pipe in state.pipes(|_| true) {
            if state.time_until_silence(&pipe) == Some(Duration::ZERO) {
                pipe.reset();
            }
            pipe.changed.notify_waiters();
        }
        state.cut.retain(|(from, to), _| !is_healed(*from, *to));
    }

    /// Breaks the connections of a machine, which loses the messages on their way.
    pub fn reset(&self, machine: Machine) {
        let state = self.0.lock();
        state.pipes(|pipe| pipe.from == machine || pipe.to == machine).for_each(|it| it.reset());
    }

    /// Closes the port and the connections of a process that has ended.
    pub fn close(&self, machine: Machine) {
        let mut state = self.0.lock();
        state.listeners.remove(&machine);
        state.unseal_services.remove(&machine);
        for pipe in state.pipes(|pipe| pipe.from == machine).collect::<Vec<_>>() {
            state.send(&pipe, None);
        }
        state.pipes.retain(|pipe| pipe.strong_count() > 0);
    }

    /// Waits for the way of one packet. Returns `false` if it is lost.
    pub async fn carry(&self, from: Machine, to: Machine) -> bool {
        let delay = self.0.lock().delay(from, to);
        sleep(delay).await;
        !self.0.lock().cut.contains_key(&(from, to))
    }

    fn port(&self, machine: Machine) -> Port {
        Port { network: self.clone(), machine, address: machine.to_string() }
    }

    /// Returns the receiving and the sending end of a new pipe.
    fn pipe(&self, from: Machine, to: Machine) -> (Box<Receiver>, Box<Sender>) {
        let pipe = Arc::new(Pipe {
            from,
            to,
            queue: Mutex::default(),
            is_broken: Mutex::new(false),
            changed: Notify::new(),
        });
        self.0.lock().pipes.push(Arc::downgrade(&pipe));
        (Box::new(Receiver(pipe.clone(), self.clone())), Box::new(Sender(pipe, self.clone())))
    }
}

impl State {
    fn pipes(&self, is_wanted: impl Fn(&Pipe) -> bool) -> impl Iterator<Item = Arc<Pipe>> {
        self.pipes.iter().filter_map(Weak::upgrade).filter(move |pipe| is_wanted(pipe))
    }

    /// Returns the delay of a packet, with up to a quarter of jitter.
    fn delay(&mut self, from: Machine, to: Machine) -> Duration {
        let delay: Duration = [from, to].iter().filter_map(|it| self.delays.get(it)).sum();
        delay * (100 + u32::try_from(self.random.below(25)).unwrap()) / 100
    }

    fn send(&mut self, pipe: &Pipe, message: Option<Bytes>) {
        let arrival = now() + self.delay(pipe.from, pipe.to);
        pipe.queue.lock().push_back((arrival, message));
        pipe.changed.notify_waiters();
    }

    /// Returns the time until a partition in either direction ends the connection.
    fn time_until_silence(&self, pipe: &Pipe) -> Option<Duration> {
        let directions = [(pipe.from, pipe.to), (pipe.to, pipe.from)];
        let since = directions.iter().filter_map(|it| self.cut.get(it)).min()?;
        Some((*since + SILENCE_MAX).saturating_sub(now()))
    }
}

impl Pipe {
    fn joins(&self, one: Machine, other: Machine) -> bool {
        (self.from, self.to) == (one, other) || (self.to, self.from) == (one, other)
    }

    fn reset(&self) {
        *self.is_broken.lock() = true;
        self.changed.notify_waiters();
    }

    fn check(&self) -> Result<()> {
        match *self.is_broken.lock() {
            true => Err(Error::new(ErrorKind::Unavailable, "the connection is broken")),
            false => Ok(()),
        }
    }
}

#[async_trait]
impl MessageSender for Sender {
    async fn send(&mut self, message: Bytes) -> Result<()> {
        self.0.check()?;
        self.1.0.lock().send(&self.0, Some(message));
        Ok(())
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.1.0.lock().send(&self.0, None);
    }
}

#[async_trait]
impl MessageReceiver for Receiver {
    async fn receive(&mut self) -> Result<Option<Bytes>> {
        let Self(pipe, network) = self;
        loop {
            let changed = pin!(pipe.changed.notified());
            let until_silence = network.0.lock().time_until_silence(pipe);
            if until_silence == Some(Duration::ZERO) {
                pipe.reset();
            }
            pipe.check()?;

            let is_cut = network.0.lock().cut.contains_key(&(pipe.from, pipe.to));
            let arrival = pipe.queue.lock().front().filter(|_| !is_cut).map(|(time, _)| *time);
            let until_arrival = arrival.map(|time| time.saturating_sub(now()));
            if until_arrival == Some(Duration::ZERO) {
                return Ok(pipe.queue.lock().pop_front_if(|it| it.1.is_some()).and_then(|it| it.1));
            }

            match until_arrival.into_iter().chain(until_silence).min() {
                Some(time) => drop(timeout(time, changed).await),
                None => changed.await,
            }
        }
    }
}

#[async_trait]
impl Transport for Port {
    fn address(&self) -> &str {
        &self.address
    }

    fn generate_key(&self) -> Result<Secret<Vec<u8>>> {
        let number = self.network.0.lock().random.next_u64();
        Ok(Secret::new(format!("{number:016x}").repeat(4).into_bytes()))
    }

    fn start(&self, key: &Secret<Vec<u8>>, service: Arc<dyn PeerService>) -> Result<Fingerprint> {
        let fingerprint = String::from_utf8(key.expose().clone()).unwrap();
        let listener =
            Listener { fingerprint: fingerprint.clone(), service, runtime: Handle::current() };
        self.network.0.lock().listeners.insert(self.machine, listener);
        Ok(fingerprint)
    }

    async fn connect(&self, op: Op, address: &str, peer: &Fingerprint) -> Result<Connection> {
        self.dial(op, address, peer, Protocol::Storage).await
    }
}

impl Port {
    async fn dial(
        &self,
        op: Op,
        address: &str,
        peer: &Fingerprint,
        protocol: Protocol,
    ) -> Result<Connection> {
        let other = Machine(address.trim_start_matches("node").parse().unwrap());
        let late = || Error::new(ErrorKind::Timeout, "the node does not respond");
        timeout(op.remaining(), self.shake_hands(other, peer, protocol))
            .await
            .map_err(|_| late())?
    }

    async fn shake_hands(
        &self,
        other: Machine,
        peer: &Fingerprint,
        protocol: Protocol,
    ) -> Result<Connection> {
        self.round_trip(other).await;
        let refused = || Error::new(ErrorKind::Unavailable, "the connection is refused");
        let mut listener =
            self.network.0.lock().listeners.get(&other).cloned().ok_or_else(refused)?;
        if listener.fingerprint != *peer {
            return Err(Error::new(ErrorKind::PermissionDenied, "the node has another key"));
        }

        if protocol == Protocol::Unseal {
            let unsupported = || Error::new(ErrorKind::Unsupported, "the node lacks the protocol");
            let found = self.network.0.lock().unseal_services.get(&other).cloned();
            (listener.service, listener.runtime) = found.ok_or_else(unsupported)?;
        }

        let own = self.network.0.lock().listeners[&self.machine].fingerprint.clone();
        let (their_receiver, sender) = self.network.pipe(self.machine, other);
        let (mut receiver, their_sender) = self.network.pipe(other, self.machine);
        let theirs = Connection { peer: own, sender: their_sender, receiver: their_receiver };

        // TLS needs two more round trips, and a process that runs.
        let (accept, accepted) = oneshot::channel();
        listener.runtime.spawn(async move {
            accept.send(()).ok();
            listener.service.serve(theirs).await;
        });
        tokio::select! {
            biased;
            _ = accepted => {}
            _ = receiver.receive() => return Err(refused()),
        }
        self.round_trip(other).await;
        self.round_trip(other).await;
        Ok(Connection { peer: peer.clone(), sender, receiver })
    }

    async fn round_trip(&self, other: Machine) {
        let network = &self.network;
        while !(network.carry(self.machine, other).await
            && network.carry(other, self.machine).await)
        {
            sleep(CONNECT_RETRY).await;
        }
    }
}
