//! The simulated servers. Each assembles a real node as the crate `server` does, and replaces the
//! HTTP calls between nodes by direct ones.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use logical::{Clock, Code, Error, Namespace, Operation, Peer, Raw, Request, Response, Result};
use node::{
    ActiveLink, ClusterContact, HealthState, InitRequest, JoinSettings, JoinTarget, Lock, Node,
    NodeAddresses, NodeComponents, NodeSettings, SystemTtls,
};
use parking_lot::Mutex;
use plugin_api::{
    Candidate, Opened, Placement, Provider as _, Secret, Settings, Storage, async_trait,
};
use seal::{AutoSeal, Protection, WrapMode};
use serde_json::{Value, json};
use simulation::{Machine, Process, faults, note, now, until};
use storage::{StackOptions, WriteGate};
use storage_raft::RaftProvider;
use tokio::{sync::SetOnce, time::timeout};

use crate::{
    boundary::Form,
    renewals::{RAFT_PAUSE_MAX, SHARED_PAUSE_MAX, Watched},
    services::{Bug, Remote, Services},
    unfenced::{Ability, Unfenced},
};

/// The limits of the crate `api` for the validation of standby reads.
const CATCH_UP_MAX: Duration = Duration::from_millis(100);
const CALL_TIME_MAX: Duration = Duration::from_secs(2);
/// Time in which a healthy cluster forms.
const FORMING_MAX: Duration = Duration::from_secs(30);

/// Where the nodes keep their data.
#[derive(Debug)]
pub(crate) enum Backend {
    Raft {
        folder: PathBuf,
    },
    /// Without an ability, the backend has batches and checks.
    Shared {
        unfenced: Option<Ability>,
        lock: SharedLock,
    },
}

/// The HA lock of nodes with a shared backend.
#[derive(Debug)]
pub(crate) enum SharedLock {
    Service {
        ttl: Duration,
    },
    /// The server builds the lock on the backend.
    Stored {
        ttl: Duration,
    },
    Raft {
        folder: PathBuf,
    },
}

/// A change that an operator has made to the `ha_storage` stanza of one machine.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum HaStanza {
    WithoutRetryJoin,
    Absent,
}

/// All servers. A clone has the same ones.
#[derive(Clone)]
pub(crate) struct Servers(Arc<Shared>);

struct Shared {
    services: Arc<Services>,
    backend: Backend,
    form: Form,
    running: Mutex<BTreeMap<Machine, Arc<Server>>>,
    stanzas: Mutex<BTreeMap<Machine, HaStanza>>,
    root_token: OnceLock<String>,
}

/// One process of a machine.
pub(crate) struct Server {
    pub(crate) process: Process,
    pub(crate) node: SetOnce<Arc<Node>>,
}

/// The connections of one machine to the other nodes.
struct Contact {
    servers: Servers,
    machine: Machine,
    /// The active node, as far as this machine knows.
    active: Mutex<Option<Machine>>,
}

impl Backend {
    pub(crate) const fn has_raft(&self) -> bool {
        matches!(self, Self::Raft { .. } | Self::Shared { lock: SharedLock::Raft { .. }, .. })
    }
}

impl Servers {
    /// Starts and initializes a cluster with a KV engine at `kv/`, and waits for all its nodes.
    pub(crate) async fn form(
        services: &Arc<Services>,
        backend: Backend,
        form: Form,
        machines: &[Machine],
    ) -> Self {
        form.note();
        let is_raft = backend.has_raft();
        let servers = Self(Arc::new(Shared {
            services: services.clone(),
            backend,
            form,
            running: Mutex::default(),
            stanzas: Mutex::default(),
            root_token: OnceLock::new(),
        }));

        faults::Servers::start(&servers, machines[0]);
        let first = servers.get(machines[0]).unwrap();
        let node = first.node.wait().await.clone();
        let keys = first.process.run(async move { node.initialize(InitRequest::default()).await });
        let token = keys.await.unwrap().unwrap().root_token;
        servers.0.root_token.set(token.expose().clone()).unwrap();
        until("the first node is active", FORMING_MAX, || servers.active().is_some()).await;

        let mount = json!({"type": "kv", "options": {"version": "2"}});
        servers.write(&first, "sys/mounts/kv", mount).await.unwrap();
        if is_raft {
            let quick = json!({"server_stabilization_time": "1s"});
            servers.write(&first, "sys/storage/raft/autopilot/configuration", quick).await.unwrap();
        }

        machines.iter().for_each(|it| faults::Servers::start(&servers, *it));
        let is_ready = |node: &Node| !node.seal_status().sealed && node.is_voter() != Some(false);
        until("all nodes are ready", FORMING_MAX, || servers.all_are(is_ready)).await;
        servers
    }

