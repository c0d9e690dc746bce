//! The simulated servers. Each assembles a real node as the crate `server` does.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use logical::{Clock, Code, Error, Namespace, Operation, Peer, Request, Response, Result};
use node::{
    HealthState, InitRequest, InitResult, JoinTarget, Lock, Node, NodeComponents, Severity,
    UnsealRequest,
};
use parking_lot::Mutex;
use plugin_api::{Candidate, Opened, Placement, Provider as _, Secret, Settings, Storage};
use seal::{AutoSeal, Protection, WrapMode};
use serde_json::{Value, json};
use simulation::{Machine, Process, faults, note, now, until};
use storage::{StackOptions, WriteGate};
use storage_raft::RaftProvider;
use tokio::{sync::SetOnce, time::sleep};

use crate::{
    boundary::Form,
    contact::Contact,
    renewals::{RAFT_PAUSE_MAX, SHARED_PAUSE_MAX, Watched},
    services::{Bug, Remote, Services},
    settings::settings,
    unfenced::{Ability, Unfenced},
};

/// The limit of the crate `api` for the validation of standby reads.
const CATCH_UP_MAX: Duration = Duration::from_millis(100);
/// Time in which a healthy cluster forms.
const FORMING_MAX: Duration = Duration::from_secs(30);
/// The machine of a clone. No cluster has that many nodes.
pub(crate) const CLONE: Machine = Machine(6);

/// What unseals a node after its start.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Unsealer {
    Kms,
    /// The nodes have a Shamir seal, and `unseal_from_peers`.
    Peers,
}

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
#[derive(Clone, Debug, PartialEq)]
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

/// What the configuration of one machine says about a shared backend and its HA lock.
#[derive(Clone)]
pub(crate) struct Stanzas {
    /// The services with the backend: those of the cluster, or a copy.
    pub(crate) storage: Arc<Services>,
    /// `None` for a single server.
    pub(crate) lock: Option<SharedLock>,
    /// The services with the lock of [`SharedLock::Service`].
    pub(crate) lock_service: Arc<Services>,
    pub(crate) has_retry_join: bool,
}

/// All servers. A clone has the same ones.
#[derive(Clone)]
pub(crate) struct Servers(Arc<Shared>);

struct Shared {
    services: Arc<Services>,
    backend: Backend,
    form: Form,
    unsealer: Unsealer,
    running: Mutex<BTreeMap<Machine, Arc<Server>>>,
    stanzas: Mutex<BTreeMap<Machine, Stanzas>>,
    keys: OnceLock<InitResult>,
    /// The last time at which nodes with different locks were active on the backend.
    overlap: Mutex<Option<Duration>>,
}

/// One process of a machine.
pub(crate) struct Server {
    pub(crate) process: Process,
    pub(crate) node: SetOnce<Arc<Node>>,
    pub(crate) stanzas: Stanzas,
    pub(crate) contact: Arc<Contact>,
}

impl Backend {
    pub(crate) const fn has_raft(&self) -> bool {
        matches!(self, Self::Raft { .. } | Self::Shared { lock: SharedLock::Raft { .. }, .. })
    }
}

impl Stanzas {
    pub(crate) const fn has_raft_lock(&self) -> bool {
        matches!(self.lock, Some(SharedLock::Raft { .. }))
    }

    /// Reports whether the HA lock of these stanzas excludes that of others.
    pub(crate) fn has_lock_of(&self, other: &Self) -> bool {
        self.lock == other.lock && Arc::ptr_eq(&self.lock_service, &other.lock_service)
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
        Self::form_with(services, backend, form, machines, Unsealer::Kms).await
    }

    /// Works like [`form`](Self::form), and enters the unseal key if the nodes have one.
    pub(crate) async fn form_with(
        services: &Arc<Services>,
        backend: Backend,
        form: Form,
        machines: &[Machine],
        unsealer: Unsealer,
    ) -> Self {
        form.note();
        let is_raft = backend.has_raft();
        let servers = Self(Arc::new(Shared {
            services: services.clone(),
            backend,
            form,
            unsealer,
            running: Mutex::default(),
            stanzas: Mutex::default(),
            keys: OnceLock::new(),
            overlap: Mutex::default(),
        }));

        // An initialization would ask the nodes of `retry_join`.
        servers.configure(machines[0], Stanzas { has_retry_join: false, ..servers.correct() });
        faults::Servers::start(&servers, machines[0]);
        servers.configure(machines[0], servers.correct());

        let first = servers.get(machines[0]).unwrap();
        let node = first.node.wait().await.clone();
        let (one, empty) = (Some(1), InitRequest::default());
        let request = match unsealer {
            Unsealer::Kms => InitRequest { recovery_shares: one, recovery_threshold: one, ..empty },
            Unsealer::Peers => InitRequest { secret_shares: one, secret_threshold: one, ..empty },
        };
        let keys = first.process.run(async move { node.initialize(request).await });
        servers.0.keys.set(keys.await.unwrap().unwrap()).ok();
        servers.enter_first_key(&machines[..1]).await;
        until("the first node is active", FORMING_MAX, || servers.active().is_some()).await;

        let mount = json!({"type": "kv", "options": {"version": "2"}});
        servers.write(&first, "sys/mounts/kv", mount).await.unwrap();
        if is_raft {
            let quick = json!({"server_stabilization_time": "1s"});
            servers.write(&first, "sys/storage/raft/autopilot/configuration", quick).await.unwrap();
        }

        machines.iter().for_each(|it| faults::Servers::start(&servers, *it));
        servers.enter_first_key(machines).await;
        let is_ready = |node: &Node| !node.seal_status().sealed && node.is_voter() != Some(false);
        until("all nodes are ready", FORMING_MAX, || servers.all_are(is_ready)).await;
        servers
    }

