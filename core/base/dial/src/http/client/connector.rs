//! Opens the connections of the client: TCP, a tunnel through a proxy, and TLS.

use std::{
    future::{Ready, ready},
    io,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Uri, header::USER_AGENT};
use hyper_util::{
    client::legacy::connect::proxy::{SocksV4, SocksV5, Tunnel},
    rt::TokioIo,
};
use reqwest::Url;
use socket2::{SockRef, TcpKeepalive};
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{ClientConfig, pki_types::ServerName},
};
use tower::{BoxError, Service};

use super::{
    AGENT, ClientOptions, Login,
    stream::{Layers, Protocol, Stream},
};
use crate::Abortable;

/// Time limit for a connection, with its tunnel and the TLS handshake, but without the lookup.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Silence after which the kernel tests a connection, and the time between two tests.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The service with which the pool of `hyper-util` opens a connection to an origin.
#[derive(Clone)]
pub(super) struct Connector(pub(super) Arc<ClientOptions>);

/// The route to a service: direct, or through the proxy with this URL.
pub(super) enum Route {
    Direct,
    /// The proxy reads each request, and forwards it.
    Forwarded(Url),
    /// The proxy passes on the bytes of the connection.
    Tunneled(Url),
}

/// Hands an open connection to the proxy protocols of `hyper-util`, which expect a connector.
struct Opened(Option<Layers>);

impl Route {
    /// Returns the route for a URL. Only an HTTP proxy can forward requests, and only plain ones.
    pub(super) fn to(url: &Url, options: &ClientOptions) -> Self {
        let Some(proxy) = (options.proxy)(url) else { return Self::Direct };

        match (url.scheme(), proxy.scheme()) {
            ("http", "http" | "https") => Self::Forwarded(proxy),
            _ => Self::Tunneled(proxy),
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, origin: Uri) -> Self::Future {
        let options = Arc::clone(&self.0);
        Box::pin(async move {
            let origin = Url::parse(&origin.to_string())?;
            let connecting = crate::timeout(CONNECT_TIMEOUT, connect(&options, &origin));
            connecting.await.map_err(io::Error::from)?.map(TokioIo::new)
        })
    }
}

/// Opens a TCP connection to the first hop, and adds the layers that the route needs: TLS to the
/// proxy, a tunnel, and TLS to the origin.
async fn connect(options: &ClientOptions, origin: &Url) -> Result<Stream, BoxError> {
    let route = Route::to(origin, options);
    let first_hop = match &route {
        Route::Direct => origin,
        Route::Forwarded(proxy) | Route::Tunneled(proxy) => proxy,
    };

    let socket = open_socket(options, first_hop).await?;
    let reset = socket.reset_handle();
    let mut protocol = Protocol::Http1;
    let mut layers: Layers = Box::new(socket);

    match &route {
        Route::Direct => {}
        Route::Forwarded(proxy) => {
            layers = secure_proxy(options, proxy, layers).await?;
            protocol = Protocol::Http1ToProxy;
        }
        Route::Tunneled(proxy) => {
            layers = secure_proxy(options, proxy, layers).await?;
            layers = tunnel(proxy, origin, layers).await?;
        }
    }

    if origin.scheme() == "https" {
        let session = handshake(Arc::clone(&options.tls), origin, layers).await?;
        if session.get_ref().1.alpn_protocol() == Some(b"h2".as_slice()) {
            protocol = Protocol::Http2;
        }
        layers = Box::new(session);
    }
    Ok(Stream { layers, reset, protocol })
}

async fn open_socket(options: &ClientOptions, url: &Url) -> io::Result<Abortable> {
    let port = port(url)?;
    let mut addresses = (options.addresses)(host(url)).await?;
    addresses.iter_mut().for_each(|address| address.set_port(port));

    let stream = crate::connect_any(&addresses).await?;
    stream.set_nodelay(true)?;
    let keep_alive = TcpKeepalive::new().with_time(KEEP_ALIVE).with_interval(KEEP_ALIVE);
    SockRef::from(&stream).set_tcp_keepalive(&keep_alive)?;
    Abortable::new(stream, options.delay_max)
}

/// Adds TLS to the connection to a proxy, if its URL asks for that.
async fn secure_proxy(options: &ClientOptions, proxy: &Url, layers: Layers) -> io::Result<Layers> {
    if proxy.scheme() != "https" {
        return Ok(layers);
    }

    // The requests to a proxy use HTTP/1.1.
    let mut tls = ClientConfig::clone(&options.tls);
    tls.alpn_protocols.clear();
    Ok(Box::new(handshake(Arc::new(tls), proxy, layers).await?))
}

async fn handshake(
    tls: Arc<ClientConfig>,
    url: &Url,
    layers: Layers,
) -> io::Result<TlsStream<Layers>> {
    let name = ServerName::try_from(host(url)).map_err(io::Error::other)?;
    TlsConnector::from(tls).connect(name, layers).await
}

/// Asks a proxy for a connection to `origin`. The proxy looks up the name.
async fn tunnel(proxy: &Url, origin: &Url, layers: Layers) -> Result<Layers, BoxError> {
    let target = format!("https://{}:{}", origin.host_str().unwrap_or_default(), port(origin)?);
    let target: Uri = target.parse()?;
    let opened = Opened(Some(layers));
    let login = Login::of(proxy);

    let tunneled = match proxy.scheme() {
        "socks4a" => SocksV4::new(Uri::default(), opened).call(target).await?,
        "socks5h" => {
            let mut socks = SocksV5::new(Uri::default(), opened);
            if let Some(Login { user, password }) = login {
                socks = socks.with_auth(user, password);
            }
            socks.call(target).await?
        }
        _ => {
            let headers = HeaderMap::from_iter([(USER_AGENT, HeaderValue::from_static(AGENT))]);
            let mut tunnel = Tunnel::new(Uri::default(), opened).with_headers(headers);
            if let Some(login) = login {
                tunnel = tunnel.with_auth(login.header()?);
            }
            tunnel.call(target).await?
        }
    };
    Ok(tunneled.into_inner())
}

/// Returns the host of a URL, without the brackets of an IPv6 address.
fn host(url: &Url) -> String {
    url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned()
}

fn port(url: &Url) -> io::Result<u16> {
    url.port_or_known_default().ok_or_else(|| io::Error::other("the URL has no port"))
}

impl Service<Uri> for Opened {
    type Response = TokioIo<Layers>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.0.take().map(TokioIo::new).ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}
