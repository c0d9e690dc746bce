//! Checks whether a server could start, without starting one.
//!
//! A real start, the health check of a running server (`health`) and `operator diagnose` share this
//! code. [`Prepared`] has the steps that only read, which all three run. For each step with an
//! effect, such as loading a plugin, a [`Requirement`] runs the step's code up to that effect.

#![expect(
    clippy::result_large_err,
    reason = "checks are rare, so the size of a finding costs nothing"
)]

pub(crate) mod files;
pub(crate) mod health;
mod rehearsal;
mod storage;
mod verdict;

use std::{io, net::SocketAddr, path::Path, sync::Arc};

use api::{Listener, ListenerSettings};
use cluster::PeerTransport;
use config::{Address, Bind, Config};
use external::ExternalPlugins;
use node::{JoinSettings, Node};
use plugin_host::PluginSpec;
use rustix::fs::{Access, access};
use seal::{ConfiguredSeal, Protection, StoredKeys};
use tokio::net::TcpSocket;

use crate::{Error, Result, join, key_vault, listeners, plugins, seals, setup};

/// What a start derives from its configuration before it opens a provider.
pub(crate) struct Prepared {
    /// The transport of a clustered storage.
    pub(crate) peers: Option<Arc<PeerTransport>>,
    pub(crate) programs: ExternalPlugins,
    pub(crate) join: JoinSettings,
}

impl Prepared {
    pub(crate) fn read(config: &Config) -> Result<Self> {
        seals::names(config)?;
        Ok(Self {
            peers: listeners::peer_transport(config)?,
            programs: plugins::external(config)?,
            join: join::settings(config)?,
        })
    }
}

/// Something that a start needs besides its providers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Requirement {
    /// The settings that the parser does not check.
    Settings,
    /// The files, checksums and grants of the provider plugins.
    Plugins,
    /// The TLS files and the settings of the listeners.
    Listeners,
    /// The audit devices and the PID file.
    Outputs,
}

impl Requirement {
    /// All requirements.
    pub const ALL: [Self; 4] = [Self::Settings, Self::Plugins, Self::Listeners, Self::Outputs];

    /// Returns the error that a start would meet. Blocks the thread, and runs no plugin.
    pub fn check(self, config: &Config) -> Result {
        match self {
            Self::Settings => Prepared::read(config).map(drop),
            Self::Plugins => check_plugins(config),
            Self::Listeners => check_listeners(config),
            Self::Outputs => check_outputs(config),
        }
    }
}

/// Fails if a server that starts with these seals could not unseal the stored keys.
pub async fn try_unseal(seals: Vec<ConfiguredSeal>, keys: &StoredKeys) -> Result {
    let cause = match Protection::new(seals).try_start(keys).await {
        Ok(()) => return Ok(()),
        Err(seal::Error::Seal(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Error::new(format!("the server would stay sealed: {cause}")))
}

fn check_plugins(config: &Config) -> Result {
    for spec in plugins::specs(config)? {
        // The check would create the directory of the cache.
        let spec = PluginSpec { code_cache: None, ..spec };
        if let Some(source) = plugin_host::check_file(&spec).into_iter().next() {
            let PluginSpec { kind, name, path, .. } = spec;
            return Err(Error::of(plugin_host::Error::Load { kind, name, path, source }));
        }
    }

    for (program, checked) in external::check_seals(config).map_err(Error::new)? {
        if config.seals.iter().any(|seal| seal.stanza.label == program.name) {
            checked.map_err(Error::new)?;
        }
    }
    Ok(())
}

fn check_listeners(config: &Config) -> Result {
    for stanza in &config.listeners {
        let mut settings = ListenerSettings::from(stanza);
        let needs_download =
            stanza.key_vault.as_ref().is_some_and(|it| key_vault::cached(it).is_none());
        // The check omits TLS if a start would first download the certificate, or if reading a file
        // would use up a pipe.
        if needs_download || files::of_listener(stanza).iter().any(|it| files::is_pipe(it)) {
            settings.tls = None;
        }

        Listener::check(&settings)
            .map_err(|error| Error::at(&stanza.location, format!("listener: {error}")))?;
    }
    Ok(())
}

fn check_outputs(config: &Config) -> Result {
    if let Some(path) = &config.pid_file {
        // A start creates only the PID file itself, but all missing directories of an audit file.
        check_writable("the pid_file", path, 1)?;
    }

    for stanza in &config.audit {
        let file = setup::declared_device(stanza).inspect();
        let file = file.map_err(|error| Error::new(format!("audit {:?}: {error}", stanza.path)))?;
        if let Some(path) = file {
            check_writable("the audit file", &path, usize::MAX)?;
        }
    }
    Ok(())
}

/// Fails unless a file can be written. `name` describes the file in the error.
///
/// `levels` is the number of path segments that the writer creates if they are missing; 1 means
/// only the file. The nearest existing path within these levels must be writable.
fn check_writable(name: &str, path: &Path, levels: usize) -> Result {
    let absolute = std::path::absolute(path).unwrap_or_default();
    let candidates = absolute.ancestors().take(levels.saturating_add(1));
    let mut results = candidates.map(|it| access(it, Access::WRITE_OK).map_err(io::Error::from));

    let is_missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let problem = match results.find(|result| !result.as_ref().is_err_and(is_missing)) {
        _ if path.is_dir() => "it is a directory".to_owned(),
        None => "its directory does not exist".to_owned(),
        Some(Err(error)) => error.to_string(),
        Some(Ok(())) => return Ok(()),
    };
    Err(Error::new(format!("cannot write {name} {}: {problem}", path.display())))
}

/// Fails if a listener of `config` could not bind its address after a restart. `started` is the
/// configuration of the running server.
fn check_addresses(config: &Config, started: &Config, node: &Node) -> Result {
    if config.listeners.is_empty() && !started.listeners.is_empty() {
        return Err(Error::new("the configuration has no listener"));
    }

    let has_cluster_ports = node.has_ha() && !config.disable_clustering;
    for stanza in &config.listeners {
        let mut all = Vec::from_iter(stanza.cluster_address.as_ref().filter(|_| has_cluster_ports));
        match &stanza.bind {
            Bind::Unix(socket) => check_writable("the socket", &socket.path, 1)?,
            Bind::Tcp(address) => all.insert(0, address),
        }

        for address in all {
            // The running server holds its own ports, so only the host can be tested.
            let port = if listens_on(started, address.port) { 0 } else { address.port };
            try_bind(&Address { port, ..address.clone() }).map_err(|error| {
                Error::at(&stanza.location, format!("cannot listen on {address}: {error}"))
            })?;
        }
    }
    Ok(())
}

/// Reports whether a listener of the configuration has this port, for the API or for the cluster.
fn listens_on(config: &Config, port: u16) -> bool {
    config.listeners.iter().any(|it| {
        matches!(&it.bind, Bind::Tcp(own) if own.port == port)
            || it.cluster_address.as_ref().is_some_and(|own| own.port == port)
    })
}

/// Binds the first possible IP address of a host, as a listener does. The socket never listens, so
/// it does not disturb a server that starts at the same time. Blocks the thread.
pub fn try_bind(address: &Address) -> io::Result<()> {
    let open = |address: SocketAddr| {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)
    };

    let mut result = Err(io::ErrorKind::NotFound.into());
    for candidate in address.resolve().map_err(|_| io::ErrorKind::NotFound)? {
        result = result.or_else(|_| open(candidate));
    }
    result
}
