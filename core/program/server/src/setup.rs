//! Opens storage and seal, and starts the node on them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use cluster::PeerTransport;
use config::{Bind, Config, ListenerStanza, Stanza};
use external::ExternalPlugins;
use logical::{Clock, Data, Raw};
use node::{
    DeclaredDevice, DeviceOptions, DeviceRestrictions, Lock, MetricsFormat, Node, NodeAddresses,
    NodeComponents, NodeSettings, RenderMetrics, SysSettings, SystemTtls,
};
use plugin_api::{HaLock, Placement, Properties, Storage, Transport};
use plugin_host::{OpenedStorage, Runtime};
use seal::Protection;
use serde_json::{Value, json};
use storage::{CacheOptions, StackOptions, WriteGate, stack};
use tokio::time::sleep;

use crate::{
    error::{Error, Result},
    listeners,
    logging::ProcessLog,
    plugins, process,
    providers::{open_error, provider_name, storage_stanza},
    seals,
    snapshot_buckets::CloudBuckets,
    storage_limits,
    telemetry::Telemetry,
};

/// Time between two attempts to open a provider whose service cannot be reached.
const OPEN_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The storages of a server, which it must close when it stops.
pub(crate) struct Storages {
    pub(crate) data: Arc<dyn Storage>,
    /// A clustered storage backend that serves only as the HA lock, as with `ha_storage "raft"`.
    pub(crate) of_lock: Option<Arc<dyn Storage>>,
}

impl Storages {
    pub(crate) async fn close(&self) {
        for storage in self.of_lock.iter().chain([&self.data]) {
            if let Err(error) = storage.close().await {
                tracing::error!(%error, "cannot close the storage; the server stops anyway");
            }
        }
    }
}

/// Opens storage and seal, and starts a node. A clustered storage reaches its other nodes through
/// `peers`.
pub(crate) async fn node(
    config: &Config,
    telemetry: &Telemetry,
    plugins: &Arc<Runtime>,
    programs: &ExternalPlugins,
    peers: Option<Arc<PeerTransport>>,
    join: node::JoinSettings,
    commit: &'static str,
) -> Result<(Arc<Node>, Storages)> {
    let transport = peers.map(|peers| peers as Arc<dyn Transport>);
    // The transport belongs to the clustered backend, which holds either the data or only the HA
    // lock.
    let data_transport = transport.clone().filter(|_| config.has_clustered_storage());
    let OpenedStorage { storage, ha_lock } = open_storage(plugins, config, data_transport).await?;
    let mut storages = Storages { data: storage, of_lock: None };

    let described = crate::peer::in_use::describe(config, plugins, programs);
    let settings = NodeSettings {
        commit,
        join: node::JoinSettings { plugins: Arc::new(described), ..join },
        programs: Some(Arc::new(programs.clone())),
        ..settings(config, plugins, metrics(config, telemetry))
    };
    // The storage is open from here on, so each failure must close it.
    let started = async {
        let lock = open_lock(plugins, config, &mut storages, ha_lock, transport).await?;
        start(config, plugins, &mut storages, lock, settings).await
    };

    match started.await {
        Ok(node) => {
            telemetry.observe(&node);
            Ok((node, storages))
        }
        Err(error) => {
            storages.close().await;
            Err(error)
        }
    }
}

/// Wraps the storage of the data in its layers, and starts a node on it.
async fn start(
    config: &Config,
    plugins: &Arc<Runtime>,
    storages: &mut Storages,
    mut lock: Option<Arc<dyn HaLock>>,
    settings: NodeSettings,
) -> Result<Arc<Node>> {
    let properties = properties(plugins, config);
    let compared = crate::compared::at_start(config, &storages.data.capabilities());
    settings.compared.store(Arc::new(compared));

    let limits = crate::providers::limits(&plugins.catalog(), &config.storage);
    storages.data =
        storage_limits::apply(&storages.data, &config.storage, properties.placement, &limits)
            .await?;

    // Only a shared backend that cannot fence writes itself gets a write gate. The gate wraps the
    // storage only if there is an HA lock, and releasing that lock closes the gate.
    let gate = WriteGate::new(&storages.data, properties);
    if let Some(gate) = gate.as_ref().filter(|_| lock.is_some()) {
        lock = lock.map(|lock| gate.tie_to(lock));
        storages.data = gate.clone();
    }
    let stack = stack(Arc::clone(&storages.data), &layer_options(config, properties));
    storages.data = stack.storage();

    let components = NodeComponents {
        storage: stack.storage(),
        limits: Some(limits),
        cache: stack.cache().cloned(),
        lock: lock.map(|lock| match config.raft {
            Some(_) => Lock::clustered(lock),
            None => Lock::new(lock, config.ha_lock_ttl),
        }),
        lock_storage: storages.of_lock.clone(),
        gate,
        caller: Some(Arc::new(node::NetworkCaller)),
        protection: Protection::new(seals::start(plugins, config).await?),
        settings,
        backup: node::BackupSettings {
            safety_folders: crate::safety_folders(config, properties),
            buckets: Some(Arc::new(CloudBuckets { storage: config.storage.clone() })),
        },
        clock: Clock::System,
    };
    // A node fails to start only because of what the storage contains.
    Node::start(components).await.map_err(|error| Error::at(&config.storage.location, error))
}

