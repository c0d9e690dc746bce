//! Clients that use a few secrets through all nodes, and record what they see.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use client::{ApiRequest, Client, Error, Reply};
use conformance::Random;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};

use super::{
    history::{self, Event, Outcome},
    nodes::Cluster,
};

/// Number of secrets in the workload. With few of them, clients often use the same one.
const SECRETS: usize = 3;
/// Number of concurrent test clients for each cluster node.
const CLIENTS: usize = 3;
/// Pause of a client between two operations, so that the servers have time for other tests.
const PAUSE: Duration = Duration::from_millis(10);
/// Maximum wait for a node's test clients to complete [`OPERATIONS`] more operations.
const PROGRESS_MAX: Duration = Duration::from_secs(120);
/// Number of successful operations through each node between two faults.
const OPERATIONS: u64 = 40;
/// Minimum number of reads and of writes of each secret for each fault. A history with fewer
/// operations proves nothing.
const READS_MIN: usize = 20;
const WRITES_MIN: usize = 5;

/// Test clients that read and write secrets while the cluster suffers faults.
pub(crate) struct Workload {
    shared: Arc<Shared>,
    clients: JoinSet<()>,
    /// Number of faults that the test has caused in the cluster so far.
    faults: usize,
}

struct Shared {
    start: Instant,
    /// Recorded operations of each secret.
    events: [Mutex<Vec<Event>>; SECRETS],
    /// Number of successful operations through each node.
    successes: Vec<AtomicU64>,
    /// Counter that gives each write of a secret a unique value.
    last_value: AtomicU64,
    is_stopped: AtomicBool,
}

#[derive(Clone, Copy)]
enum Action {
    Read,
    /// The client writes a value to a secret. If `cas` is set, it must be the secret's newest
    /// version.
    Write {
        value: u64,
        cas: Option<u64>,
    },
    Delete,
}

impl Workload {
    /// Starts clients at all nodes of a cluster. Returns when all of them have made progress.
    pub(crate) async fn start(cluster: &Cluster) -> Self {
        let seed = conformance::seed();
        println!("repeat with CONFORMANCE_SEED={seed}");
        let nodes = cluster.nodes().len();
        let shared = Arc::new(Shared {
            start: Instant::now(),
            events: Default::default(),
            successes: (0..nodes).map(|_| AtomicU64::new(0)).collect(),
            last_value: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
        });
        let mut clients = JoinSet::new();
        for number in 0..nodes * CLIENTS {
            let node = number % nodes;
            let client = cluster[node].root.clone();
            let random = Random::new(seed.wrapping_add(number as u64));
            clients.spawn(run(Arc::clone(&shared), node, client, random));
        }
        let workload = Self { shared, clients, faults: 0 };
        workload.progress().await;
        workload
    }

    /// Reports whether a test must cause more faults. It causes at least `faults`, and continues
    /// for `time`, or for the number of seconds in `STRONGROOM_CLUSTER_SECONDS`.
    pub(crate) fn needs_faults(&self, faults: usize, time: Duration) -> bool {
        let seconds = std::env::var("STRONGROOM_CLUSTER_SECONDS");
        let time = seconds.map_or(time, |seconds| Duration::from_secs(seconds.parse().unwrap()));
        self.faults < faults || self.shared.start.elapsed() < time
    }

    /// Counts a fault, and waits until the clients of all nodes have made progress after it.
    pub(crate) async fn survive(&mut self, fault: &str) {
        self.progress().await;
        self.faults += 1;
        println!("{:.1?}: survived {fault}", self.shared.start.elapsed());
    }

    async fn progress(&self) {
        for (node, successes) in self.shared.successes.iter().enumerate() {
            let (start, goal) = (Instant::now(), successes.load(SeqCst) + OPERATIONS);
            while successes.load(SeqCst) < goal {
                let is_late = start.elapsed() > PROGRESS_MAX;
                assert!(!is_late, "the clients of node {node} make no progress");
                sleep(PAUSE).await;
            }
        }
    }

