//! Connects the links of the crate `replication` to an activation and to the cluster port.

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use activation::{Active, background::StepResult, errors::no_longer_active, known_nodes};
use async_trait::async_trait;
use barrier::Transaction;
use bytes::Bytes;
use cluster::link::{LinkAcceptor, LinkRequest};
use jiff::Timestamp;
use logical::Result;
use outlined::outlined;
use pipeline::pause::RequestLock;
use replication::{
    Kind, Link, Roles,
    link::{self, DATA_FORMAT, Host, Identity, Links, Stopped, Superseded},
};
use supervision::{cluster::leader, facts::state::State, readiness};
use tokio::{sync::mpsc, time::timeout};

use crate::{
    Node,
    roles::{proof, relay::RelayConnection},
};

/// Time limit for a standby's reply to another cluster. The standby reads the storage for it.
const REPLY_MAX: Duration = Duration::from_secs(5);

/// The cluster port of a server, as replication needs it.
#[async_trait]
pub trait LinkPort: Send + Sync {
    /// Opens the port if it is closed. Returns the addresses on which it is bound.
    async fn open(&self) -> Result<Vec<SocketAddr>>;
}

struct ActiveHost {
    active: Arc<Active>,
    node: Weak<Node>,
}

struct Acceptor {
    node: Weak<Node>,
    relays: mpsc::Sender<RelayConnection>,
}

/// Runs the links of an activation until it ends.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let links = of(&active, node);
    let running = async {
        let problem = active.hold().reasons().describe();
        tokio::select! {
            biased;
            () = active.hold().until(|reasons| reasons.restored.is_none()) => {}
            () = links.stay_closed(&problem) => {}
        }
        links.run().await
    };
    tokio::select! {
        biased;
        () = active.ended() => {}
        result = running => result?,
    }
    Ok(StepResult::Done)
}

/// Returns the links of an activation.
pub(crate) fn of(active: &Arc<Active>, node: Weak<Node>) -> Links {
    Links::new(Arc::new(ActiveHost { active: Arc::clone(active), node }), Arc::clone(&active.links))
}

/// The part of a node that replication keeps from one activation to the next.
pub struct Replication {
    pub(crate) node: Weak<Node>,
    /// Opens the cluster port for other clusters. Without it, the port counts as open.
    port: OnceLock<Arc<dyn LinkPort>>,
    pub(crate) requests: RequestLock,
}

impl Replication {
    pub(crate) fn new(node: Weak<Node>) -> Self {
        Self { node, port: OnceLock::new(), requests: RequestLock::default() }
    }

    pub(crate) fn links(&self, active: &Arc<Active>) -> Links {
        of(active, self.node.clone())
    }

    /// Sets the cluster port that replication opens. Only the first call has an effect.
    pub fn set_port(&self, port: Arc<dyn LinkPort>) {
        let _ = self.port.set(port);
    }

    /// Returns the receiver for the connections of other clusters at the cluster port. It passes
    /// those with relayed requests to `relays`.
    pub fn acceptor(&self, relays: mpsc::Sender<RelayConnection>) -> Arc<dyn LinkAcceptor> {
        Arc::new(Acceptor { node: self.node.clone(), relays })
    }
}

#[async_trait]
#[outlined]
impl LinkAcceptor for Acceptor {
    async fn accept(&self, request: LinkRequest) {
        let Some(node) = self.node.upgrade() else { return };
        // During a change of role, the client gets its reply as soon as the next activation begins.
        let Ok(state) = node.valid_state().await else { return };

        match &*state {
            State::Active(activation) if link::is_relay(&request) => {
                self.accept_relay(&activation.active, request).await;
            }
            State::Active(activation) => activation.active.links.accept(request),
            state => {
                let _ = timeout(REPLY_MAX, answer_when_inactive(&node, state, request)).await;
            }
        }
    }
}

impl Acceptor {
    /// Passes a connection with relayed requests to the HTTP layer.
    async fn accept_relay(&self, active: &Arc<Active>, request: LinkRequest) {
        // A server that stops has dropped the receiver. The client then looks for another node.
        let Ok(place) = self.relays.reserve().await else { return };
        if active.hold().closes_links() {
            return;
        }

        if let Some((permit, stream)) = of(active, self.node.clone()).accept_relay(request).await {
            place.send(RelayConnection { permit, stream });
        }
    }
}

/// Answers another cluster on a node that is sealed or a standby.
async fn answer_when_inactive(node: &Node, state: &State, request: LinkRequest) {
    let Some(unsealed) = state.unsealed() else { return link::answer_when_sealed(request).await };

    let active_address = node.active_node().await.ok().flatten().map(|it| it.cluster_addr);
    link::answer_as_standby(request, &unsealed.barrier, active_address).await;
}

