//! The configuration as a whole, and the keys at the top level of its files.

use std::{path::PathBuf, time::Duration};

use crate::{
    address,
    audit::{self, AuditStanza},
    env::Environment,
    error::{Error, Location, Result},
    ha_lock,
    initialize::{self, FirstNode, InitStanza},
    limits::{IGNORED_PARAMETERS_MAX, PARAMETER_NAME_BYTES_MAX},
    listener::{self, Bind, ListenerStanza, RequestLimits},
    lockout::{self, UserLockout},
    log::{self, LogSettings},
    peer_unseal, permissions,
    plugin::{self, PluginStanza},
    raft::RaftJoin,
    registration::{self, PodRegistration},
    seal::{self, SealStanza},
    section::{self, Section},
    stanza::Stanza,
    storage, telemetry, witness,
};

/// Configuration of a server.
#[derive(Clone, Debug)]
pub struct Config {
    /// The `storage` stanza of the configuration.
    pub storage: Stanza,
    /// HA lock, if the storage does not provide it.
    pub ha_storage: Option<Stanza>,
    /// Time to live of the HA lock while this node holds it. If the node stops without releasing
    /// the lock, another node can become active after this time.
    pub ha_lock_ttl: Duration,
    /// Settings for joining a cluster, if the storage or the HA lock is clustered, such as Raft.
    pub raft: Option<RaftJoin>,
    /// Whether this node is a witness: a Raft voter without a seal, which never becomes active.
    pub witness: bool,
    /// Whether the active node of a Raft cluster unseals restarted nodes.
    pub unseal_from_peers: bool,
    /// The `seal` stanzas of the configuration. If none is enabled, the server has a Shamir seal.
    pub seals: Vec<SealStanza>,
    /// Addresses and sockets that the server listens on.
    pub listeners: Vec<ListenerStanza>,
    /// Whether metrics are offered in the format of Prometheus.
    pub prometheus_metrics: bool,
    /// Time between two counts of the tokens and secrets; `None` for no counts.
    pub usage_gauge_period: Option<Duration>,
    /// Maximum number of series of each metric of tokens or secrets.
    pub maximum_gauge_cardinality: usize,
    /// The Kubernetes pod whose labels show the state of this node.
    pub pod_registration: Option<PodRegistration>,
    /// The stanza `service_registration "consul"`.
    pub consul_registration: Option<Stanza>,
    /// The `initialize` stanzas, in the order of the files. `None` if the files have none.
    pub initialize: Option<Vec<InitStanza>>,
    /// The Raft node that runs the `initialize` stanzas.
    pub initialize_first_node: Option<FirstNode>,
    /// Audit devices that exist from the start of the server.
    pub audit: Vec<AuditStanza>,
    /// The `plugin` stanzas, which declare providers that are loaded from files.
    pub plugins: Vec<PluginStanza>,
    /// The `plugin` stanzas that declare external plugins.
    pub programs: Vec<crate::ProgramStanza>,
    /// Log level, format and file.
    pub log: LogSettings,
    /// URL of this node for clients. Default with the storage `raft`: the address of the first
    /// listener.
    pub api_addr: Option<String>,
    /// URL of this node for other nodes. Default: the host of `api_addr` with the port of the first
    /// listener's cluster address.
    pub cluster_addr: Option<String>,
    /// Whether this node takes no connections of other nodes. While it is active, standbys redirect
    /// clients instead of forwarding their requests.
    pub disable_clustering: bool,
    /// Whether this node, as a standby, redirects clients instead of forwarding their requests.
    pub disable_request_forwarding: bool,
    /// Whether this node forwards reads too while it is a standby.
    pub disable_standby_reads: bool,
    /// Name of the cluster. Default: a random name, made when the server is initialized.
    pub cluster_name: Option<String>,
    /// Default lifetime of a lease.
    pub default_lease_ttl: Duration,
    /// Maximum lifetime of a lease.
    pub max_lease_ttl: Duration,
    /// Rules for locking out users after failed logins.
    pub user_lockout: UserLockout,
    /// Whether only mounts of the root namespace may use the server's cloud or pod identity.
    pub disable_server_identity_in_namespaces: bool,
    /// Names of unknown parameters that writes may send, and that the server ignores.
    pub ignored_request_parameters: Vec<String>,
    /// Whether the storage has no cache.
    pub disable_cache: bool,
    /// Number of entries in the cache of the storage.
    pub cache_size: u64,
    /// Whether the listeners serve the web UI.
    pub ui: bool,
    /// Whether the endpoint `sys/raw` exists.
    pub raw_storage_endpoint: bool,
    /// Whether `sys/internal/inspect` is enabled.
    pub introspection_endpoint: bool,
    /// Whether clients may enable audit devices through the API.
    pub unsafe_allow_api_audit_creation: bool,
    /// Whether audit devices that clients enable may log secrets in plain text.
    pub unsafe_allow_api_audit_log_raw: bool,
    /// Folder for the files of audit devices that clients enable.
    pub audit_directory: Option<PathBuf>,
    /// Sockets and URLs to which audit devices that clients enable may send.
    pub audit_destinations: Vec<String>,
    /// Whether each response has the header `X-Vault-Hostname`.
    pub enable_response_header_hostname: bool,
    /// Whether the operating system may swap the server's memory to disk.
    pub disable_mlock: bool,
    /// Whether the operating system may write the server's memory to a file after a crash.
    pub allow_core_dumps: bool,
    /// Folder with the key, the certificate and the enrollment of a node that `operator setup` has
    /// added to a cluster.
    pub peer_directory: Option<PathBuf>,
    /// Folder with the files of plugins.
    pub plugin_directory: Option<PathBuf>,
    /// Folder for the compiled code of plugins, if it is not the default folder.
    pub plugin_cache_directory: Option<PathBuf>,
    /// Whether plugins are compiled again at each start.
    pub disable_plugin_cache: bool,
    /// File for the process ID of the server.
    pub pid_file: Option<PathBuf>,
}

