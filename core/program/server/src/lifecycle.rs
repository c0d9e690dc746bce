//! Start and stop of a server.

use std::{sync::Arc, time::Duration};

use api::{Backlog, Server};
use cluster::PeerTransport;
use config::{Config, LoadedConfig};
use node::Node;
use tokio::time::{Instant, sleep};

use crate::{
    conditions,
    dev::{self, DevConfig, DevServer, cluster::NodeLocks},
    diagnostics,
    error::{Error, Result},
    key_vault::{self, Renewals},
    link_port, listeners,
    logging::{self, Log},
    options::ServerOptions,
    peer_unseal, plugins,
    process::{self, PidFile},
    registration::Registrations,
    reload::{self, Reload},
    self_init,
    setup::{self, Storages},
    signals::Signals,
    startup::{Prepared, health::StartCheck},
    storage_health, systemd,
    telemetry::Telemetry,
};

#[cfg(test)]
mod tests;

/// Time limit for open requests, and then for sealing, when the server stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval at which a stop checks whether the abandoned requests have ended.
const ABANDONED_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a server until SIGTERM or SIGINT, or until its storage is damaged.
///
/// Blocks the calling thread, and must not be called from an async runtime. A development server
/// passes its keys to `on_dev_ready` once it serves requests.
pub fn run(options: &ServerOptions, on_dev_ready: &dyn Fn(&DevServer)) -> Result {
    logging::queue_standard_error()?;
    // A node of a development cluster also ends when the cluster's supervisor does.
    let Some(folder) = &options.dev_node else { return block_on(serve(options, on_dev_ready)) };
    let locks = NodeLocks::acquire(folder)?;
    block_on(async {
        tokio::select! {
            outcome = serve(options, on_dev_ready) => outcome,
            // The data is discarded, so the node does not wait for requests or for other nodes.
            () = locks.supervisor_ended() => Ok(()),
        }
    })
}

/// Runs a future on a new async runtime.
pub fn block_on<T>(future: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Runtime::new()
        .map_err(|error| Error::new(format!("cannot start the async runtime: {error}")))?;
    let outcome = runtime.block_on(future);
    // A thread that is blocked in a system call must not keep the process alive.
    runtime.shutdown_background();
    outcome
}

/// The flag that sets the address of a development server.
const DEV_FLAG: &str = "-dev-listen-address";

fn log_start(config: &Config, commit: &str) {
    let version = listeners::VERSION;
    let storage = &config.storage.label;
    tracing::info!(version, commit, storage, "server started");
    // A development server prints its keys next, which must follow these lines.
    logging::flush();
}

/// Starts a server, runs it until it must stop, and stops it.
async fn serve(options: &ServerOptions, on_dev_ready: &dyn Fn(&DevServer)) -> Result {
    let Configured { config, generated, log } = load_config_and_start_log(options)?;
    let open_files = process::prepare(&config);
    let telemetry = Telemetry::start()?;
    let mut signals = Signals::listen()?;
    let upkeep = telemetry.upkeep();
    systemd::starting();
    diagnostics::start(telemetry.clone())?;

    // Listeners come before the storage: a wrong address or certificate must not leave it open.
    let shared = listeners::shared_state(&config, open_files);
    key_vault::download_all(&config).await?;
    let listeners = listeners::bind(&config, &shared, generated.as_ref().map(|_| DEV_FLAG)).await?;

    let plugins = plugins::load(&options.providers, &config)?;
    let Prepared { peers, programs, join } = Prepared::read(&config)?;
    // A clustered storage backend cannot open until it reaches its other nodes, so its ports open
    // before the node starts.
    let mut cluster_ports = match peers {
        Some(_) => listeners::open_cluster_ports(&config, &shared, peers.clone()).await?,
        None => Vec::new(),
    };

    let (node, storages) = tokio::select! {
        started = setup::node(&config, &telemetry, &plugins, &programs, peers.clone(), join, options.commit) => started?,
        // A storage or plugin that hangs must not delay the end of the process.
        () = signals.stop.received() => return Ok(()),
    };
    apply_start_flags(options, &config, &node);

    // With any other backend, only the open storage shows whether the node has an HA lock, and so
    // needs cluster ports.
    if peers.is_none() && node.has_ha() && !config.disable_clustering {
        cluster_ports = listeners::open_cluster_ports(&config, &shared, None).await?;
    }
    let link_ports = link_port::install(&node, &config, &shared, &cluster_ports);

    let _pid_file = config.pid_file.as_deref().map(PidFile::create).transpose()?;
    let dev_server = prepare_dev(options, generated.as_ref(), &config, &node).await?;
    let mut servers = serve_listeners(listeners, &node);
    // The cluster ports come last, because `stop` closes the servers in this order. So standbys can
    // forward requests until the end.
    servers.extend(cluster_ports.iter().map(|port| port.serve(Arc::clone(&node))));
    log_start(&config, options.commit);
    dev_server.iter().for_each(on_dev_ready);

    let reload = Reload {
        options,
        generated: generated.as_ref(),
        log: &log,
        servers: &servers,
        node: &node,
        plugins: &plugins,
        programs,
        seal_config: config.clone().into(),
        renewals: Renewals::start(&config),
        started_with: &config,
        in_effect: config.clone().into(),
    };
    let registrations = Registrations::start(&config, &node);
    let outcome = run_until_stop(&node, &storages, peers, signals, &reload).await;

    let servers = link_ports.with_servers(servers);
    tokio::join!(registrations.stop(), stop(servers, &shared.backlog, &node, &storages, &log));
    upkeep.abort();
    outcome
}