    async fn enter_first_key(&self, machines: &[Machine]) {
        let Some(key) = self.first_unseal_key() else { return };
        for machine in machines {
            self.get(*machine).unwrap().unseal(&key).await;
        }
    }

    /// Returns the unseal key of the initialization in hexadecimal, or `None` with auto-unseal.
    pub(crate) fn first_unseal_key(&self) -> Option<String> {
        let key = self.0.keys.get()?.unseal_keys.first()?.expose();
        Some(key.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat())
    }

    pub(crate) fn services(&self) -> &Arc<Services> {
        &self.0.services
    }

    /// Returns the configuration that all machines should have.
    pub(crate) fn correct(&self) -> Stanzas {
        let lock = match &self.0.backend {
            Backend::Raft { .. } => None,
            Backend::Shared { lock, .. } => Some(lock.clone()),
        };
        Stanzas {
            storage: self.0.services.clone(),
            lock,
            lock_service: self.0.services.clone(),
            has_retry_join: self.0.backend.has_raft(),
        }
    }

    /// Changes the configuration for the next start of a machine.
    pub(crate) fn configure(&self, machine: Machine, stanzas: Stanzas) {
        self.0.stanzas.lock().insert(machine, stanzas);
    }

    pub(crate) fn recovery_key(&self) -> Secret<Vec<u8>> {
        self.0.keys.get().unwrap().recovery_keys.as_ref().unwrap()[0].clone()
    }