    /// Changes the configuration for the next start of a machine.
    pub(crate) fn configure(&self, machine: Machine, stanza: HaStanza) {
        note(format_args!("the ha_storage of {machine} is {stanza:?}"));
        self.0.stanzas.lock().insert(machine, stanza);
    }

    /// Deletes the data of the Raft lock on a machine whose process is killed.
    pub(crate) fn wipe(&self, machine: Machine) {
        note(format_args!("FAULT: {machine} loses its Raft data"));
        if let Backend::Shared { lock: SharedLock::Raft { folder }, .. } = &self.0.backend {
            fs::remove_dir_all(folder.join(machine.to_string())).unwrap();
        }
    }

    pub(crate) fn get(&self, machine: Machine) -> Option<Arc<Server>> {
        self.0.running.lock().get(&machine).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Server>> {
        self.0.running.lock().values().cloned().collect()
    }

    /// Reports whether each server has a node for which a condition holds.
    pub(crate) fn all_are(&self, holds: impl Fn(&Node) -> bool) -> bool {
        self.all().iter().all(|server| server.is(&holds))
    }

    /// Returns a server that considers itself active.
    pub(crate) fn active(&self) -> Option<Arc<Server>> {
        self.all().into_iter().find(|it| it.is_active())
    }

    /// Returns a request with the root token.
    pub(crate) fn request(&self, operation: Operation, path: &str, data: Value) -> Request {
        Request {
            id: now().as_nanos().to_string(),
            operation,
            path: path.to_owned(),
            namespace: Namespace::root(),
            token: self.0.root_token.get().cloned().map(Secret::new),
            data: data.as_object().cloned().unwrap_or_default(),
            headers: Vec::new(),
            wrap: None,
            peer: Peer::default(),
            upload: None,
            body: None,
        }
    }

    /// Sends a write with the root token. The error of a killed process has the code `Unconfirmed`.
    pub(crate) async fn write(&self, server: &Server, path: &str, data: Value) -> Result<Response> {
        let node = server.node.get().cloned().ok_or_else(Error::sealed)?;
        let request = self.request(Operation::Update, path, data);
        let response = server.process.run(async move { node.handle(request).await }).await;
        response.unwrap_or_else(|| Err(Error::new(Code::Unconfirmed, "the process was killed")))
    }

    async fn serve(self, server: Arc<Server>) {
        let machine = server.process.machine();
        let contact =
            Arc::new(Contact { servers: self.clone(), machine, active: Mutex::default() });
        let node = Node::start(self.components(&server, &contact).await).await;
        let node = node.unwrap_or_else(|error| panic!("the node does not start: {error}"));
        server.node.set(node.clone()).ok();

        tokio::join!(
            node.auto_unseal(),
            node.monitor_cluster(),
            node.read_on_standby(contact, CATCH_UP_MAX),
        );
    }

    async fn components(&self, server: &Arc<Server>, contact: &Arc<Contact>) -> NodeComponents {
        let machine = contact.machine;
        let remote = Arc::new(Remote { services: self.0.services.clone(), machine });
        let mut settings = settings(machine);
        let mut layers = StackOptions::default();

        let stanza = self.0.stanzas.lock().get(&machine).copied();
        if self.0.backend.has_raft() && machine != Machine(1) && stanza.is_none() {
            let target = JoinTarget { contact: contact.clone(), candidate: Candidate::Voter };
            settings.join.targets.push(target);
        }

        let pause_max = if self.0.backend.has_raft() { RAFT_PAUSE_MAX } else { SHARED_PAUSE_MAX };
        let watched = |lock| Watched::wrap(lock, server, pause_max);

        let mut storage: Arc<dyn Storage> = remote.clone();
        let mut lock_storage = None;
        let mut gate = None;
        let lock = match &self.0.backend {
            Backend::Raft { folder } => {
                let opened = self.open_raft(machine, folder).await;
                storage = opened.storage.unwrap();
                layers.group_commit = RaftProvider.declaration().properties.group_commit;
                settings.storage_placement = Placement::Clustered;
                let lock = watched(opened.ha_lock.unwrap());
                Some(match self.0.services.has(Bug::ZeroGrantIsNoLapse) {
                    true => Lock::new(lock, Duration::from_hours(365 * 24)),
                    false => Lock::clustered(lock),
                })
            }
            Backend::Shared { unfenced, .. } if stanza == Some(HaStanza::Absent) => {
                if let Some(ability) = unfenced {
                    storage = Unfenced::connect_alone(Remote::clone(&remote), *ability);
                }
                None
            }
            Backend::Shared { unfenced, lock } => {
                let properties = unfenced.map(Ability::properties).unwrap_or_default();
                if let Some(ability) = unfenced {
                    storage = Unfenced::connect(Remote::clone(&remote), *ability);
                }

                let client =
                    Opened { storage: Some(storage), ha_lock: Some(remote.clone()), seal: None };
                let opened = self.0.form.open(client).await;
                storage = opened.storage.unwrap();

                gate = WriteGate::new(&storage, properties);
                let tied = |lock| watched(gate.iter().fold(lock, |lock, gate| gate.tie_to(lock)));

                Some(match lock {
                    SharedLock::Service { ttl } => Lock::new(tied(opened.ha_lock.unwrap()), *ttl),
                    SharedLock::Stored { ttl } => {
                        Lock::new(tied(storage::lock_on(&storage, properties).unwrap()), *ttl)
                    }
                    SharedLock::Raft { folder } => {
                        let opened = self.open_raft(machine, folder).await;
                        lock_storage = opened.storage;
                        Lock::clustered(tied(opened.ha_lock.unwrap()))
                    }
                })
            }
        };

        let stack = storage::stack(gate.clone().map_or(storage, |gate| gate), &layers);
        NodeComponents {
            backup: node::BackupSettings::default(),
            storage: stack.storage(),
            cache: stack.cache().cloned(),
            lock,
            lock_storage,
            gate,
            protection: Protection::auto(AutoSeal::new("static", remote, WrapMode::Direct)),
            settings,
            clock: Clock::System,
        }
    }

    async fn open_raft(&self, machine: Machine, folder: &Path) -> Opened {
        let path = folder.join(machine.to_string()).display().to_string();
        let given = [("path".to_owned(), path), ("node_id".to_owned(), machine.to_string())];
        let transport = self.0.services.network.transport(machine);

        let provider = self.0.form.of(RaftProvider);
        let opened = provider.open_clustered(Settings::new(given.into()), transport).await;
        opened.unwrap_or_else(|error| panic!("Raft does not start: {error}"))
    }

    /// Reports whether standbys answer reads themselves.
    pub(crate) fn has_standby_reads(&self) -> bool {
        !matches!(self.0.backend, Backend::Shared { unfenced: Some(_), .. })
    }
}

fn settings(machine: Machine) -> NodeSettings {
    let month = Duration::from_hours(32 * 24);
    let name = machine.to_string();
    NodeSettings {
        cluster_name: None,
        identity: NodeAddresses {
            hostname: name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            api_addr: name.clone(),
            cluster_addr: name,
        },
        commit: "",
        waits: node::Waits::default(),
        backend_types: catalog::backend_types,
        programs: None,
        ttls: SystemTtls { default: month, max: month },
        lockout: Arc::default(),
        disable_server_identity_in_namespaces: false,
        storage_kind: "simulated".to_owned(),
        storage_placement: Placement::Shared,
        is_witness: false,
        join: JoinSettings::default(),
        audit_devices: Vec::new(),
        audit_restrictions: node::DeviceRestrictions::default(),
        rotation_guard: None,
        sys: node::SysSettings::default(),
        compared: Arc::default(),
        sanitized_config: logical::Data::new(),
        metrics: Arc::new(|_| Raw { status: 200, content_type: String::new(), body: Bytes::new() }),
        usage_gauge_period: None,
        maximum_gauge_cardinality: 500,
        plugins: Arc::new(Vec::new),
        log: None,
    }
}

impl Server {
    pub(crate) fn is_active(&self) -> bool {
        self.is(|node| node.health_state() == HealthState::Active)
    }