/// A configuration and its warnings.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// Settings of the server.
    pub config: Config,
    /// One warning for each configuration key that has no effect.
    pub warnings: Vec<String>,
}

/// Configuration keys of Vault or OpenBao that have no effect on this server.
///
/// No key in this list may restrict access. Each one permits something that this server never
/// permits, or belongs to a feature that it lacks. `cluster_cipher_suites` selects suites of TLS
/// 1.2, and nodes use only TLS 1.3.
const WITHOUT_EFFECT: &[&str] = &[
    "adaptive_overload_protection",
    "administrative_namespace_path",
    "allow_audit_log_prefixing",
    "allow_unauthenticated_workflows",
    "cluster_cipher_suites",
    "detect_deadlocks",
    "disable_goroutine_trace_dump",
    "disable_indexing",
    "disable_printable_check",
    "disable_sealwrap",
    "disable_sentinel_trace",
    "disable_ssct_tokens",
    "enable_multiseal",
    "enable_post_unseal_trace",
    "enable_response_header_raft_node_id",
    "enable_ui",
    "experiments",
    "imprecise_lease_role_tracking",
    "kms_library",
    "license_entitlement",
    "license_path",
    "log_requests_level",
    "observations",
    "operator_namespace_path",
    "plugin_auto_download",
    "plugin_auto_register",
    "plugin_download_behavior",
    "plugin_download_max_size",
    "plugin_tmpdir",
    "post_unseal_trace_directory",
    "remove_irrevocable_lease_after",
    "replication",
    "reporting",
    "request_limiter",
    "sentinel",
    "ui_settings",
    "unsafe_cross_namespace_identity",
    "unsafe_relative_paths",
];

/// Keys of Vault for protections that this server has without them.
const BUILT_IN: &[(&str, &str)] = &[(
    "deny_slash_in_templated_paths",
    "only a policy with allow_slashes_in_identity_templates accepts slashes in template values",
)];

const SERVER_IDENTITY: &str = "disable_server_identity_in_namespaces";
const LEASE_TTL_DEFAULT: Duration = Duration::from_secs(768 * 3600);
const REQUEST_DURATION_DEFAULT: Duration = RequestLimits::DEFAULT.max_request_duration;
const CACHE_SIZE_DEFAULT: u64 = 131_072;

impl Config {
    /// Reports whether each node has its own copy of the data, as with `storage "raft"`.
    pub const fn has_clustered_storage(&self) -> bool {
        self.raft.is_some() && self.ha_storage.is_none()
    }