    /// Reports whether nodes with different locks have been active together since a time, so that a
    /// read may be stale. Earlier calls remember what they have seen.
    pub(crate) fn has_overlap_since(&self, time: Duration) -> bool {
        let mut active = self.all();
        active.retain(|it| it.is_active());
        if active.iter().any(|it| !it.stanzas.has_lock_of(&active[0].stanzas)) {
            *self.0.overlap.lock() = Some(now());
        }

        self.0.overlap.lock().is_some_and(|last| last >= time)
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

    /// Returns the running servers, except those on a copy of the backend.
    pub(crate) fn all(&self) -> Vec<Arc<Server>> {
        let running = self.0.running.lock();
        let is_live = |it: &&Arc<Server>| Arc::ptr_eq(&it.stanzas.storage, &self.0.services);
        running.values().filter(is_live).cloned().collect()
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
            token: self.0.keys.get().map(|keys| keys.root_token.clone()),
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
        let node = match Node::start(self.components(&server).await).await {
            Ok(node) => node,
            Err(error) if server.stanzas.storage.is_closed().await => return note(error),
            Err(error) => panic!("the node does not start: {error}"),
        };
        server.node.set(node.clone()).ok();

        if let (Unsealer::Peers, Backend::Raft { folder }) = (self.0.unsealer, &self.0.backend) {
            let file = folder.join(format!("{}/raft/unseal-ticket", server.process.machine()));
            let (node, contact) = (node.clone(), server.contact.clone());
            tokio::spawn(async move { node.unseal_from_peers(contact, file).await });
        }

        tokio::join!(
            node.auto_unseal(),
            node.monitor_cluster(),
            server.contact.follow_active_node(&node),
            node.read_on_standby(server.contact.clone(), CATCH_UP_MAX),
        );
    }

    async fn components(&self, server: &Arc<Server>) -> NodeComponents {
        let machine = server.process.machine();
        let stanzas = &server.stanzas;
        let remote = Arc::new(Remote { services: stanzas.storage.clone(), machine });
        let mut settings = settings(machine);
        settings.unseal_from_peers = self.0.unsealer == Unsealer::Peers;
        let mut layers = StackOptions::default();

        if stanzas.has_retry_join {
            let contact = server.contact.clone();
            settings.join.targets.push(JoinTarget { contact, candidate: Candidate::Voter });
        }

        let pause_max = match stanzas.lock {
            None | Some(SharedLock::Raft { .. }) => RAFT_PAUSE_MAX,
            Some(_) => SHARED_PAUSE_MAX,
        };
        let watched = |lock| Watched::wrap(lock, server, pause_max);

        let mut storage: Arc<dyn Storage> = remote.clone();
        let mut lock_storage = None;
        let mut gate = None;
        let lock = match (&self.0.backend, &stanzas.lock) {
            (Backend::Raft { folder }, _) => {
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
            (Backend::Shared { unfenced, .. }, None) => {
                if let Some(ability) = unfenced {
                    storage = Unfenced::connect(Remote::clone(&remote), *ability);
                    gate = WriteGate::new(&storage, ability.properties());
                }
                None
            }
            (Backend::Shared { unfenced, .. }, Some(lock)) => {
                let properties = unfenced.map(Ability::properties).unwrap_or_default();
                if let Some(ability) = unfenced {
                    storage = Unfenced::connect(Remote::clone(&remote), *ability);
                }

                let service = Arc::new(Remote { services: stanzas.lock_service.clone(), machine });
                let client = Opened { storage: Some(storage), ha_lock: Some(service), seal: None };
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

        // As in the server, the gate wraps the storage only if there is an HA lock.
        let used_gate = gate.clone().filter(|_| lock.is_some());
        let stack = storage::stack(used_gate.map_or(storage, |gate| gate), &layers);
        NodeComponents {
            backup: node::BackupSettings::default(),
            storage: stack.storage(),
            limits: None,
            cache: stack.cache().cloned(),
            lock,
            lock_storage,
            gate,
            caller: Some(server.contact.clone()),
            protection: match self.0.unsealer {
                Unsealer::Kms => {
                    Protection::auto(AutoSeal::new("static", remote, WrapMode::Direct))
                }
                Unsealer::Peers => Protection::shamir(),
            },
            settings,
            clock: Clock::System,
        }
    }

    async fn open_raft(&self, machine: Machine, folder: &Path) -> Opened {
        let path = folder.join(machine.to_string()).display().to_string();
        let mut given = vec![("path".to_owned(), path)];
        given.extend((machine != CLONE).then(|| ("node_id".to_owned(), machine.to_string())));
        let transport = self.0.services.network.transport(machine);

        let provider = self.0.form.of(RaftProvider);
        let opened =
            provider.open_clustered(Settings::new(given.into_iter().collect()), transport).await;
        opened.unwrap_or_else(|error| panic!("Raft does not start: {error}"))
    }

    /// Reports whether standbys answer reads themselves.
    pub(crate) fn has_standby_reads(&self) -> bool {
        !matches!(self.0.backend, Backend::Shared { unfenced: Some(_), .. })
    }
}

impl Server {
    /// Enters the unseal key until the node is unsealed. It may first have to join or to catch up.
    pub(crate) async fn unseal(&self, key: &str) {
        note(format_args!("{} gets the unseal key", self.process.machine()));
        let start = now();

        while !self.is(|node| !node.seal_status().sealed) {
            assert!(now() - start < FORMING_MAX, "the key does not unseal the node");

            let node = self.node.wait().await.clone();
            let key = node::decode_key(key).unwrap();
            let request = UnsealRequest::Key { key, migrate: false, seal: None };
            self.process.run(async move { node.unseal(request).await.is_ok() }).await;
            sleep(Duration::from_millis(500)).await;
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.is(|node| node.health_state() == HealthState::Active)
    }

    /// Reports whether the node passes the readiness check of a load balancer or a rollout.
    pub(crate) fn is_ready(&self) -> bool {
        self.is(|node| {
            let health = node.health();
            let has_outage = health.faults.iter().any(|it| it.severity == Severity::Outage);
            matches!(health.state, HealthState::Active | HealthState::Standby) && !has_outage
        })
    }

    pub(crate) fn is(&self, holds: impl Fn(&Node) -> bool) -> bool {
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
        let stanzas = self.0.stanzas.lock().get(&machine).cloned();
        let server = Arc::new(Server {
            process: Process::start(machine),
            node: SetOnce::new(),
            stanzas: stanzas.unwrap_or_else(|| self.correct()),
            contact: Arc::new(Contact::new(self.clone(), machine)),
        });
        self.0.running.lock().insert(machine, server.clone());
        server.process.spawn(self.clone().serve(server.clone()));
    }
}

/// Returns the member `data` of a response.
pub(crate) fn data(mut response: Response) -> Value {
    response.decode().unwrap();
    Value::Object(response.data.unwrap_or_default())
}
