//! The calls between nodes, which replace those of the crate `api`. They fail the schedule if a
//! standby and its active node have different backends.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use logical::{Code, Error, Operation, Response, Result};
use node::{
    ActiveLink, ActiveNode, ClusterContact, ClusterSecret, HealthState, NoAnswer, Node, NodeCaller,
    UnsealChannel,
};
use parking_lot::Mutex;
use plugin_api::{Connection, Fingerprint, Op, PeerService, async_trait};
use serde_json::Value;
use simulation::Machine;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use crate::servers::{Servers, data};

/// The times of the crate `api`. A standby without an active node looks less often than there.
const CALL_TIME_MAX: Duration = Duration::from_secs(2);
const HEARTBEAT_TIME_MAX: Duration = Duration::from_secs(15);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
const LOOKUP_PAUSE: Duration = Duration::from_millis(250);
const TAKEOVER_MAX: Duration = Duration::from_secs(17);
/// Number of the round trips with which a connection opens.
const HANDSHAKE_TRIPS: usize = 3;
/// The highest number of a machine with a server.
const MACHINES_MAX: usize = 5;

/// The connections of one process to the other nodes.
pub(crate) struct Contact {
    servers: Servers,
    machine: Machine,
    /// The node to which this standby forwards.
    active: Mutex<Option<ActiveNode>>,
    is_outdated: Notify,
}

impl Contact {
    pub(crate) fn new(servers: Servers, machine: Machine) -> Self {
        Self { servers, machine, active: Mutex::default(), is_outdated: Notify::new() }
    }

    /// Reports whether this standby has a node to which it forwards.
    pub(crate) fn is_connected(&self) -> bool {
        self.active.lock().is_some()
    }

    /// Forwards a write with the root token to the node that this standby has chosen.
    pub(crate) async fn forward(&self, path: &str, body: Value) -> Result<Response> {
        let active = self.active.lock().clone().ok_or_else(no_answer)?;
        let request = self.servers.request(Operation::Update, path, body);
        self.send_to_active(&active, HEARTBEAT_TIME_MAX, async move |it| it.handle(request).await)
            .await
    }

    /// Finds the active node, and sends it heartbeats.
    pub(crate) async fn follow_active_node(&self, node: &Node) {
        let patience = TAKEOVER_MAX + node.takeover_wait();
        let mut known = None;
        node.note_active_node(patience, Vec::new());

        loop {
            let is_standby = node.health_state() == HealthState::Standby;
            if !is_standby {
                node.note_active_node(patience, Vec::new());
            }

            // The active node may still reach the backend.
            known = node.active_node().await.unwrap_or(known);
            let is_connected = match &known {
                Some(active) => tokio::select! {
                    biased;
                    sent = self.send_heartbeat(node, active, patience) => sent.is_ok(),
                    () = until_replaced(node, active) => false,
                },
                None => false,
            };
            *self.active.lock() = known.clone().filter(|_| is_connected);

            if is_connected || node.health_state() == HealthState::Active {
                timeout(HEARTBEAT_INTERVAL, self.is_outdated.notified()).await.ok();
            }
            sleep(LOOKUP_PAUSE).await;
        }
    }

    async fn send_heartbeat(
        &self,
        node: &Node,
        active: &ActiveNode,
        patience: Duration,
    ) -> Result<()> {
        node.confirm_active_node(active).await.map_err(Error::invalid)?;

        let heartbeat = node.as_ha_node(false);
        let record = async move |it: Arc<Node>| {
            it.record_heartbeat(heartbeat);
            Ok(it.outages())
        };
        let outages = self.send_to_active(active, HEARTBEAT_TIME_MAX, record).await?;

        node.note_active_node(patience, outages);
        Ok(())
    }

