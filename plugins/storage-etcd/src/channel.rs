//! Opens the gRPC channel to one etcd member, over TCP or TLS.
//!
//! The TLS of the gRPC library refuses certificates that the rest of the server accepts, so this
//! file makes the TLS connection itself.

use std::{
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use hyper_util::rt::TokioIo;
use plugin_api::{Error, ErrorKind, Result};
use tls::{Identity, Trust, Verification};
use tokio::{net::TcpStream, sync::OnceCell, task::spawn_blocking};
use tokio_rustls::{TlsConnector, client::TlsStream, rustls::pki_types::ServerName};
use tonic::transport::{Channel, Endpoint, Uri};

use crate::config::Tls;

/// Timeout for opening a connection to an etcd member, and for its TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval of the pings that detect a dead connection. etcd permits one ping in 5 s.
const PING_INTERVAL: Duration = Duration::from_secs(6);
/// Maximum time until an etcd member answers a keep-alive ping.
const PING_TIMEOUT: Duration = Duration::from_secs(9);
/// Port of an `http` URL without a port.
const HTTP_PORT: u16 = 80;
/// Port of an `https` URL without a port.
const HTTPS_PORT: u16 = 443;

/// Returns a channel to the etcd member at `url`. The channel connects at its first request.
/// `shared` keeps the TLS settings for all channels.
pub(crate) async fn open(
    url: &str,
    files: &Tls,
    shared: &OnceCell<TlsConnector>,
) -> Result<Channel> {
    let Some(authority) = url.strip_prefix("https://") else { return plain_channel(url) };

    let connector = shared.get_or_try_init(|| load_connector(files.clone())).await?;
    tls_channel(url, authority, connector.clone())
}

fn plain_channel(url: &str) -> Result<Channel> {
    let is_used = Arc::new(AtomicBool::new(false));
    let service = tower::service_fn(move |uri: Uri| {
        let connecting = async move { connect_tcp(&uri, HTTP_PORT).await.map(TokioIo::new) };
        only_once(is_used.clone(), connecting)
    });
    Ok(endpoint(url)?.connect_with_connector_lazy(service))
}

/// Returns a channel over TLS. `authority` is the part of `url` after the scheme.
fn tls_channel(url: &str, authority: &str, connector: TlsConnector) -> Result<Channel> {
    let origin = endpoint(url)?.uri().clone();
    // With the scheme `https`, the library would add its own TLS to the connection.
    let endpoint = endpoint(&format!("http://{authority}"))?.origin(origin);

    let is_used = Arc::new(AtomicBool::new(false));
    let service = tower::service_fn(move |uri: Uri| {
        only_once(is_used.clone(), connect_tls(uri, connector.clone()))
    });
    Ok(endpoint.connect_with_connector_lazy(service))
}

/// Runs `connecting`, but fails if the channel has connected before. This keeps the gRPC library
/// from reconnecting by itself, which would skip the check of the cluster ID.
async fn only_once<T>(
    is_used: Arc<AtomicBool>,
    connecting: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    if is_used.load(Ordering::Relaxed) {
        return Err(io::Error::other("the connection was closed"));
    }
    connecting.await.inspect(|_| is_used.store(true, Ordering::Relaxed))
}

fn endpoint(url: &str) -> Result<Endpoint> {
    let endpoint = Endpoint::from_shared(url.to_owned()).map_err(|_malformed| {
        Error::config("the setting \"address\" has a malformed URL; write https://HOST:2379")
    })?;
    Ok(endpoint
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        // etcd closes connections with pings that are sent without a request.
        .keep_alive_while_idle(false))
}

async fn connect_tls(
    uri: Uri,
    connector: TlsConnector,
) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let socket = connect_tcp(&uri, HTTPS_PORT).await?;
    dial::timeout(CONNECT_TIMEOUT, connector.connect(name, socket)).await?.map(TokioIo::new)
}

async fn connect_tcp(uri: &Uri, default_port: u16) -> io::Result<TcpStream> {
    let host = uri.host().unwrap_or_default();
    let port = uri.port_u16().unwrap_or(default_port);
    let connecting = dial::Resolver::ForProviders.connect(host, port);
    let socket = dial::timeout(CONNECT_TIMEOUT, connecting).await??;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Runs [`connector`] on a thread that may block.
async fn load_connector(files: Tls) -> Result<TlsConnector> {
    spawn_blocking(move || connector(files)).await.map_err(|error| {
        Error::new(ErrorKind::Panicked, format!("cannot read the TLS files: {error}"))
    })?
}

/// Reads the TLS files, and returns the settings of a connection. This function blocks.
fn connector(files: Tls) -> Result<TlsConnector> {
    let trust = match &files.ca_file {
        Some(path) => {
            Trust::from_file(path).map_err(|error| unusable("tls_ca_file", path, &error))?
        }
        None => Trust::system()
            .map_err(|error| Error::config(format!("\"tls_ca_file\" is not set, and {error}")))?,
    };

    // `unusable` gets these names for its messages. `None` means that the key has no passphrase.
    let settings = ["tls_cert_file", "tls_key_file"];
    let identity = files.identity.map(|identity| {
        Identity::watch_files((identity.cert_file, identity.key_file), None, settings, unusable)
    });

    let mut config = tls::client_config(Verification::Full(trust), identity.transpose()?)
        .map_err(|error| Error::config(format!("TLS cannot be used: {error}")))?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

fn unusable(setting: &str, path: &Path, error: &tls::Error) -> Error {
    Error::config(format!("cannot use the \"{setting}\" {}: {error}", path.display()))
}
