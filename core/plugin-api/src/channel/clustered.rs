//! Carries the calls of [`ClusteredStorage`] through a channel.
//!
//! The server calls the proxy [`RemoteCluster`]. In the plugin, [`BackendObject`] passes each call
//! to the backend. *Immediate* methods are those that are not `async`.

use std::{
    collections::BTreeSet,
    sync::{
        self, Arc, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use tokio::sync::Mutex;

use super::{
    Object, Reply,
    entries::{EntriesObject, RemoteEntries},
    message::{Message, Received},
    provider::{Instances, backend_message, take_backend},
    remote::Remote,
};
use crate::{
    Candidate, ClusteredStorage, Describe, EntryStream, Error, ErrorKind, Member, Membership,
    NodeIdentity, Op, Opened, Probe, Progress, Result, Storage,
};

/// The [`problem`](ClusteredStorage::problem) of a node whose plugin fails a call.
const FAILED_CALL: &str = "the storage plugin does not report the state of its cluster; see the log, and restart the node";

/// The cluster of a backend in a plugin, as the server calls it.
///
/// Most immediate methods cannot return an error. So until a failed method succeeds, `problem` reports
/// the failure. The progress is unknown in that time, which keeps standbys from serving reads.
pub(super) struct RemoteCluster {
    object: Arc<Remote>,
    node: NodeIdentity,
    instances: Arc<dyn Instances>,
    /// The immediate methods whose last call has failed.
    failed: sync::Mutex<BTreeSet<&'static str>>,
    /// The last successful answer to `has_split_brain`, which stands in after a failed call. A
    /// failure must not hide a split brain. It must not report one either, because the remedy
    /// deletes data.
    has_split_brain: AtomicBool,
}

/// The plugin's side of an open backend. It has methods only if the backend is clustered.
pub(super) struct BackendObject(pub(super) Opened);

/// The server's side of the callback that describes its node.
struct DescribeObject(Describe);

/// The arguments of `add`.
#[derive(Deserialize, Serialize)]
struct Addition {
    node: NodeIdentity,
    candidate: Candidate,
}

/// A [`Probe`] without the description, which is a byte string.
#[derive(Deserialize, Serialize)]
struct Probed {
    round_trip: Duration,
    unreachable: Vec<(String, String)>,
}

// === impl RemoteCluster ===

impl RemoteCluster {
    pub(super) fn new(
        object: Arc<Remote>,
        node: NodeIdentity,
        instances: Arc<dyn Instances>,
    ) -> Self {
        let failed = sync::Mutex::default();
        Self { object, node, instances, failed, has_split_brain: AtomicBool::new(false) }
    }

    async fn call<T: DeserializeOwned>(&self, method: &str, op: Op, value: Message) -> Result<T> {
        self.object.call(method, op, value).await?.value()
    }

    fn call_now<T: DeserializeOwned>(&self, method: &str, arguments: Message) -> Result<T> {
        self.object.call_now(method, arguments)?.value()
    }

    /// Calls an immediate method that each backend must have. Returns `None` after a failure.
    fn required<T: DeserializeOwned>(&self, method: &'static str) -> Option<T> {
        self.record(method, self.call_now(method, Message::default()))
    }

    /// Calls an immediate method that a backend may lack, in which case the result is the default
    /// value. Returns `None` after a failure.
    fn optional<T>(&self, method: &'static str, arguments: Message) -> Option<T>
    where
        T: Default + DeserializeOwned,
    {
        let result = match self.call_now(method, arguments) {
            Err(error) if error.kind == ErrorKind::Unsupported => Ok(T::default()),
            result => result,
        };
        self.record(method, result)
    }

    /// Notes whether a method has failed, and logs the first failure in a row.
    fn record<T>(&self, method: &'static str, result: Result<T>) -> Option<T> {
        let mut failed = self.failed();
        match &result {
            Ok(_) => _ = failed.remove(method),
            Err(error) if failed.insert(method) => {
                tracing::error!(method, %error, "a call of the storage plugin has failed");
            }
            Err(_) => {}
        }
        result.ok()
    }

    fn failed(&self) -> MutexGuard<'_, BTreeSet<&'static str>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl ClusteredStorage for RemoteCluster {
    fn this_node(&self) -> NodeIdentity {
        self.node.clone()
    }

    fn membership(&self) -> Membership {
        // After a failure, `Member` is the safe answer. With `None` the server could initialize the
        // node, and with `Removed` it would treat the node as removed.
        self.required("membership").unwrap_or(Membership::Member)
    }

    async fn bootstrap(&self, op: Op) -> Result<()> {
        self.call("bootstrap", op, Message::default()).await
    }

    async fn join(&self, op: Op, members: Vec<NodeIdentity>) -> Result<()> {
        self.call("join", op, Message::of(members)).await
    }

    async fn add(&self, op: Op, node: NodeIdentity, candidate: Candidate) -> Result<()> {
        self.call("add", op, Message::of(Addition { node, candidate })).await
    }

    async fn members(&self, op: Op) -> Result<Vec<Member>> {
        self.call("members", op, Message::default()).await
    }

    async fn remove(&self, op: Op, id: &str) -> Result<()> {
        self.call("remove", op, Message::of(id)).await
    }

    async fn promote(&self, op: Op, id: &str) -> Result<()> {
        self.call("promote", op, Message::of(id)).await
    }

    async fn demote(&self, op: Op, id: &str) -> Result<()> {
        self.call("demote", op, Message::of(id)).await
    }

    async fn transfer_leadership(&self, op: Op) -> Result<()> {
        self.call("transfer_leadership", op, Message::default()).await
    }

    async fn preview_take_over(&self, op: Op) -> Result<Option<Arc<dyn Storage>>> {
        let answer = self.object.call("preview_take_over", op, Message::default()).await?;
        if answer.objects.is_empty() {
            return Ok(None);
        }
        Ok(take_backend(answer, &self.instances).await?.storage)
    }

    async fn take_over(&self, op: Op, dry_run: bool) -> Result<Option<NodeIdentity>> {
        self.call("take_over", op, Message::of(dry_run)).await
    }

    fn restart_alone(&self) -> Result<()> {
        self.call_now("restart_alone", Message::default())
    }

    fn has_split_brain(&self) -> bool {
        if let Some(answer) = self.optional("has_split_brain", Message::default()) {
            self.has_split_brain.store(answer, SeqCst);
        }
        self.has_split_brain.load(SeqCst)
    }

    fn problem(&self) -> Option<String> {
        let reported: Option<Option<String>> = self.optional("problem", Message::default());
        let has_failed = !self.failed().is_empty();
        reported.flatten().or_else(|| has_failed.then(|| FAILED_CALL.to_owned()))
    }

    fn progress(&self) -> Progress {
        let progress = self.required("progress");
        progress.filter(|_| self.failed().is_empty()).unwrap_or(Progress::UNKNOWN)
    }

    async fn export(&self, op: Op) -> Result<Box<dyn EntryStream>> {
        let mut answer = self.object.call("export", op, Message::default()).await?;
        Ok(Box::new(RemoteEntries(answer.take_object()?)))
    }

    async fn import(&self, op: Op, entries: Box<dyn EntryStream>) -> Result<()> {
        let entries = Message::default().with_object(EntriesObject(Mutex::new(entries)));
        self.call("import", op, entries).await
    }

    fn set_witness(&self, is_witness: bool) {
        self.optional::<IgnoredAny>("set_witness", Message::of(is_witness));
    }

    fn witnesses(&self) -> Vec<String> {
        self.optional("witnesses", Message::default()).unwrap_or_default()
    }

    fn set_description(&self, describe: Describe) {
        let describe = Message::default().with_object(DescribeObject(describe));
        self.optional::<IgnoredAny>("set_description", describe);
    }

    async fn probe(&self, op: Op, id: &str) -> Result<Probe> {
        let mut answer = self.object.call("probe", op, Message::of(id)).await?;
        let Probed { round_trip, unreachable } = answer.value()?;
        Ok(Probe { round_trip, description: answer.blobs.pop_front(), unreachable })
    }
}

// === impl BackendObject ===

impl BackendObject {
    fn cluster(&self) -> Result<&dyn ClusteredStorage> {
        let cluster = self.0.storage.as_ref().and_then(|storage| storage.clustered());
        cluster.ok_or_else(|| Error::unsupported("a cluster"))
    }

    /// Runs a method that is not immediate. Passes the methods that return a value on to [`query`].
    async fn run(&self, method: &str, op: Op, mut arguments: Received) -> Result<Message> {
        let cluster = self.cluster()?;
        let done = match method {
            "bootstrap" => cluster.bootstrap(op).await,
            "join" => cluster.join(op, arguments.value()?).await,
            "add" => {
                let Addition { node, candidate } = arguments.value()?;
                cluster.add(op, node, candidate).await
            }
            "remove" => cluster.remove(op, &arguments.value::<String>()?).await,
            "promote" => cluster.promote(op, &arguments.value::<String>()?).await,
            "demote" => cluster.demote(op, &arguments.value::<String>()?).await,
            "transfer_leadership" => cluster.transfer_leadership(op).await,
            "import" => cluster.import(op, Box::new(RemoteEntries(arguments.take_object()?))).await,
            _ => return query(cluster, method, op, arguments).await,
        };
        done.map(|()| Message::default())
    }
}

/// Runs a method that is not immediate, and has a result.
async fn query(
    cluster: &dyn ClusteredStorage,
    method: &str,
    op: Op,
    arguments: Received,
) -> Result<Message> {
    Ok(match method {
        "members" => Message::of(cluster.members(op).await?),
        "take_over" => Message::of(cluster.take_over(op, arguments.value()?).await?),
        "preview_take_over" => match cluster.preview_take_over(op).await? {
            None => Message::default(),
            storage => backend_message(Opened { storage, ..Opened::default() }),
        },
        "export" => {
            let entries = cluster.export(op).await?;
            Message::default().with_object(EntriesObject(Mutex::new(entries)))
        }
        "probe" => {
            let id: String = arguments.value()?;
            let Probe { round_trip, description, unreachable } = cluster.probe(op, &id).await?;
            Message::of(Probed { round_trip, unreachable }).with_blobs(description)
        }
        _ => return Err(Error::unsupported(method)),
    })
}

impl Object for BackendObject {
    fn call(self: Arc<Self>, method: &str, op: Op, mut arguments: Received) -> Result<Reply> {
        let cluster = self.cluster()?;

        Ok(Reply::Now(match method {
            "membership" => Message::of(cluster.membership()),
            "has_split_brain" => Message::of(cluster.has_split_brain()),
            "problem" => Message::of(cluster.problem()),
            "progress" => Message::of(cluster.progress()),
            "witnesses" => Message::of(cluster.witnesses()),
            "restart_alone" => cluster.restart_alone().map(Message::of)?,
            "set_witness" => {
                cluster.set_witness(arguments.value()?);
                Message::default()
            }
            "set_description" => {
                cluster.set_description(remote_description(arguments.take_object()?));
                Message::default()
            }
            _ => {
                let method = method.to_owned();
                return Ok(Reply::later(async move { self.run(&method, op, arguments).await }));
            }
        }))
    }

    fn opened(&self) -> Option<Opened> {
        Some(self.0.clone())
    }
}

// === the description ===

/// Returns the server's callback. After a failure it returns no bytes, which describe no node.
fn remote_description(object: Remote) -> Describe {
    Arc::new(move || {
        let answer = object.call_now("describe", Message::default());
        answer.and_then(|mut answer| answer.take_blob()).unwrap_or_default()
    })
}

impl Object for DescribeObject {
    fn call(self: Arc<Self>, method: &str, _: Op, _: Received) -> Result<Reply> {
        match method {
            "describe" => Ok(Reply::Now(Message::default().with_blobs([(self.0)()]))),
            _ => Err(Error::unsupported(method)),
        }
    }
}
