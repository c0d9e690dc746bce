//! What an activation knows about its links, apart from the stored records.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use cluster::link::{CallError, LinkClient, LinkRequest};
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout},
};

use crate::link::{
    ConnectionState, Kind, PrimaryStatus, Profile, addresses::printable, formats::Formats,
    messages::FORWARD, promotions::Verdicts, readiness::Report,
};

/// Maximum number of greetings that wait for the worker. Further clients try again.
const REQUESTS_MAX: usize = 256;
/// Maximum number of sentences that are remembered as logged. Further ones are not logged.
const LOGGED_MAX: usize = 256;
/// Time for which a call waits for a connection that is being opened.
const CONNECTING_MAX: Duration = Duration::from_secs(2);
/// Time for which a warning about another primary stays in the status after its last cause.
const WARNING_TIME: Duration = Duration::from_secs(30);

/// The connections and problems of the links of one activation.
pub struct LinkState {
    /// Queue of incoming connections. `accepted` is its receiving end.
    requests: mpsc::Sender<LinkRequest>,
    pub(super) accepted: tokio::sync::Mutex<mpsc::Receiver<LinkRequest>>,
    /// Held while the limits of the secondaries are read and applied.
    pub(super) enforcing: tokio::sync::Mutex<()>,
    pub(super) formats: Mutex<Formats>,
    dr: KindState,
    performance: KindState,
}

/// The state of the links of one kind.
#[derive(Default)]
pub(super) struct KindState {
    pub(super) upstream: watch::Sender<Upstream>,
    /// Changes when the secondary must read its record and connect again.
    pub(super) restart: watch::Sender<()>,
    /// The profile in the last response of the primary.
    pub(super) primary_profile: Mutex<Option<Profile>>,
    /// Set from a promotion until the former primary has answered, or counts as away.
    pub(super) is_just_promoted: AtomicBool,
    /// The verdicts on promotions after their last change, which the storage may lack.
    pub(super) verdicts: tokio::sync::Mutex<Option<Verdicts>>,
    connections: Mutex<Vec<Weak<Connection>>>,
    secondaries: Mutex<BTreeMap<String, Arc<Secondary>>>,
    /// The problems that were already logged, as pairs of a [`Topic::key`] and a sentence.
    logged: Mutex<BTreeSet<(String, String)>>,
    /// Warnings that another cluster is a primary too. The key is the ID of the cluster whose
    /// greeting or reply has revealed this.
    rivals: Mutex<BTreeMap<String, RivalWarning>>,
}

struct RivalWarning {
    last_cause: Instant,
    text: String,
}

/// What a log line is about. Each topic remembers its own sentences.
#[derive(Clone, Copy)]
pub(super) enum Topic<'a> {
    /// The connection of this secondary to its primary.
    Upstream,
    /// The connections of the secondary with this ID.
    Secondary(&'a str),
    /// The opening of the cluster port.
    Port,
    /// The reading of the stored records.
    Records,
    /// Clusters that are no secondaries of this one.
    Stranger,
    /// Other primaries.
    Rival,
    /// The ability of this secondary to serve as a primary.
    Readiness,
}

/// The connection of a secondary to its primary.
#[derive(Default)]
pub(super) struct Upstream {
    pub(super) state: ConnectionState,
    pub(super) client: Option<Arc<LinkClient>>,
    /// The primary of the present or the last connection.
    pub(super) primary: Option<PrimaryStatus>,
    pub(super) problem: Option<String>,
}

/// What a primary knows about one secondary, across its connections.
#[derive(Default)]
pub(super) struct Secondary {
    /// Held by the connection that sends data.
    pub(super) turn: tokio::sync::Mutex<()>,
    pub(super) last_heartbeat: Mutex<Option<Timestamp>>,
    /// Why the primary has refused the last connection.
    pub(super) refusal: Mutex<Option<String>>,
    /// The report of its last heartbeat.
    pub(super) report: watch::Sender<Option<Report>>,
    /// Number of proofs that this primary has requested from the secondary (see `readiness.rs`).
    pub(super) proofs_asked: AtomicU64,
    /// Whether it has shown itself as a secondary during this activation.
    pub(super) has_followed: AtomicBool,
}

/// One connection of a secondary, on the primary.
pub(super) struct Connection {
    pub(super) id: String,
    pub(super) cluster_id: String,
    pub(super) is_sending: AtomicBool,
    pub(super) is_closed: watch::Sender<bool>,
}

impl<'a> Topic<'a> {
    /// Returns a unique key for the topic. The fixed keys cannot collide with the ID of a
    /// secondary, which begins with a letter or a digit.
    fn key(self) -> &'a str {
        match self {
            Self::Upstream => "",
            Self::Secondary(id) => id,
            Self::Port => "/port",
            Self::Records => "/records",
            Self::Stranger => "/unknown",
            Self::Rival => "/rival",
            Self::Readiness => "/ready",
        }
    }
}

impl Default for LinkState {
    fn default() -> Self {
        let (requests, accepted) = mpsc::channel(REQUESTS_MAX);
        Self {
            requests,
            accepted: accepted.into(),
            enforcing: tokio::sync::Mutex::default(),
            formats: Mutex::default(),
            dr: KindState::default(),
            performance: KindState::default(),
        }
    }
}

impl LinkState {
    /// Passes the connection of another cluster to [`Links::run`](super::Links::run).
    pub fn accept(&self, request: LinkRequest) {
        // This closes the connection if too many wait.
        let _ = self.requests.try_send(request);
    }