    /// Stops the test clients. Checks that they have seen one consistent state, and that there were
    /// enough operations.
    pub(crate) async fn finish(self) {
        self.shared.is_stopped.store(true, SeqCst);
        let finished = self.clients.join_all().await;
        assert_eq!(finished.len(), self.shared.successes.len() * CLIENTS);
        println!("{} faults", self.faults);
        assert!(self.faults > 0);
        for events in &self.shared.events {
            let events = events.lock().unwrap();
            let number = |wanted: fn(&Outcome) -> bool| {
                events.iter().filter(|event| wanted(&event.outcome)).count()
            };
            let reads = number(|outcome| matches!(outcome, Outcome::Read { .. }));
            let writes = number(|outcome| matches!(outcome, Outcome::Written { .. }));
            let unknown = number(|outcome| matches!(outcome, Outcome::UnknownWrite { .. }));
            println!("{reads} reads, {writes} writes, {unknown} writes with an unknown outcome");
            assert!(reads >= READS_MIN * self.faults && writes >= WRITES_MIN * self.faults);
            if let Err(error) = history::check(&events) {
                panic!("{error}");
            }
        }
    }
}

async fn run(shared: Arc<Shared>, node: usize, client: Client, mut random: Random) {
    let mut versions = [0; SECRETS];
    while !shared.is_stopped.load(SeqCst) {
        let secret = random.below(SECRETS);
        let value = shared.last_value.fetch_add(1, SeqCst) + 1;
        let action = match random.below(100) {
            0..55 => Action::Read,
            55..80 => Action::Write { value, cas: Some(versions[secret]) },
            80..92 => Action::Write { value, cas: None },
            _ => Action::Delete,
        };
        let begin = shared.nanoseconds();
        let reply = client.send(&request(secret, action)).await;
        let end = shared.nanoseconds();
        if let Some(outcome) = outcome(action, &reply) {
            if let Outcome::Read { version, .. } | Outcome::Written { version, .. } = outcome {
                versions[secret] = version;
                shared.successes[node].fetch_add(1, SeqCst);
            }
            shared.events[secret].lock().unwrap().push(Event { node, begin, end, outcome });
        }
        sleep(PAUSE).await;
    }
}

impl Shared {
    fn nanoseconds(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }
}

fn request(secret: usize, action: Action) -> ApiRequest {
    let path = format!("kv/data/{secret}");
    match action {
        Action::Read => ApiRequest::get(path),
        Action::Write { value, cas } => {
            let options = cas.map_or_else(|| json!({}), |version| json!({ "cas": version }));
            ApiRequest::put(path, json!({"data": {"value": value}, "options": options}))
        }
        Action::Delete => ApiRequest::delete(path),
    }
}

/// Converts a server's reply into the outcome of an operation on a secret. Returns `None` if the
/// reply says nothing about the secret.
fn outcome(action: Action, reply: &Result<Reply, Error>) -> Option<Outcome> {
    let status = reply.as_ref().map_or(0, |reply| reply.status.as_u16());
    let data = reply.as_ref().ok().and_then(Reply::data);
    let number = |path: &str| data.and_then(|data| data.pointer(path)).and_then(Value::as_u64);
    match (action, status) {
        (Action::Read, 200 | 404) => Some(Outcome::Read {
            version: number("/metadata/version").unwrap_or_default(),
            value: number("/data/value"),
        }),
        (Action::Read, _) => None,
        (Action::Write { value, .. }, 200) => {
            Some(Outcome::Written { version: number("/version")?, value })
        }
        (Action::Delete, 200 | 204) => Some(Outcome::Deleted),
        // Neither the connection nor the node knows the outcome.
        (Action::Write { value, .. }, 0 | 409) if !is_unsent(reply) => {
            Some(Outcome::UnknownWrite { value })
        }
        (Action::Delete, 0 | 409) if !is_unsent(reply) => Some(Outcome::UnknownDeletion),
        (Action::Write { value, .. }, _) => Some(Outcome::Refused { value }),
        (Action::Delete, _) => None,
    }
}

/// Reports whether a request was never sent, because the node refused the connection.
fn is_unsent(reply: &Result<Reply, Error>) -> bool {
    matches!(reply, Err(Error::Transport { reason, .. }) if reason.contains("connection refused"))
}
