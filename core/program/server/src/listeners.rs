//! Binds and reloads the HTTP listeners and cluster ports of the configuration.

use std::{sync::Arc, time::Duration};

use api::{
    BuildInfo, ClusterPort, Connections, Forwarder, Listener, ListenerSettings, MemoryBudget,
    Server, SharedState,
};
use cluster::PeerTransport;
use config::{Config, ListenerStanza};

use crate::{
    error::{Error, Result},
    process,
};

mod passphrase;

/// Version that the API reports. Clients enable features by Vault's version, so our own version is
/// only the build metadata after `+`.
pub(crate) const VERSION: &str = concat!("1.21.4+strongroom.", env!("CARGO_PKG_VERSION"));

/// Time that a standby needs to become active after it has got the HA lock.
const ACTIVATION_MAX: Duration = Duration::from_secs(5);

/// Creates the state that all listeners share. `open_files` is the limit of open files of the
/// process.
pub(crate) fn shared_state(config: &Config, open_files: u64) -> SharedState {
    // A forwarded request waits for a failover, which takes the lock's time to live. A short
    // configured time does not shorten this wait, because the active node may use the default.
    // After a step-down, all standbys may also pause for the default time.
    let lock_ttl = config.ha_lock_ttl.max(config::HA_LOCK_TTL);

    let limits = config.listeners.iter().map(|listener| &listener.limits);
    SharedState {
        backlog: Arc::default(),
        build: BuildInfo { version: VERSION.into(), ..BuildInfo::default() },
        hostname: config.enable_response_header_hostname.then(process::hostname),
        ui: config.ui,
        connections: Arc::new(Connections::for_open_files(open_files)),
        memory: Arc::new(MemoryBudget::for_requests(limits)),
        forwarder: Arc::new(
            Forwarder::new(lock_ttl + ACTIVATION_MAX)
                .with_standby_reads(!config.disable_standby_reads)
                .with_redirects(config.disable_request_forwarding),
        ),
        relay: Arc::default(),
    }
}

/// Loads certificates and binds addresses, but does not accept connections yet. `flag` is the
/// command-line flag that errors name if the address comes from no configuration file.
pub(crate) async fn bind(
    config: &Config,
    shared: &SharedState,
    flag: Option<&str>,
) -> Result<Vec<Listener>> {
    let mut bound = Vec::new();
    for listener in &config.listeners {
        let opened = bind_one(listener, shared).await;
        bound.push(opened.map_err(|error| bind_error(listener, flag, &error))?);
    }
    Ok(bound)
}

/// Binds a listener. Asks once for a passphrase if its private key needs one.
async fn bind_one(stanza: &ListenerStanza, shared: &SharedState) -> Result<Listener, api::Error> {
    let open = || Listener::bind(ListenerSettings::from(stanza), shared.clone());

    let mut opened = open().await;
    if let Err(api::Error::Passphrase { path, .. }) = &opened
        && let Some(entered) = passphrase::ask(path).await
    {
        tls::remember_passphrase(entered.into());
        opened = open().await;
    }
    opened
}

fn bind_error(stanza: &ListenerStanza, flag: Option<&str>, error: &api::Error) -> Error {
    match (flag, error) {
        (Some(flag), api::Error::AddressInUse { address, .. }) => Error::new(format!(
            "{flag}: another process uses {address}; stop it, or give another address"
        )),
        (Some(flag), _) => Error::new(format!("{flag}: {error}")),
        (None, _) => Error::at(&stanza.location, format!("listener: {error}")),
    }
}

/// Reloads the certificates of the listeners. With a new configuration, also applies its TLS
/// settings, records them in `in_effect`, and warns of the changes that need a restart.
pub(crate) fn reload(
    servers: &[Server],
    config: Option<&Config>,
    in_effect: &mut [ListenerStanza],
) {
    // Each running listener takes its stanza out of this list, so only new listeners remain.
    let mut stanzas: Vec<_> = config.iter().flat_map(|config| &config.listeners).collect();
    for server in servers {
        let Some(running) = server.settings() else { continue };
        let address = server.address();
        let found = stanzas.iter().position(|stanza| stanza.bind == running.bind);
        let new = found.map(|index| ListenerSettings::from(stanzas.remove(index)));

        let reloaded = match new.as_ref().and_then(|new| new.tls.as_ref()) {
            Some(settings) => server.replace_tls(settings).map(|()| {
                let stanzas = in_effect.iter_mut().filter(|it| it.bind == running.bind);
                stanzas.filter_map(|it| it.tls.as_mut()).for_each(|tls| tls.clone_from(settings));
            }),
            None => server.reload(),
        };
        if let Err(error) = reloaded {
            tracing::error!(%error, "cannot reload a certificate, keeping the previous one");
        }

        match new {
            Some(new) if needs_restart(running, &new) => tracing::warn!(
                %address,
                "the listener has changed, but a reload applies only its tls_* settings other than \
                 tls_disable; restart the server to apply the others"
            ),
            None if config.is_some() => tracing::warn!(
                %address,
                "the listener is no longer in the configuration; restart the server to close it"
            ),
            _ => {}
        }
    }

    for stanza in stanzas {
        tracing::warn!("{}: the listener is new; restart the server to open it", stanza.location);
    }
}

/// Reports whether a listener has changed in more than the settings of its TLS.
fn needs_restart(running: &ListenerSettings, new: &ListenerSettings) -> bool {
    let without_tls =
        |settings: &ListenerSettings| ListenerSettings { tls: None, ..settings.clone() };
    running.tls.is_some() != new.tls.is_some() || without_tls(running) != without_tls(new)
}

/// Creates the transport for the nodes of a clustered storage. Returns `None` if neither the
/// storage nor the HA lock is clustered.
pub fn peer_transport(config: &Config) -> Result<Option<Arc<PeerTransport>>> {
    if config.raft.is_none() {
        return Ok(None);
    }
    let problem = "the other nodes need an address of this node: add a listener \"tcp\", or set \
                   cluster_addr, for example to https://node-1.example.com:8201";
    let address = config.cluster_addr.as_deref();
    let address = address.ok_or_else(|| Error::at(&config.storage.location, problem))?;
    Ok(Some(Arc::new(PeerTransport::new(address.trim_start_matches("https://")))))
}

/// Opens the cluster ports. They accept connections of a clustered storage from now on.
pub(crate) async fn open_cluster_ports(
    config: &Config,
    shared: &SharedState,
    peers: Option<Arc<PeerTransport>>,
) -> Result<Vec<ClusterPort>> {
    let mut ports = Vec::new();
    for listener in &config.listeners {
        let Some(address) = &listener.cluster_address else { continue };
        let settings = ListenerSettings::from(listener);
        let port = ClusterPort::bind(address, &settings, shared.clone(), peers.clone()).await;
        let port =
            port.map_err(|error| Error::at(&listener.location, format!("listener: {error}")))?;

        tracing::info!(address = %port.address(), "listening for other nodes");
        ports.push(port);
    }

    if ports.is_empty() && peers.is_some() {
        let problem = "the other nodes need a port of this node: set cluster_address in a listener";
        return Err(Error::at(&config.storage.location, problem));
    }
    Ok(ports)
}