    /// Runs a request in the process that this standby takes for the active node.
    async fn send_to_active<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        active: &ActiveNode,
        limit: Duration,
        request: impl FnOnce(Arc<Node>) -> F + Send + 'static,
    ) -> Result<T> {
        let other = machine_at(&active.cluster_addr);
        let id = active.id.clone();
        let servers = self.servers.clone();
        let backend = servers.get(self.machine).ok_or_else(no_answer)?.stanzas.storage.clone();
        let machine = self.machine;

        let checked = async move |node: Arc<Node>| {
            if node.id() != id || node.health_state() != HealthState::Active {
                return Err(no_answer());
            }

            let is_shared = servers.get(other).map(|it| Arc::ptr_eq(&it.stanzas.storage, &backend));
            assert!(is_shared != Some(false), "{machine} forwards to {other} on another backend");
            request(node).await
        };
        timeout(limit, self.exchange(other, checked)).await.unwrap_or_else(|_| Err(no_answer()))
    }

    /// Runs a request in the node of another machine.
    async fn exchange<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        other: Machine,
        request: impl FnOnce(Arc<Node>) -> F,
    ) -> Result<T> {
        let services = self.servers.services();
        let exchange = async {
            services.deliver(self.machine, other).await.then_some(())?;
            let server = self.servers.get(other)?;
            let result = server.process.run(request(server.node.get()?.clone())).await?;
            services.deliver(other, self.machine).await.then_some(result)
        };
        exchange.await.unwrap_or_else(|| Err(no_answer()))
    }
}

/// Waits until the backend names another active node.
async fn until_replaced(node: &Node, active: &ActiveNode) {
    loop {
        sleep(HEARTBEAT_INTERVAL).await;
        if node.active_node().await.is_ok_and(|it| it.as_ref() != Some(active)) {
            return;
        }
    }
}

fn machine_at(address: &str) -> Machine {
    Machine(address.trim_start_matches("node").parse().unwrap())
}

fn no_answer() -> Error {
    Error::new(Code::Unavailable, "the active node does not answer")
}

#[async_trait]
impl ActiveLink for Contact {
    async fn call(&self, message: Bytes) -> Result<Bytes> {
        let active = self.active.lock().clone().ok_or_else(no_answer)?;
        let validate = async move |it: Arc<Node>| it.changes_for_standby(&message).await;

        let answer = self.send_to_active(&active, CALL_TIME_MAX, validate).await;
        answer.map_err(|error| {
            self.is_outdated.notify_one();
            Error::new(Code::Unavailable, error.public)
        })
    }
}

#[async_trait]
impl NodeCaller for Contact {
    async fn call(
        &self,
        address: &str,
        _: ClusterSecret,
        question: Bytes,
    ) -> Result<Bytes, NoAnswer> {
        let other = machine_at(address);
        let services = self.servers.services();
        let silent = || NoAnswer::Silent(format!("{other} does not answer"));

        for _ in 0..HANDSHAKE_TRIPS {
            let is_carried = services.deliver(self.machine, other).await
                && services.deliver(other, self.machine).await;
            if !is_carried {
                return Err(silent());
            }

            let is_unsealed = |node: &Node| node.unsealed_period().is_some();
            if !self.servers.get(other).is_some_and(|it| it.is(is_unsealed)) {
                return Err(NoAnswer::Refused(format!("{other} refuses the connection")));
            }
        }

        let answer = self.exchange(other, async move |it| it.answer(&question).await);
        answer.await.map_err(|_| silent())
    }
}

#[async_trait]
impl UnsealChannel for Contact {
    fn listen(&self, service: Arc<dyn PeerService>) {
        self.servers.services().network.listen_for_unseal(self.machine, service);
    }

    async fn dial(
        &self,
        op: Op,
        address: &str,
        peer: &Fingerprint,
    ) -> plugin_api::Result<Connection> {
        self.servers.services().network.dial_for_unseal(self.machine, op, address, peer).await
    }
}

#[async_trait]
impl ClusterContact for Contact {
    async fn nodes(&self) -> Result<Vec<String>> {
        let others = (1..=MACHINES_MAX).map(Machine).filter(|it| *it != self.machine);
        let is_active = |it: &Machine| self.servers.get(*it).is_some_and(|it| it.is_active());

        // A standby would forward the request.
        Ok(others.filter(is_active).map(|it| it.to_string()).collect())
    }

    async fn send(&self, address: &str, path: &str, body: Option<Value>) -> Result<Value> {
        let request = body.map(|body| self.servers.request(Operation::Update, path, body));
        let answer = self.exchange(machine_at(address), async move |node| match request {
            Some(request) => node.handle(request).await.map(data),
            None => Ok(serde_json::to_value(node.init_status()).unwrap()),
        });
        timeout(HEARTBEAT_TIME_MAX, answer).await.unwrap_or_else(|_| Err(no_answer()))
    }
}