#[async_trait]
#[outlined]
impl Host for ActiveHost {
    fn identity(&self) -> Identity {
        let release = self.node.upgrade().map(|node| node.facts.settings.identity.version.clone());
        Identity {
            cluster_id: self.active.cluster.id.clone(),
            cluster_name: self.active.cluster.name.clone(),
            api_address: self.active.address.clone(),
            release: release.unwrap_or_default(),
            data_format: DATA_FORMAT,
        }
    }

    fn roles(&self) -> Roles {
        self.active.roles
    }

    fn now(&self) -> Timestamp {
        self.active.clock.now()
    }

    fn begin(&self) -> Transaction {
        self.active.begin()
    }

    async fn commit(&self, transaction: Transaction) -> Result<()> {
        self.active.commit(transaction).await
    }

    async fn addresses(&self) -> Result<Vec<String>> {
        let node = self.node.upgrade().ok_or_else(no_longer_active)?;
        let bound = match node.replication.port.get() {
            Some(port) => port.open().await?,
            None => Vec::new(),
        };

        let mut addresses: Vec<_> = leader::cluster_nodes(&node.facts)
            .into_iter()
            .map(|node| node.cluster_address)
            .collect();
        if node.facts.settings.identity.cluster_addr.is_empty() {
            let specific = bound.iter().filter(|address| !address.ip().is_unspecified());
            addresses.extend(specific.map(SocketAddr::to_string));
        }

        // Right after a failover, no standby has sent a heartbeat yet.
        if node.has_ha() {
            let known = known_nodes::read(&self.active.begin()).await?;
            addresses.extend(known.into_iter().rev().map(|node| node.cluster_address));
        }

        addresses.retain(|address| !address.is_empty());
        Ok(addresses)
    }

    async fn send(&self, kind: Kind, id: &str, link: Link) -> Stopped {
        stopped(&self.active.replication.send(&self.active, kind, id, link).await)
    }

    async fn recover(&self, kind: Kind) -> Result<(), Stopped> {
        let recovered = self.active.replication.recover(&self.active, kind).await;
        recovered.map(drop).map_err(|error| stopped(&error))
    }

    async fn receive(&self, kind: Kind, link: Link) -> Stopped {
        match self.active.replication.receiver(kind) {
            Some(receiver) => stopped(&receiver.run(link).await),
            None => stopped(&replication::Error::Inactive),
        }
    }

    async fn delivered(&self, kind: Kind, id: &str) {
        self.active.replication.progress(kind, id).reached_final().await;
    }

    async fn answer(&self, id: &str, request: Bytes) -> Bytes {
        let requests = self.node.upgrade().map(|node| node.replication.requests.clone());
        let requests = requests.unwrap_or_default();
        pipeline::remote::answer(Arc::clone(&self.active), id, request, &requests).await
    }

    fn log(&self) -> Option<&barrier::CommitLog> {
        self.active.stream()?.log()
    }

    fn profile(&self) -> link::Profile {
        self.node
            .upgrade()
            .map(|node| readiness::cluster_profile(&node.facts, &node.outages()))
            .unwrap_or_default()
    }

    fn probe_again(&self) {
        self.active.health.outdate_probes();
    }

    async fn prove(&self) -> Result<()> {
        let node = self.node.upgrade().ok_or_else(no_longer_active)?;

        let is_fresh = true;
        let probes = Box::pin(node.rounds.await_readiness(&self.active, is_fresh));
        let proof = Box::pin(proof::check(&node.facts, &node.seal_proofs, &self.active));
        let (_, proved) = futures_util::future::join(probes, proof).await;
        proved?;

        node.rounds.check_plugins_started()
    }

    fn oldest_reader(&self) -> Option<link::Reader> {
        self.active.readers().into_iter().min_by_key(|reader| reader.format)
    }

    fn outage(&self) -> Option<&'static str> {
        self.node.upgrade()?.outages().first().map(|fault| fault.code)
    }

    fn is_on_hold(&self) -> bool {
        self.active.hold().reasons().has_flag
    }

    fn supersede(&self, superseded: Superseded) {
        self.active.hold().supersede(superseded);
    }

    fn is_superseded(&self) -> bool {
        self.active.hold().is_superseded()
    }

    async fn has_filter(&self, id: &str) -> Option<bool> {
        let filters = sys::PathFilters::read(&mount::TransactionView(&self.active.begin())).await;
        Some(filters.ok()?.of(id).is_some())
    }
}

fn stopped(error: &replication::Error) -> Stopped {
    Stopped { problem: error.to_string(), needs_operator: error.needs_operator() }
}