async fn open_storage(
    plugins: &Runtime,
    config: &Config,
    transport: Option<Arc<dyn Transport>>,
) -> Result<OpenedStorage> {
    let stanza = storage_stanza(&plugins.catalog(), config);
    let label = provider_name(&stanza.label);
    open(&stanza, |settings| plugins.storage(label, settings, transport.clone())).await
}

/// Opens the provider of a stanza. Waits as long as its service cannot be reached.
async fn open<T, F>(stanza: &Stanza, attempt: impl Fn(plugin_api::Settings) -> F) -> Result<T>
where
    F: Future<Output = Result<T, plugin_host::Error>>,
{
    let mut is_logged = false;
    loop {
        let error = match attempt(plugin_api::Settings::new(stanza.flat())).await {
            Ok(opened) => return Ok(opened),
            Err(error) => error,
        };
        if !matches!(&error, plugin_host::Error::Open { source, .. } if source.retryable) {
            return Err(open_error(stanza, &error));
        }

        if !is_logged {
            tracing::warn!(
                provider = stanza.label,
                %error,
                "cannot reach the service behind a storage, HA lock or seal; the server waits for \
                 it"
            );
            is_logged = true;
        }
        sleep(OPEN_RETRY_INTERVAL).await;
    }
}

/// Returns the HA lock of the `ha_storage` stanza, or else `own`, the lock that the storage backend
/// offers. Without an HA lock, the storage must have no other server.
///
/// A clustered lock is added to `storages`. Warns if the configuration asks for a cluster that
/// cannot work.
async fn open_lock(
    plugins: &Runtime,
    config: &Config,
    storages: &mut Storages,
    own: Option<Arc<dyn HaLock>>,
    transport: Option<Arc<dyn Transport>>,
) -> Result<Option<Arc<dyn HaLock>>> {
    let has_own = own.is_some();

    let lock = match (&config.ha_storage, transport) {
        (None, _) => own.filter(|lock| uses_own_lock(config, lock.as_ref())),
        (Some(stanza), None) => {
            let label = provider_name(&stanza.label);
            Some(open(stanza, |settings| plugins.ha_lock(label, settings)).await?)
        }
        (Some(stanza), Some(transport)) => {
            let attempt = |it| plugins.clustered_lock(&stanza.label, it, Arc::clone(&transport));
            let OpenedStorage { storage, ha_lock } = open(stanza, attempt).await?;
            storages.of_lock = Some(storage);
            ha_lock
        }
    };

    if lock.is_some()
        && let Some(problem) = address_problem(config)
    {
        return Err(Error::at(&config.storage.location, problem));
    }

    let Stanza { label, location, .. } = &config.storage;
    let is_enabled = plugin_api::Settings::new(config.storage.flat()).take_bool("ha_enabled");
    match properties(plugins, config).placement {
        Placement::Shared if lock.is_none() && has_own => tracing::warn!(
            "{location}: ha_enabled has no effect without api_addr, so this server must be the only \
             one on its storage; set api_addr for a cluster"
        ),
        Placement::Shared if lock.is_none() && is_enabled == Ok(Some(true)) => tracing::warn!(
            "{location}: ha_enabled has no effect, because the storage {label:?} cannot compare and \
             swap a key; add an ha_storage stanza for a cluster"
        ),
        Placement::Local if lock.is_some() => tracing::warn!(
            "{location}: no second node can use the storage {label:?}, so the HA lock gives no \
             failover; use a shared storage or raft for a cluster"
        ),
        _ => {}
    }
    Ok(lock)
}