    /// Reads the configuration from the top-level keys of all its files. `files` lists their names
    /// for error messages.
    pub(crate) fn read(
        root: &mut Section<'_>,
        files: &str,
        env: Environment<'_>,
    ) -> Result<LoadedConfig> {
        let mut warnings = Vec::new();
        let storages = storage::read(root, files, env, &mut warnings)?;
        let plugins = plugin::read(root)?;
        let seals = seal::read(root, &plugins, env, &mut warnings)?;
        let (default_lease_ttl, max_lease_ttl) = lease_ttls(root)?;

        let duration = root
            .nonzero_duration("default_max_request_duration")?
            .unwrap_or(REQUEST_DURATION_DEFAULT);
        let listeners = listener::read(root, duration, env, &mut warnings)?;
        let NodeUrls { api_addr, cluster_addr } =
            read_node_urls(root, &storages, &listeners, env, &mut warnings)?;
        let telemetry = telemetry::read(root, &mut warnings)?;
        let witness = witness::read(root, &storages, &seals)?;

        let config = Self {
            witness,
            unseal_from_peers: peer_unseal::read(root, &storages, &seals, witness)?,
            seals,
            listeners,
            prometheus_metrics: telemetry.prometheus_metrics,
            usage_gauge_period: telemetry.usage_gauge_period,
            maximum_gauge_cardinality: telemetry.maximum_gauge_cardinality,
            pod_registration: registration::read_kubernetes(root, env, &mut warnings)?,
            consul_registration: registration::read_consul(root, &mut warnings)?,
            initialize: initialize::read(root)?,
            initialize_first_node: initialize::first_node(root)?,
            audit: audit::read(root, &mut warnings)?,
            plugins,
            programs: crate::program::read(root)?,
            log: log::read(root, env)?,
            api_addr,
            cluster_addr,
            disable_clustering: disable_clustering(root, &storages)?,
            disable_request_forwarding: root.is_on("disable_request_forwarding")?,
            disable_standby_reads: disable_standby_reads(root)?,
            cluster_name: root.text("cluster_name")?,
            default_lease_ttl,
            max_lease_ttl,
            user_lockout: lockout::read(root, env)?,
            disable_server_identity_in_namespaces: root.flag(SERVER_IDENTITY)?.unwrap_or(true),
            ignored_request_parameters: ignored_request_parameters(root)?,
            disable_cache: root.is_on("disable_cache")?,
            cache_size: root.limit("cache_size", CACHE_SIZE_DEFAULT)?,
            ui: read_ui(root, env)?,
            introspection_endpoint: root.is_on("introspection_endpoint")?,
            raw_storage_endpoint: root.is_on("raw_storage_endpoint")?,
            unsafe_allow_api_audit_creation: root.is_on("unsafe_allow_api_audit_creation")?,
            unsafe_allow_api_audit_log_raw: root.is_on("unsafe_allow_api_audit_log_raw")?,
            audit_directory: env
                .get("AUDIT_DIRECTORY")
                .map(PathBuf::from)
                .or(root.path("audit_directory")?),
            audit_destinations: root.list("audit_destinations")?,
            enable_response_header_hostname: root.is_on("enable_response_header_hostname")?,
            disable_mlock: root.is_on("disable_mlock")?,
            allow_core_dumps: root.is_on("allow_core_dumps")?,
            peer_directory: root.path("peer_directory")?,
            plugin_directory: root.path("plugin_directory")?,
            plugin_cache_directory: root.path("plugin_cache_directory")?,
            disable_plugin_cache: root.is_on("disable_plugin_cache")?,
            pid_file: root.path("pid_file")?,
            ha_lock_ttl: ha_lock::read_ttl(root, &storages, &mut warnings)?,
            storage: storages.storage,
            ha_storage: storages.ha_storage,
            raft: storages.raft,
        };

        permissions::check_plugins(root, &config, env)?;
        if let Some(entry) = root.entry("entropy") {
            return Err(entry.error(
                "is not supported; remove it to use only the random numbers of the operating system",
            ));
        }

        root.warn_without_effect(WITHOUT_EFFECT, &mut warnings);
        root.warn_with_consequence(BUILT_IN, &mut warnings);
        // This check comes last, because each key that has not been read by now counts as unknown.
        root.refuse_unknown()?;
        Ok(LoadedConfig { config, warnings })
    }
}

/// Returns the default and the maximum lifetime of a lease.
pub(crate) fn lease_ttls(root: &mut Section<'_>) -> Result<(Duration, Duration)> {
    let max = root.nonzero_duration("max_lease_ttl")?;
    let default = root.nonzero_duration("default_lease_ttl")?;
    let max = max.unwrap_or(LEASE_TTL_DEFAULT);
    match (default, root.entry("default_lease_ttl")) {
        (Some(default), Some(entry)) if default > max => {
            Err(entry.error("must not be longer than max_lease_ttl (768h if that is not set)"))
        }
        (default, _) => Ok((default.unwrap_or(LEASE_TTL_DEFAULT.min(max)), max)),
    }
}

/// Reads the names of the unknown parameters that writes may send.
fn ignored_request_parameters(root: &mut Section<'_>) -> Result<Vec<String>> {
    const KEY: &str = "ignored_request_parameters";
    let names = root.list(KEY)?;
    let is_name = |name: &String| (1..=PARAMETER_NAME_BYTES_MAX).contains(&name.len());
    if names.len() > IGNORED_PARAMETERS_MAX || !names.iter().all(is_name) {
        let problem = format!(
            "must list at most {IGNORED_PARAMETERS_MAX} names, each of 1 to \
             {PARAMETER_NAME_BYTES_MAX} bytes"
        );
        return Err(root.error(KEY, problem));
    }
    Ok(names)
}

