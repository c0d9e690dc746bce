//! Carries the methods of [`Provider`] that the C function tables lack through a channel.
//!
//! The server calls the proxy [`RemoteProvider`]. In the plugin, [`ProviderObject`] passes each
//! call to the provider.
//!
//! A method that opens a backend returns a *backend object*. The server passes its number to the C
//! function `open_object`, and gets an ordinary instance for reads and writes. Only the cluster
//! methods keep using the channel.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::{
    Channel, Object, PROVIDER, PluginRuntime, Reply,
    clustered::{BackendObject, RemoteCluster},
    invalid,
    message::{Message, Received},
    remote::Remote,
    transport::{RemoteTransport, TransportObject},
};
use crate::{
    Account, Capabilities, Check, ClusteredStorage, Entry, Error, Existing, NodeIdentity, Op,
    Opened, Page, Provider, Result, Settings, Storage, Transport, Version, Write,
};

/// The server's access to the function tables of a plugin.
#[async_trait]
pub trait Instances: Send + Sync {
    /// Returns the storage and the HA lock of a backend object.
    async fn open_object(&self, object: RemoteBackend) -> Result<Opened>;
}

/// A backend object of a plugin. It is not released while this value exists.
pub struct RemoteBackend(Arc<Remote>);

/// The provider of a plugin, as the server calls it. Dropping it tells the plugin that the server
/// opens no further instance.
pub struct RemoteProvider {
    object: Remote,
    instances: Arc<dyn Instances>,
}

/// The plugin's side of the provider. It keeps the plugin's runtime alive until the server releases
/// the provider.
pub(super) struct ProviderObject {
    pub(super) provider: &'static dyn Provider,
    pub(super) _runtime: Arc<PluginRuntime>,
}

/// The JSON arguments of all methods of the provider.
#[derive(Deserialize, Serialize)]
struct Arguments {
    settings: BTreeMap<String, String>,
    /// The address of the transport, for `open_clustered`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    address: String,
}

/// A clustered storage. Its reads and writes use the function tables, and its cluster methods use
/// the channel.
struct WithCluster {
    storage: Arc<dyn Storage>,
    cluster: RemoteCluster,
}

// === impl RemoteBackend ===

impl RemoteBackend {
    /// Returns the plugin's number for the object.
    pub fn number(&self) -> u64 {
        self.0.number
    }
}

// === impl RemoteProvider ===

impl RemoteProvider {
    /// Returns the provider at the other end of the server's channel. Call this once for a channel.
    pub fn new(channel: &'static Channel, instances: Arc<dyn Instances>) -> Self {
        Self { object: Remote::new(channel, PROVIDER), instances }
    }

    /// Calls [`Provider::open_clustered`]. It has no deadline, because a start may replay a long log.
    pub async fn open_clustered(
        &self,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Opened> {
        let address = transport.address().to_owned();
        let arguments = Message::of(Arguments { settings: settings.into_values(), address });
        let arguments = arguments.with_object(TransportObject(transport));

        let answer = self.object.start("open_clustered", arguments).await?;
        take_backend(answer, &self.instances).await
    }

    /// Calls [`Provider::open_existing`].
    pub async fn open_existing(&self, op: Op, settings: Settings) -> Result<Existing> {
        let answer = self.object.call("open_existing", op, settings_message(settings)).await?;
        // An answer without a backend object means that the tables do not exist yet.
        if answer.objects.is_empty() {
            return answer.value().map(Existing::NoTables);
        }
        take_backend(answer, &self.instances).await.map(Existing::Open)
    }

    /// Calls [`Provider::inspect`].
    pub fn inspect(&self, settings: Settings) -> Result<Option<Capabilities>> {
        self.object.call_now("inspect", settings_message(settings))?.value()
    }

    /// Calls [`Provider::account`].
    pub fn account(&self, settings: Settings) -> Result<Option<Account>> {
        self.object.call_now("account", settings_message(settings))?.value()
    }
}

fn settings_message(settings: Settings) -> Message {
    Message::of(Arguments { settings: settings.into_values(), address: String::new() })
}

// === impl ProviderObject ===

impl Object for ProviderObject {
    fn call(self: Arc<Self>, method: &str, _: Op, mut arguments: Received) -> Result<Reply> {
        let provider = self.provider;
        let settings = || arguments.value().map(|it: Arguments| Settings::new(it.settings));

        Ok(match method {
            "inspect" => Reply::Now(Message::of(provider.inspect(settings()?)?)),
            "account" => Reply::Now(Message::of(provider.account(settings()?)?)),
            "open_existing" => {
                let opening = provider.open_existing(settings()?);
                Reply::later(async move {
                    Ok(match opening.await? {
                        Existing::Open(opened) => backend_message(opened),
                        Existing::NoTables(capabilities) => Message::of(capabilities),
                    })
                })
            }
            "open_clustered" => {
                let Arguments { settings, address } = arguments.value()?;
                let transport = RemoteTransport { object: arguments.take_object()?, address };

                let opening = provider.open_clustered(Settings::new(settings), Arc::new(transport));
                Reply::later(async move { opening.await.map(backend_message) })
            }
            _ => return Err(Error::unsupported(method)),
        })
    }
}

/// Returns the message for an open backend: its object, and its node if it is clustered.
pub(super) fn backend_message(opened: Opened) -> Message {
    let cluster = opened.storage.as_ref().and_then(|storage| storage.clustered());
    let node = cluster.map(ClusteredStorage::this_node);
    Message::of(node).with_object(BackendObject(opened))
}

/// Opens the backend in a [`backend_message`].
pub(super) async fn take_backend(
    mut message: Received,
    instances: &Arc<dyn Instances>,
) -> Result<Opened> {
    let object = Arc::new(message.take_object()?);
    let mut opened = instances.open_object(RemoteBackend(Arc::clone(&object))).await?;
    let Some(node) = message.value::<Option<NodeIdentity>>()? else { return Ok(opened) };

    let storage = opened.storage.ok_or_else(|| invalid("a node has no storage"))?;
    let cluster = RemoteCluster::new(object, node, Arc::clone(instances));
    opened.storage = Some(Arc::new(WithCluster { storage, cluster }));
    Ok(opened)
}

// === impl WithCluster ===

#[async_trait]
impl Storage for WithCluster {
    fn capabilities(&self) -> Capabilities {
        Capabilities { clustered: true, ..self.storage.capabilities() }
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.storage.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.storage.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.storage.apply(op, checks, writes).await
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.storage.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.storage.close().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        Some(&self.cluster)
    }
}
