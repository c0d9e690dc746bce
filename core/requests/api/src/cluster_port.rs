//! The port at which a node receives the heartbeats and the forwarded requests of the other nodes,
//! and the connections of a clustered storage and of other clusters.

use std::{convert::Infallible, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use cluster::{
    AcceptError, ClusterListener, ClusterSecret, Members, PeerTransport, Stream, link::LinkAcceptor,
};
use config::Address;
use http::{HeaderName, HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::{body::Incoming, service::service_fn};
use node::{HaNode, HealthState, Node, RelayConnection, UnsealedPeriod};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinHandle, JoinSet},
    time::sleep,
};

use crate::{
    Error, ListenerSettings, Result, Server, SharedState,
    activity::Activity,
    client_header,
    forwarder::validation,
    headers::DefaultHeaders,
    heartbeat,
    listener::tcp,
    log_limiter::LogLimiter,
    response::{EncodedResponse, HttpResponse},
    router::{Router, Source},
};

/// Interval at which the cluster port checks whether this node was unsealed or sealed.
const SEAL_CHECK_INTERVAL: Duration = Duration::from_millis(200);
const HEARTBEAT_BYTES_MAX: usize = 64 << 10;
/// Maximum number of connections with relayed requests that are being accepted. Further ones wait.
const NEW_RELAYS_MAX: usize = 64;

/// An open cluster port. It closes when this value is dropped.
///
/// The port serves a clustered storage from the start. [`serve`](Self::serve) starts to serve the
/// nodes that forward requests. They must prove that they hold the keyring of this cluster, and
/// this node must be unsealed.
pub struct ClusterPort {
    address: SocketAddr,
    settings: ListenerSettings,
    shared: SharedState,
    /// Receiver for the connections of nodes that forward requests. `None` while this node accepts
    /// no such connections.
    members: watch::Sender<Option<Members>>,
    /// Receiver for the connections of other clusters.
    links: watch::Sender<Option<Arc<dyn LinkAcceptor>>>,
    accepting: JoinHandle<()>,
}

impl ClusterPort {
    /// Opens the `cluster_address` of a listener. Connections for forwarded requests have the same
    /// limits as this listener. Connections of a clustered storage arrive at `peers`.
    pub async fn bind(
        address: &Address,
        listener: &ListenerSettings,
        shared: SharedState,
        peers: Option<Arc<PeerTransport>>,
    ) -> Result<Self> {
        let setting = "cluster_address";
        let broken = |source| Error::Address { setting, address: address.to_string(), source };
        let socket = tcp(setting, address).await?;
        let address = socket.local_addr().map_err(broken)?;

        // The other settings concern clients, and the standby has already applied those of its own
        // listener.
        let settings = ListenerSettings {
            limits: listener.limits,
            timeouts: listener.timeouts,
            ..ListenerSettings::default()
        };

        let members = watch::Sender::new(None);
        let links = watch::Sender::new(None);
        let port =
            ClusterListener::new(socket, members.subscribe(), peers).with_links(links.subscribe());
        let failures = LogLimiter::default();
        let accepting = tokio::spawn(port.run(move |error| log_failure(&error, &failures)));
        Ok(Self { address, settings, shared, members, links, accepting })
    }

    /// Returns the address on which the cluster port is bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts to serve secondaries, and nodes that forward or relay requests. If the returned server
    /// is stopped, the port still serves the secondaries and the clustered storage.
    pub fn serve(&self, node: Arc<Node>) -> Server {
        let (relays, accepted) = mpsc::channel(NEW_RELAYS_MAX);
        self.links.send_replace(Some(node.replication.acceptor(relays)));
        self.shared.forwarder.start(&node);

        let for_standbys = self.router(Arc::clone(&node), Source::Standby);
        let for_relays = self.router(node, Source::FormerCluster);
        let members = self.members.clone();
        Server::spawn(self.address, None, |stopped| async move {
            let relays = serve_relays(accepted, for_relays, stopped.clone());
            tokio::join!(serve_standbys(members, for_standbys, stopped), relays);
        })
    }

    fn router(&self, node: Arc<Node>, source: Source) -> Arc<Router> {
        Arc::new(Router {
            node,
            settings: self.settings.clone(),
            shared: self.shared.clone(),
            default_headers: DefaultHeaders::default(),
            source,
        })
    }
}

