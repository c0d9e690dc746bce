//! Clients that use a few secrets through all nodes of a cluster, and record what they see.
//!
//! Start a [`Workload`], cause faults, and call [`Workload::survive`] after each.
//! [`Workload::finish`] checks that the recorded history is linearizable. The tests of clusters and
//! `plugin test -cluster` use this crate.

pub mod history;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use client::{ApiRequest, Client, Error, Reply, TransportKind};
use conformance::Random;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};

use crate::history::{Event, Outcome};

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
pub struct Workload {
    shared: Arc<Shared>,
    clients: JoinSet<()>,
    seed: u64,
    /// Number of successful operations through each node.
    successes: Vec<Arc<AtomicU64>>,
    /// Number of faults that the test has caused in the cluster so far.
    faults: usize,
}

struct Shared {
    start: Instant,
    /// Recorded operations, each with the number of its secret.
    events: Mutex<Vec<(usize, Event)>>,
    /// The first request that has failed for another reason than an outdated version.
    failure: Mutex<Option<String>>,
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
    /// Starts clients at all nodes, and returns when all of them have made progress. The cluster
    /// must have a KV engine of version 2 at `kv/`, and the clients must not retry.
    pub async fn start(nodes: Vec<Client>, seed: u64) -> Result<Self, String> {
        let shared = Arc::new(Shared {
            start: Instant::now(),
            events: Mutex::default(),
            failure: Mutex::default(),
            last_value: AtomicU64::new(0),
            is_stopped: AtomicBool::new(false),
        });
        let (clients, successes) = (JoinSet::new(), Vec::new());
        let mut workload = Self { shared, clients, seed, successes, faults: 0 };
        workload.add(nodes).await?;
        Ok(workload)
    }

    /// Starts clients at further nodes, and returns when all clients have made progress.
    pub async fn add(&mut self, nodes: Vec<Client>) -> Result<(), String> {
        for client in nodes {
            let (node, successes) = (self.successes.len(), Arc::<AtomicU64>::default());
            for _ in 0..CLIENTS {
                let random = Random::new(self.seed.wrapping_add(self.clients.len() as u64));
                let (shared, successes) = (Arc::clone(&self.shared), Arc::clone(&successes));
                self.clients.spawn(run(shared, (node, successes), client.clone(), random));
            }
            self.successes.push(successes);
        }
        self.progress().await
    }

    /// Returns the first request that has failed so far. A refused check-and-set is no failure.
    pub fn failure(&self) -> Option<String> {
        self.shared.failure.lock().clone()
    }

    /// Returns the number of faults that the clients have survived.
    pub fn faults(&self) -> usize {
        self.faults
    }

    /// Counts a fault, and waits until the clients of all nodes have made progress after it.
    pub async fn survive(&mut self) -> Result<(), String> {
        self.progress().await?;
        self.faults += 1;
        Ok(())
    }

    async fn progress(&self) -> Result<(), String> {
        for (node, successes) in self.successes.iter().enumerate() {
            let (start, goal) = (Instant::now(), successes.load(SeqCst) + OPERATIONS);
            while successes.load(SeqCst) < goal {
                if start.elapsed() > PROGRESS_MAX {
                    return Err(format!("the clients of node {node} make no progress"));
                }
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Stops the clients. Checks that they have seen one consistent state, and that there were
    /// enough operations. Returns a sentence with their numbers.
    pub async fn finish(mut self) -> Result<String, String> {
        self.shared.is_stopped.store(true, SeqCst);
        while let Some(ended) = self.clients.join_next().await {
            ended.map_err(|error| format!("a client has failed: {error}"))?;
        }
        let (all, faults) = (std::mem::take(&mut *self.shared.events.lock()), self.faults);
        for secret in 0..SECRETS {
            let events = all.iter().filter(|(number, _)| *number == secret);
            let events: Vec<Event> = events.map(|(_, event)| event.clone()).collect();
            history::check(&events)?;
            let [reads, writes, _] = count(events.iter());
            if faults == 0 || reads < READS_MIN * faults || writes < WRITES_MIN * faults {
                return Err(format!(
                    "{reads} reads and {writes} writes of a secret are too few for {faults} faults"
                ));
            }
        }
        let [reads, writes, unknown] = count(all.iter().map(|(_, event)| event));
        Ok(format!(
            "{reads} reads, {writes} writes and {unknown} writes with an unknown outcome during \
             {faults} faults are linearizable"
        ))
    }
}

/// Returns the numbers of reads, of acknowledged writes, and of writes with an unknown outcome.
fn count<'e>(events: impl Iterator<Item = &'e Event>) -> [usize; 3] {
    events.fold([0; 3], |[reads, writes, unknown], event| match event.outcome {
        Outcome::Read { .. } => [reads + 1, writes, unknown],
        Outcome::Written { .. } => [reads, writes + 1, unknown],
        Outcome::UnknownWrite { .. } => [reads, writes, unknown + 1],
        _ => [reads, writes, unknown],
    })
}

/// Runs one client of a node, which is given with the counter of its successes.
async fn run(
    shared: Arc<Shared>,
    (node, successes): (usize, Arc<AtomicU64>),
    client: Client,
    mut random: Random,
) {
    let mut versions = [0; SECRETS];
    while !shared.is_stopped.load(SeqCst) {
        let secret = random.below(SECRETS);
        let Some(newest) = versions.get_mut(secret) else { return };
        let value = shared.last_value.fetch_add(1, SeqCst) + 1;
        let action = match random.below(100) {
            0..55 => Action::Read,
            55..80 => Action::Write { value, cas: Some(*newest) },
            80..92 => Action::Write { value, cas: None },
            _ => Action::Delete,
        };
        let begin = shared.nanoseconds();
        let reply = client.send(&request(secret, action)).await;
        let end = shared.nanoseconds();
        if let Some(cause) = failure(&reply) {
            shared.failure.lock().get_or_insert(format!("node {node} at {end} ns: {cause}"));
        }
        if let Some(outcome) = outcome(action, &reply) {
            if let Outcome::Read { version, .. } | Outcome::Written { version, .. } = outcome {
                *newest = version;
                successes.fetch_add(1, SeqCst);
            }
            shared.events.lock().push((secret, Event { node, begin, end, outcome }));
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

/// Returns the text of a reply that a working cluster would not send.
fn failure(reply: &Result<Reply, Error>) -> Option<String> {
    match reply {
        Ok(reply) if reply.status.is_success() || reply.text.contains("check-and-set") => None,
        // A missing mount has the same status as a missing secret.
        Ok(reply) if reply.status.as_u16() == 404 && !reply.text.contains("no handler") => None,
        Ok(reply) => Some(format!("{} {}", reply.status, reply.text)),
        Err(error) => Some(error.to_string()),
    }
}

/// Reports whether a request was never sent, because the node refused the connection.
fn is_unsent(reply: &Result<Reply, Error>) -> bool {
    matches!(reply, Err(Error::Transport { kind: TransportKind::Refused, .. }))
}