    fn is(&self, holds: impl Fn(&Node) -> bool) -> bool {
        self.node.get().is_some_and(|node| self.process.machine().inspect(|| holds(node)))
    }
}

impl faults::Servers for Servers {
    fn kill(&self, machine: Machine) {
        if let Some(server) = self.0.running.lock().remove(&machine) {
            server.process.kill();
        }
    }

    fn start(&self, machine: Machine) {
        if self.get(machine).is_some() {
            return;
        }

        note(format_args!("{machine} starts"));
        let server = Arc::new(Server { process: Process::start(machine), node: SetOnce::new() });
        self.0.running.lock().insert(machine, server.clone());
        server.process.spawn(self.clone().serve(server.clone()));
    }
}

impl Contact {
    /// Runs a request in the node of another machine.
    async fn exchange<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        other: Machine,
        request: impl FnOnce(Arc<Node>) -> F,
    ) -> Result<T> {
        let services = &self.servers.0.services;
        let exchange = async {
            services.deliver(self.machine, other).await.then_some(())?;
            let server = self.servers.get(other)?;
            let result = server.process.run(request(server.node.get()?.clone())).await?;
            services.deliver(other, self.machine).await.then_some(result)
        };

        let answer = timeout(CALL_TIME_MAX, exchange).await.ok().flatten();
        answer.unwrap_or_else(|| Err(Error::new(Code::Unavailable, "the node does not answer")))
    }