impl Drop for ClusterPort {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Serves other nodes until the server stops, and then completes the running requests.
async fn serve_standbys(
    members: watch::Sender<Option<Members>>,
    router: Arc<Router>,
    stopped: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    let mut stop = stopped.clone();
    tokio::select! {
        () = accept_standbys(&members, &router, &stopped, &mut connections),
            if router.node.has_ha() => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }

    // From now on, other nodes are disconnected, and they search for another active node.
    members.send_replace(None);
    while connections.join_next().await.is_some() {}
}

/// Serves clusters that have moved until the server stops, and then completes the running requests.
async fn serve_relays(
    mut accepted: mpsc::Receiver<RelayConnection>,
    router: Arc<Router>,
    stopped: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    let mut stop = stopped.clone();
    loop {
        let RelayConnection { permit, stream } = tokio::select! {
            Some(connection) = accepted.recv() => connection,
            Some(_) = connections.join_next() => continue,
            () = async { drop(stop.wait_for(|stop| *stop).await) } => break,
        };
        let is_served = move |node: &Node| node.accepts_relayed(&permit);
        connections.spawn(serve_connection(
            stream,
            Arc::clone(&router),
            stopped.clone(),
            is_served,
        ));
    }

    drop(accepted);
    while connections.join_next().await.is_some() {}
}

/// Accepts connections on the cluster port while this node is unsealed. Never returns.
async fn accept_standbys(
    members: &watch::Sender<Option<Members>>,
    router: &Arc<Router>,
    stopped: &watch::Receiver<bool>,
    connections: &mut JoinSet<()>,
) {
    loop {
        let Unsealed { period, secret } = wait_until_unsealed(&router.node).await;
        let (streams, mut accepted) = mpsc::unbounded_channel();
        members.send_replace(Some(Members { secret, streams }));

        let mut sealed = pin!(wait_until_sealed(&router.node, &period));
        loop {
            tokio::select! {
                Some(stream) = accepted.recv() => {
                    let router = Arc::clone(router);
                    connections.spawn(serve_connection(stream, router, stopped.clone(), is_active));
                }
                Some(_) = connections.join_next() => {}
                () = sealed.as_mut() => break,
            }
        }

        // Other nodes are disconnected at once. They then report that this node is probably sealed.
        members.send_replace(None);
    }
}

fn is_active(node: &Node) -> bool {
    node.health_state() == HealthState::Active
}

/// An unsealed period of this node, and the secret that authenticates other nodes in that period.
struct Unsealed {
    period: UnsealedPeriod,
    secret: ClusterSecret,
}

/// Waits until this node is unsealed and has read the secret of the cluster.
async fn wait_until_unsealed(node: &Node) -> Unsealed {
    loop {
        if let Some(period) = node.unsealed_period() {
            match node.cluster_secret().await {
                Ok(Some(secret)) => return Unsealed { period, secret },
                Ok(None) => {}
                Err(error) => tracing::debug!(
                    %error,
                    "cannot read the secret that authenticates other nodes, retrying"
                ),
            }
        }
        sleep(SEAL_CHECK_INTERVAL).await;
    }
}

/// Waits until this node is sealed. When this function returns, the node may already be unsealed
/// again, with another secret.
async fn wait_until_sealed(node: &Node, period: &UnsealedPeriod) {
    while node.unsealed_period().as_ref() == Some(period) {
        sleep(SEAL_CHECK_INTERVAL).await;
    }
}

fn log_failure(error: &AcceptError, failures: &LogLimiter) {
    match error {
        // Port scans and simple health checks cause these errors.
        AcceptError::Closed { .. } | AcceptError::Timeout { .. } => tracing::debug!("{error}"),
        _ => {
            if let Some(events) = failures.count_event() {
                tracing::warn!(events, "{error}");
            }
        }
    }
}

/// Serves the connection of another node. `is_served` decides for each request whether this node
/// still takes it. A refused request gets status 421.
async fn serve_connection(
    stream: Stream,
    router: Arc<Router>,
    mut stopped: watch::Receiver<bool>,
    is_served: impl Fn(&Node) -> bool,
) {
    let address = stream.peer_address();
    let activity = Activity::new();
    let service = service_fn(move |request| {
        let router = Arc::clone(&router);
        let activity = Arc::clone(&activity);
        let is_served = is_served(&router.node);
        async move { Ok::<_, Infallible>(respond(&router, request, &activity, is_served).await) }
    });

    let stop = async move {
        let _ = stopped.wait_for(|stop| *stop).await;
    };
    if let Err(error) = cluster::serve(stream, service, stop).await {
        tracing::debug!(%address, %error, "the connection of another node failed");
    }
}

/// Answers one request on the cluster port. An *inquiry* asks whether two nodes share a storage
/// backend or an HA lock, and is answered even if this node is not active.
async fn respond(
    router: &Router,
    mut request: Request<Incoming>,
    activity: &Arc<Activity>,
    is_served: bool,
) -> EncodedResponse {
    let version = request.version();
    let is_standby = router.source == Source::Standby;
    let is_for_other = client_header::receiver(request.headers())
        .is_some_and(|receiver| receiver != router.node.id());

    let response = if is_standby && request.uri().path() == node::INQUIRY_PATH {
        answer_inquiry(&router.node, request).await
    } else if !is_served || is_for_other {
        // After this status, the other node searches for the active one again.
        HttpResponse::empty_error(StatusCode::MISDIRECTED_REQUEST)
    } else if is_standby && request.uri().path() == heartbeat::PATH {
        record_heartbeat(&router.node, request).await
    } else if is_standby && request.uri().path() == node::IDENTITY_PATH {
        identity_response(&router.node)
    } else if is_standby && request.uri().path() == validation::PATH {
        validation::answer(&router.node, request).await
    } else if let Some(client) = client_header::take(request.headers_mut()) {
        return router.respond(request, &client, &mut activity.begin_request()).await;
    } else {
        HttpResponse::empty_error(StatusCode::BAD_REQUEST)
    };
    response.into_response(version, &router.default_headers)
}

/// Answers another node that checks whether both nodes share a storage backend or an HA lock. This
/// node need not be active.
async fn answer_inquiry(node: &Node, request: Request<Incoming>) -> HttpResponse {
    let question = Limited::new(request.into_body(), node::INQUIRY_BYTES_MAX).collect().await;
    let answer = match question {
        Ok(question) => node.answer(&question.to_bytes()).await.ok(),
        Err(_) => None,
    };

    match answer {
        Some(answer) => HttpResponse::json(StatusCode::OK, answer),
        // After status 400, a node of 0.6.0 would trust the storage of this node without a proof.
        None => HttpResponse::empty_error(StatusCode::UNPROCESSABLE_ENTITY),
    }
}

/// Returns this node's cluster address in a header. A node that tests its connections thus learns
/// which node it has reached.
fn identity_response(node: &Node) -> HttpResponse {
    let name = HeaderName::from_static(node::IDENTITY_HEADER);
    let address = HeaderValue::from_str(&node.settings().identity.cluster_addr).ok();

    let mut response = HttpResponse::no_content();
    response.headers.extend(address.map(|address| (name, address)));
    response
}

async fn record_heartbeat(node: &Node, request: Request<Incoming>) -> HttpResponse {
    let body = Limited::new(request.into_body(), HEARTBEAT_BYTES_MAX).collect().await;
    let Some(standby) = body.ok().and_then(|body| heartbeat::decode(&body.to_bytes())) else {
        return HttpResponse::empty_error(StatusCode::BAD_REQUEST);
    };

    // A refused standby is recorded too, so that the health conditions name it.
    node.record_heartbeat(standby.clone());
    if node::check_release(&standby.version).is_err() {
        return HttpResponse::empty_error(StatusCode::UPGRADE_REQUIRED);
    }

    HttpResponse { headers: heartbeat_headers(node, &standby), ..HttpResponse::no_content() }
}

/// Returns the headers with which the active node answers the heartbeat of a standby.
fn heartbeat_headers(node: &Node, standby: &HaNode) -> Vec<(HeaderName, HeaderValue)> {
    let mut headers = Vec::new();
    if node.is_outranked(standby) {
        headers.push((heartbeat::OUTRANKED, HeaderValue::from(1)));
    }
    if node.needs_write_test() {
        headers.push((heartbeat::TEST_WRITE, HeaderValue::from(1)));
    }
    if node.needs_gate_test() {
        headers.push((heartbeat::TEST_GATE, HeaderValue::from(1)));
    }

    if let Some(revision) = node.storage_revision() {
        headers.push((heartbeat::REVISION, HeaderValue::from(revision)));
    }
    headers.extend(heartbeat::outage_headers(&node.outages()));
    headers.push((heartbeat::PROBES, HeaderValue::from(node.probes_asked())));
    headers
}