/// The URLs of this node for clients and for other nodes.
struct NodeUrls {
    api_addr: Option<String>,
    cluster_addr: Option<String>,
}

/// Returns `api_addr` and `cluster_addr`. The environment takes precedence over the top-level keys,
/// and these over the storage stanza.
fn read_node_urls(
    root: &mut Section<'_>,
    storages: &storage::Storages,
    listeners: &[ListenerStanza],
    env: Environment<'_>,
    warnings: &mut Vec<String>,
) -> Result<NodeUrls> {
    let api = env.api_addr().or(root.located("api_addr")?).or(storages.api_addr.clone());
    let cluster =
        env.cluster_addr().or(root.located("cluster_addr")?).or(storages.cluster_addr.clone());
    let api = check_node_url("api_addr", api, env, address::api_addr, warnings)?;
    let cluster = check_node_url("cluster_addr", cluster, env, address::cluster_addr, warnings)?;

    let api_addr = match api {
        // A single node with a clustered storage needs both addresses, but should need no settings.
        None if storages.raft.is_some() => default_api_addr(listeners, cluster.as_deref()),
        api => api,
    };
    let cluster_addr = cluster
        .or_else(|| address::same_host(api_addr.as_deref()?, "https", cluster_port(listeners)?));
    Ok(NodeUrls { api_addr, cluster_addr })
}

/// Returns the URL of the first TCP listener, with the host of `cluster_addr` if that is known.
fn default_api_addr(listeners: &[ListenerStanza], cluster_addr: Option<&str>) -> Option<String> {
    let (address, listener) = listeners.iter().find_map(|listener| match &listener.bind {
        Bind::Tcp(address) if address.port > 0 => Some((address, listener)),
        _ => None,
    })?;
    let scheme = if listener.tls.is_some() { "https" } else { "http" };
    match cluster_addr {
        Some(url) => address::same_host(url, scheme, address.port),
        None => Some(address::local_url(address, scheme)),
    }
}

/// Reads `ui`. The environment takes precedence.
fn read_ui(root: &mut Section<'_>, env: Environment<'_>) -> Result<bool> {
    let configured = root.is_on("ui")?;
    Ok(env.parsed("UI", section::flag)?.unwrap_or(configured))
}

/// Reads `disable_standby_reads`, and Vault's `disable_performance_standby`. Either is enough.
fn disable_standby_reads(root: &mut Section<'_>) -> Result<bool> {
    let vault = root.is_on("disable_performance_standby")?;
    Ok(root.is_on("disable_standby_reads")? || vault)
}

/// Reads `disable_clustering`. The top-level key takes precedence over the storage stanza.
fn disable_clustering(root: &mut Section<'_>, storages: &storage::Storages) -> Result<bool> {
    let key = "disable_clustering";
    let is_disabled = root.flag(key)?.or(storages.disable_clustering).unwrap_or(false);
    if is_disabled && storages.raft.is_some() {
        let entry = root.entry(key).map(|entry| entry.location());
        let (name, Stanza { label, location, .. }) = storages.of_lock();
        let location = entry.unwrap_or_else(|| location.clone());
        let problem = format!(
            "{name} {label:?} needs connections between its nodes: remove this key, or replace it \
             with disable_request_forwarding"
        );
        return Err(Error::Setting { location, key: key.to_owned(), problem });
    }
    Ok(is_disabled)
}

/// Expands the templates in a URL of this node, and validates the URL with `check`. Repairs the
/// forms that Vault tolerates, with a warning.
fn check_node_url(
    key: &str,
    given: Option<(String, Location)>,
    env: Environment<'_>,
    check: fn(&str) -> Result<String, String>,
    warnings: &mut Vec<String>,
) -> Result<Option<String>> {
    let Some((text, location)) = given else { return Ok(None) };
    let url = env.address(&text, |text| Ok(text.to_owned())).and_then(|text| {
        check(&text).or_else(|problem| {
            let url = address::repaired(&text).and_then(|url| check(&url).ok());
            if let Some(url) = &url {
                warnings.push(format!("{location}: {key}: {problem}; the server uses {url}"));
            }
            url.ok_or(problem)
        })
    });
    url.map(Some).map_err(|problem| Error::Setting { location, key: key.to_owned(), problem })
}

/// Returns the port on which the first TCP listener accepts other nodes.
fn cluster_port(listeners: &[ListenerStanza]) -> Option<u16> {
    let tcp = listeners.iter().find(|listener| matches!(listener.bind, Bind::Tcp(_)))?;
    tcp.cluster_address.as_ref().map(|address| address.port).filter(|port| *port > 0)
}

#[cfg(test)]
mod tests;
