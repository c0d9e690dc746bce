//! [`ClusteredStorage`] through a channel.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::sync::Mutex;

use super::{
    Object, Reply,
    entries::{EntriesObject, RemoteEntries},
    message::{Message, Received},
    provider::{Instances, backend_message, take_backend},
    remote::Remote,
};
use crate::{
    Candidate, ClusteredStorage, Describe, EntryStream, Error, Member, Membership, NodeIdentity,
    Op, Opened, Probe, Progress, Result, Storage,
};

/// The cluster of a backend in a plugin, as the server calls it.
pub(super) struct RemoteCluster {
    pub(super) object: Arc<Remote>,
    pub(super) node: NodeIdentity,
    pub(super) instances: Arc<dyn Instances>,
}

/// An open backend. It has methods only if it is clustered.
pub(super) struct BackendObject(pub(super) Opened);

struct DescribeObject(Describe);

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
    async fn call<T: DeserializeOwned>(&self, method: &str, op: Op, value: Message) -> Result<T> {
        self.object.call(method, op, value).await?.value()
    }

    /// Calls an immediate method without arguments.
    fn ask<T: DeserializeOwned>(&self, method: &str) -> Result<T> {
        self.object.call_now(method, Message::default())?.value()
    }
}

#[async_trait]
impl ClusteredStorage for RemoteCluster {
    fn this_node(&self) -> NodeIdentity {
        self.node.clone()
    }

    fn membership(&self) -> Membership {
        // The other values would let the server initialize the node, or give it up.
        self.ask("membership").unwrap_or(Membership::Member)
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
        self.ask("restart_alone")
    }

    fn has_split_brain(&self) -> bool {
        self.ask("has_split_brain").unwrap_or_default()
    }

    fn problem(&self) -> Option<String> {
        self.ask("problem").unwrap_or_default()
    }

    fn progress(&self) -> Progress {
        self.ask("progress").unwrap_or_default()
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
        drop(self.object.call_now("set_witness", Message::of(is_witness)));
    }

    fn witnesses(&self) -> Vec<String> {
        self.ask("witnesses").unwrap_or_default()
    }

    fn set_description(&self, describe: Describe) {
        let describe = Message::default().with_object(DescribeObject(describe));
        drop(self.object.call_now("set_description", describe));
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

    /// Runs a method that is not immediate.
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