/// Reports whether a node without `ha_storage` uses this HA lock of its storage.
pub fn uses_own_lock(config: &Config, lock: &dyn HaLock) -> bool {
    config.api_addr.is_some() || !lock.is_optional()
}

/// Returns an error text if a node of a cluster does not know its own address.
pub fn address_problem(config: &Config) -> Option<&'static str> {
    config.api_addr.is_none().then_some(
        "a cluster needs the address of each node: set api_addr, for example to \
         https://node-1.example.com:8200",
    )
}

/// Returns the properties of the configured storage backend.
pub(crate) fn properties(plugins: &Runtime, config: &Config) -> Properties {
    plugins.properties(provider_name(&config.storage.label))
}

/// Returns the settings of the storage layers, such as the cache. If the nodes store the data
/// themselves, a cache miss costs only microseconds, so a smaller cache is enough.
fn layer_options(config: &Config, properties: Properties) -> StackOptions {
    let is_local = properties.placement == Placement::Clustered;
    let cache = (!config.disable_cache).then(|| {
        let entries = usize::try_from(config.cache_size).unwrap_or(usize::MAX);
        let default = CacheOptions::default();
        let bytes = if is_local { default.bytes / 4 } else { default.bytes };
        CacheOptions { entries, bytes, ..default }
    });
    StackOptions { cache, group_commit: properties.group_commit, ..StackOptions::default() }
}

/// Returns the settings of a node that joins no cluster, and runs no external plugin.
pub fn settings(config: &Config, plugins: &Arc<Runtime>, metrics: RenderMetrics) -> NodeSettings {
    let cluster_addr = config.cluster_addr.clone().filter(|_| !config.disable_clustering);

    NodeSettings {
        cluster_name: config.cluster_name.clone(),
        identity: NodeAddresses {
            hostname: process::hostname(),
            version: listeners::VERSION.to_owned(),
            api_addr: config.api_addr.clone().unwrap_or_default(),
            cluster_addr: cluster_addr.unwrap_or_default(),
        },
        commit: "",
        waits: node::Waits::default(),
        backend_types: catalog::backend_types,
        programs: Some(Arc::new(ExternalPlugins::default())),
        ttls: SystemTtls { default: config.default_lease_ttl, max: config.max_lease_ttl },
        lockout: Arc::new(crate::lockout::lockout_defaults(&config.user_lockout)),
        disable_server_identity_in_namespaces: config.disable_server_identity_in_namespaces,
        ignored_request_parameters: config.ignored_request_parameters.as_slice().into(),
        storage_kind: config.storage.label.clone(),
        storage_placement: properties(plugins, config).placement,
        is_witness: config.witness,
        unseal_from_peers: config.unseal_from_peers,
        join: node::JoinSettings::default(),
        audit_devices: config.audit.iter().map(declared_device).collect(),
        audit_restrictions: audit_restrictions(config),
        rotation_guard: Some(Arc::new(crate::storage_accounts::ProviderAccounts(Arc::clone(
            plugins,
        )))),
        sys: SysSettings {
            raw: config.raw_storage_endpoint,
            introspection: config.introspection_endpoint,
        },
        compared: Arc::default(),
        sanitized_config: sanitized(config),
        plugins: plugins::describe(plugins),
        log: Some(Arc::new(ProcessLog)),
        metrics,
        usage_gauge_period: config.usage_gauge_period,
        maximum_gauge_cardinality: config.maximum_gauge_cardinality,
    }
}

/// Returns the function that renders the response of `sys/metrics`.
fn metrics(config: &Config, telemetry: &Telemetry) -> RenderMetrics {
    let telemetry = telemetry.clone();
    let enabled = config.prometheus_metrics;
    Arc::new(move |format| match format {
        MetricsFormat::Json => raw(200, "application/json", telemetry.json()),
        MetricsFormat::Prometheus if enabled => raw(200, PROMETHEUS, telemetry.render()),
        MetricsFormat::Prometheus => raw(400, "text/plain", "prometheus is not enabled".into()),
    })
}

/// Returns the limits for audit devices that clients enable. Their files must not overwrite data of
/// the storage, or plugins.
fn audit_restrictions(config: &Config) -> DeviceRestrictions {
    DeviceRestrictions {
        allowed: config.unsafe_allow_api_audit_creation,
        folder: config.audit_directory.clone(),
        protected: protected_paths(config),
        raw: config.unsafe_allow_api_audit_log_raw,
        destinations: config.audit_destinations.clone(),
    }
}