    /// Sends a call to the performance primary at most once, and waits for the response. Calls run
    /// at the same time, also during a full copy. A call fails if the connection stalls.
    pub async fn call(&self, request: Bytes) -> Result<Bytes, CallError> {
        let mut upstream = self.performance.upstream.subscribe();
        let settled = upstream.wait_for(|it| it.client.is_some() || it.problem.is_some());
        let _ = timeout(CONNECTING_MAX, settled).await.is_ok();

        let client = upstream.borrow().client.clone();
        let status = "\"strongroom operator replication status\" shows the cause";
        let Some(client) = client else {
            let problem = format!("this cluster is not connected to its primary; {status}");
            return Err(CallError::NotSent(problem));
        };

        client.call(FORWARD, request).await.map_err(|error| match error {
            CallError::NotSent(cause) => CallError::NotSent(format!(
                "the primary has not taken the request: {}",
                printable(&cause)
            )),
            CallError::UnknownOutcome(cause) => CallError::UnknownOutcome(format!(
                "the connection to the primary failed ({}), so the request may have taken effect; \
                 check this before you send it again",
                printable(&cause)
            )),
        })
    }

    /// Returns the IDs of the secondaries that are connected.
    pub fn connected(&self, kind: Kind) -> Vec<String> {
        self.of(kind).sending().iter().map(|connection| connection.id.clone()).collect()
    }

    pub(super) fn of(&self, kind: Kind) -> &KindState {
        match kind {
            Kind::Dr => &self.dr,
            Kind::Performance => &self.performance,
        }
    }

    /// Clears the status of this secondary, and makes it close its connection and connect again.
    pub(super) fn reconnect(&self, kind: Kind) {
        let state = self.of(kind);
        // From now on, the status describes the new attempt.
        state.upstream.send_modify(|upstream| {
            *upstream = Upstream { state: ConnectionState::Connecting, ..Upstream::default() };
            state.restart.send_replace(());
        });
    }

    /// Closes the connections of a secondary, and drops its state in memory.
    pub(super) fn forget(&self, kind: Kind, id: &str) {
        let state = self.of(kind);
        state.connections().iter().filter(|it| it.id == id).for_each(|it| it.close());
        state.secondaries.lock().remove(id);
        self.formats.lock().forget(kind, id);
    }

    /// Closes the connections of all secondaries of a kind.
    pub fn close_all(&self, kind: Kind) {
        self.of(kind).connections().iter().for_each(|it| it.close());
    }
}

impl KindState {
    pub(super) fn add_connection(&self, id: &str, cluster_id: &str) -> Arc<Connection> {
        let connection = Arc::new(Connection {
            id: id.to_owned(),
            cluster_id: cluster_id.to_owned(),
            is_sending: AtomicBool::new(false),
            is_closed: watch::Sender::new(false),
        });

        let mut connections = self.connections.lock();
        connections.retain(|known| known.strong_count() > 0);
        connections.push(Arc::downgrade(&connection));
        connection
    }

    fn connections(&self) -> Vec<Arc<Connection>> {
        self.connections.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Returns the connections that carry data.
    pub(super) fn sending(&self) -> Vec<Arc<Connection>> {
        let mut connections = self.connections();
        connections.retain(|it| it.is_sending.load(Ordering::SeqCst) && !*it.is_closed.borrow());
        connections
    }

    pub(super) fn is_connected(&self, id: &str) -> bool {
        self.sending().iter().any(|connection| connection.id == id)
    }

    pub(super) fn secondary(&self, id: &str) -> Arc<Secondary> {
        Arc::clone(self.secondaries.lock().entry(id.to_owned()).or_default())
    }

    /// Records a sentence as logged, and reports whether the caller should log it. Returns false
    /// for a repetition, and once the topic has [`LOGGED_MAX`] sentences, so that retries do not
    /// flood the log.
    pub(super) fn should_log(&self, topic: Topic<'_>, sentence: &str) -> bool {
        let key = topic.key();
        let mut logged = self.logged.lock();
        let count = logged.iter().filter(|(known, _)| known == key).count();
        count < LOGGED_MAX && logged.insert((key.to_owned(), sentence.to_owned()))
    }

    /// Lets the next problem of a link be logged, because the link has worked for a while.
    pub(super) fn forget_logged(&self, topic: Topic<'_>) {
        self.logged.lock().retain(|(known, _)| known != topic.key());
    }

    /// Logs that another cluster is a primary too, and shows this in the status for
    /// [`WARNING_TIME`].
    pub(super) fn warn_of_rival(&self, kind: Kind, id: &str, warning: String) {
        if self.should_log(Topic::Rival, &warning) {
            tracing::warn!(%kind, "{warning}");
        }

        let warning = RivalWarning { last_cause: Instant::now(), text: warning };
        self.rivals.lock().insert(id.to_owned(), warning);
    }

    pub(super) fn clear_rival(&self, id: &str) {
        self.rivals.lock().remove(id);
    }

    /// Returns one of the current warnings about another primary, and drops the expired ones.
    pub(super) fn rival_warning(&self) -> Option<String> {
        let mut rivals = self.rivals.lock();
        rivals.retain(|_, warning| warning.last_cause.elapsed() < WARNING_TIME);
        rivals.values().next().map(|warning| warning.text.clone())
    }
}

impl Connection {
    pub(super) fn close(&self) {
        self.is_closed.send_replace(true);
    }
}