/// Applies the flags that limit what the node does, before it gets a request or unseals itself.
fn apply_start_flags(options: &ServerOptions, config: &Config, node: &Node) {
    if options.is_recovery {
        node.enter_recovery_mode();
    } else if options.dev.is_none() {
        self_init::reserve(config, node);
    } else if config.initialize.is_some() {
        tracing::warn!("initialize has no effect on a development server");
    }
    if options.holds_work {
        node.hold_work();
    }
}

/// Generates the configuration of a development server, unless its files are complete.
fn dev_config(options: &ServerOptions) -> Result<Option<DevConfig>> {
    match &options.dev {
        Some(dev) if options.config.is_empty() => {
            DevConfig::generate(dev, options.providers.clone()).map(Some)
        }
        _ => Ok(None),
    }
}

/// The configuration of a starting server, and the log that it describes.
struct Configured {
    config: Config,
    /// The source of `config` on a development server without complete files.
    generated: Option<DevConfig>,
    log: Log,
}

fn load_config_and_start_log(options: &ServerOptions) -> Result<Configured> {
    let generated = dev_config(options)?;
    let LoadedConfig { config, warnings } = match &generated {
        Some(generated) => generated.loaded.clone(),
        None => reload::load_config(options)?,
    };

    let log = Log::start(options, &config.log)?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    Ok(Configured { config, generated, log })
}

/// Prepares a development server. Warns if any other server keeps its data only in memory.
async fn prepare_dev(
    options: &ServerOptions,
    generated: Option<&DevConfig>,
    config: &Config,
    node: &Arc<Node>,
) -> Result<Option<DevServer>> {
    if let Some(dev) = &options.dev {
        let ca_file = generated.and_then(DevConfig::ca_file);
        return dev::prepare(node, dev, config, ca_file).await.map(Some);
    }
    if node.settings().storage_placement == plugin_api::Placement::Memory {
        let label = &config.storage.label;
        tracing::warn!("storage {label:?} is not durable: all data is lost when the server stops");
    }
    Ok(None)
}

/// Runs the auto-unseal, watches the cluster and handles SIGHUP, until a signal, a damaged storage
/// or a failed self-initialization stops the server.
async fn run_until_stop(
    node: &Arc<Node>,
    storages: &Storages,
    peers: Option<Arc<PeerTransport>>,
    signals: Signals,
    reload: &Reload<'_>,
) -> Result {
    let auto_unseal = tokio::spawn({
        let node = Arc::clone(node);
        async move { node.auto_unseal().await }
    });
    let monitor = tokio::spawn({
        let node = Arc::clone(node);
        async move { node.monitor_cluster().await }
    });

    let config = reload.started_with;
    let servers = reload.servers;
    let properties = setup::properties(reload.plugins, config);
    let check = StartCheck::new(reload.options, config, node, reload.plugins, &storages.data);

    // The first five branches end the server. The last two are background checks that never return.
    let serving = async {
        tokio::select! {
            () = signals.wait_for_stop(reload, &check) => Ok(()),
            error = storage_health::wait_for_damage(storages.data.as_ref(), node, config) => Err(error),
            error = storage_health::wait_for_damaged_lock(storages.of_lock.as_deref()) => Err(error),
            error = self_init::run(node, config) => Err(error),
            error = peer_unseal::run(node, config, properties, peers) => Err(error),
            never = conditions::watch(node, config, properties, servers) => match never {},
            never = crate::peer::renewal::run(node, config, servers),
                if !node.is_in_recovery_mode() => match never {},
        }
    };
    let outcome = systemd::while_ready(node, serving).await;
    tracing::info!("stopping: finishing open requests, then sealing");

    // A cancelled task runs until its next pause, and must not find the storage closed.
    for task in [auto_unseal, monitor] {
        task.abort();
        drop(task.await);
    }
    outcome
}

fn serve_listeners(listeners: Vec<api::Listener>, node: &Arc<Node>) -> Vec<Server> {
    if listeners.is_empty() {
        tracing::warn!(
            "no listener is configured, so that no client can connect; add a listener stanza"
        );
    }

    let mut servers = Vec::new();
    for listener in listeners {
        tracing::info!(address = %listener.address(), "listening for API requests");
        servers.push(listener.serve(Arc::clone(node)));
    }
    servers
}

/// Stops the server. Requests end first, because they need the keys. The storage closes last,
/// because sealing may still use it.
async fn stop(
    servers: Vec<Server>,
    backlog: &Backlog,
    node: &Node,
    storages: &Storages,
    log: &Log,
) {
    let deadline = Instant::now() + STOP_TIMEOUT;
    for server in servers {
        if !server.shutdown(STOP_TIMEOUT).await || !finish_abandoned(backlog, deadline).await {
            tracing::warn!(
                "some requests did not finish within {STOP_TIMEOUT:?} and were cancelled"
            );
        }
    }

    seal(node.seal(), STOP_TIMEOUT).await;
    // The Raft library logs errors while it closes, although nothing is wrong.
    log.ignore_raft_library();
    storages.close().await;
}

/// Waits for requests that have no connection any more. They may have committed, and still need
/// their audit entries. Reports whether all have ended before the deadline.
async fn finish_abandoned(backlog: &Backlog, deadline: Instant) -> bool {
    if backlog.has_abandoned_requests() {
        tracing::info!("waiting for requests whose clients have left");
    }
    while backlog.has_abandoned_requests() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(ABANDONED_INTERVAL).await;
    }
    true
}

/// Waits until the node is sealed, but no longer than `timeout`: the storage may hang. The keys are
/// gone with the process in any case.
async fn seal(sealing: impl Future<Output = logical::Result<()>>, timeout: Duration) {
    // The only error is that the node is already sealed, or not initialized.
    if tokio::time::timeout(timeout, sealing).await.is_err() {
        tracing::warn!(
            "sealing took longer than {timeout:?} because the storage does not respond; the server \
             stops anyway"
        );
    }
}