/// Returns the paths that may hold data of the storage, or plugins.
fn protected_paths(config: &Config) -> Vec<PathBuf> {
    // Any setting of a storage may be a path.
    let storages = [&config.storage].into_iter().chain(&config.ha_storage);
    let mut paths: Vec<_> =
        storages.flat_map(|storage| storage.settings.values()).map(PathBuf::from).collect();

    let providers = config.plugins.iter().filter_map(|plugin| plugin.settings.get("path"));
    let programs = config.programs.iter().filter_map(|it| Some(&it.file.as_ref()?.0));
    let folders = providers.chain(programs).filter_map(|file| Path::new(file).parent());
    paths.extend(folders.map(Path::to_owned));
    paths.extend(config.plugin_directory.clone());
    paths.extend(plugin_host::cache_folder(Some(config)));

    paths.retain(|path| !path.as_os_str().is_empty());
    paths
}

fn sanitized_listener(listener: &ListenerStanza) -> Value {
    let kind = match listener.bind {
        Bind::Tcp(_) => "tcp",
        Bind::Unix(_) => "unix",
    };
    json!({ "type": kind, "config": { "tls_disable": listener.tls.is_none() } })
}

/// Returns the configuration for `sys/config/state/sanitized`, without the settings of providers.
fn sanitized(config: &Config) -> Data {
    let listeners: Vec<_> = config.listeners.iter().map(sanitized_listener).collect();
    let seals = config
        .seals
        .iter()
        .map(|seal| json!({ "type": seal.stanza.label, "disabled": seal.disabled }));
    let seals: Vec<_> = seals.collect();
    let text = |path: Option<&Path>| path.map(|it| it.display().to_string()).unwrap_or_default();

    let shown = json!({
        "api_addr": config.api_addr.as_deref().unwrap_or_default(),
        "cluster_addr": config.cluster_addr.as_deref().unwrap_or_default(),
        "cluster_name": config.cluster_name.as_deref().unwrap_or_default(),
        "default_lease_ttl": config.default_lease_ttl.as_secs(),
        "max_lease_ttl": config.max_lease_ttl.as_secs(),
        "disable_cache": config.disable_cache,
        "disable_clustering": config.disable_clustering,
        "disable_mlock": config.disable_mlock,
        "disable_performance_standby": config.disable_standby_reads,
        "disable_request_forwarding": config.disable_request_forwarding,
        "disable_server_identity_in_namespaces": config.disable_server_identity_in_namespaces,
        "cache_size": config.cache_size,
        "enable_response_header_hostname": config.enable_response_header_hostname,
        "enable_ui": config.ui,
        "introspection_endpoint": config.introspection_endpoint,
        "pid_file": text(config.pid_file.as_deref()),
        "plugin_directory": text(config.plugin_directory.as_deref()),
        "raw_storage_endpoint": config.raw_storage_endpoint,
        "unseal_from_peers": config.unseal_from_peers,
        "listeners": listeners,
        "seals": seals,
        "storage": { "type": config.storage.label },
    });
    match shown {
        Value::Object(shown) => shown,
        _ => Data::new(),
    }
}

/// Media type of Prometheus' text format.
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Returns a response with this body.
pub fn raw(status: u16, content_type: &str, body: String) -> Raw {
    Raw { status, content_type: content_type.to_owned(), body: Bytes::from(body) }
}

/// Converts an `audit` stanza to the form in which the node takes it.
pub(crate) fn declared_device(stanza: &config::AuditStanza) -> DeclaredDevice {
    DeclaredDevice {
        name: stanza.path.clone(),
        device: DeviceOptions {
            kind: stanza.kind.clone(),
            description: stanza.description.clone(),
            local: stanza.local,
            options: stanza.options.clone(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::{Config, sanitized};

    #[test]
    fn the_sanitized_configuration_has_the_type_of_each_listener() {
        let file = tempfile::NamedTempFile::with_suffix(".hcl").unwrap();
        let text = r#"
            storage "inmem" {}
            listener "tcp" { tls_disable = true }
            listener "unix" { address = "/run/strongroom.sock" tls_disable = true }
        "#;
        std::fs::write(&file, text).unwrap();
        let shown = sanitized(&Config::load(&[file.path().to_owned()], &|_| None).unwrap().config);
        assert_eq!(shown["listeners"][0]["type"], "tcp");
        assert_eq!(shown["listeners"][1]["type"], "unix");
    }
}