    async fn find_active(&self) -> Option<Machine> {
        let own = self.servers.get(self.machine)?.node.get()?.clone();
        let address = own.active_node().await.ok()??.cluster_addr;
        Some(Machine(address.trim_start_matches("node").parse().unwrap()))
    }
}

#[async_trait]
impl ActiveLink for Contact {
    async fn call(&self, message: Bytes) -> Result<Bytes> {
        let known = *self.active.lock();
        let active = match known {
            Some(active) => Some(active),
            None => timeout(CALL_TIME_MAX, self.find_active()).await.ok().flatten(),
        };
        let active = active.ok_or_else(|| Error::new(Code::Unavailable, "no node is active"))?;

        let answer = self.exchange(active, async move |it| it.changes_for_standby(&message).await);
        let answer = answer.await.map_err(|error| Error::new(Code::Unavailable, error.public));
        *self.active.lock() = answer.is_ok().then_some(active);
        answer
    }
}

#[async_trait]
impl ClusterContact for Contact {
    async fn nodes(&self) -> Result<Vec<String>> {
        Ok(vec![Machine(1).to_string()])
    }

    async fn send(&self, _: &str, path: &str, body: Option<Value>) -> Result<Value> {
        let request = body.map(|body| self.servers.request(Operation::Update, path, body));
        let answer = self.exchange(Machine(1), async move |node| match request {
            Some(request) => node.handle(request).await.map(data),
            None => Ok(serde_json::to_value(node.init_status()).unwrap()),
        });
        answer.await
    }
}

/// Returns the member `data` of a response.
pub(crate) fn data(mut response: Response) -> Value {
    response.decode().unwrap();
    Value::Object(response.data.unwrap_or_default())
}
