//! Connections whose TLS server name differs from the host of the server.
//!
//! `reqwest` takes one name from the URL for the connection, the proxy and the TLS handshake. So the
//! URL gets the server name, and the client's resolver leads that name to the real host.
//!
//! Behind a proxy, the resolver opens the tunnel itself. `reqwest` accepts no open connection, so it
//! gets a loopback address that relays one connection into the tunnel. TLS stays end to end.

use std::{
    future::ready,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use dial::{Resolver, http::DialSettings};
use http::Uri;
use hyper_util::{
    client::{
        legacy::connect::proxy::{SocksV4, SocksV5, Tunnel},
        proxy::matcher::Matcher,
    },
    rt::TokioIo,
};
use plugin_api::{Error, Result};
use reqwest::{ClientBuilder, Url};
use tls::{Identity, Verification};
use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional},
    net::TcpListener,
    time::timeout,
};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};
use tower::{Service, service_fn};

use crate::{Proxies, client::creation_error};

/// Time after which a relay closes a tunnel that the client has not used.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Makes a client reach the host of `url`, with the DNS name `name` in the TLS handshake. Also
/// returns the URL that requests must use. Their `Host` header should keep the real host.
///
/// The caller must not give the builder a proxy. `verification` and `identity` apply only to the
/// connection to a proxy with an `https` URL.
pub fn with_server_name(
    builder: ClientBuilder,
    resolver: Resolver,
    name: &str,
    url: &Url,
    proxies: &Proxies,
    (verification, identity): (Verification, Option<Identity>),
) -> Result<(ClientBuilder, Url)> {
    let mut named = url.clone();
    named
        .set_host(Some(name))
        .map_err(|_| Error::config(format!("{name:?} is not a TLS server name")))?;

    let host = url.host_str().unwrap_or_default();
    let Some(proxy) = proxies.for_url(url).cloned() else {
        return Ok((builder.dial_host(resolver, host), named));
    };

    let port = url.port_or_known_default().unwrap_or_default();
    let target: Uri = format!("https://{host}:{port}").parse().map_err(creation_error)?;
    let config = tls::client_config(verification, identity).map_err(creation_error)?;
    let tls = TlsConnector::from(Arc::new(config));

    // A port in the URL would replace that of the relay.
    named.set_port(None).map_err(|()| creation_error("the URL has no host"))?;
    let open = move |_| open_tunnel(resolver, proxy.clone(), tls.clone(), target.clone());
    Ok((builder.dial_addresses(open), named))
}

/// Opens a tunnel through a proxy, and returns the address of its relay.
async fn open_tunnel(
    resolver: Resolver,
    proxy: Url,
    tls: TlsConnector,
    target: Uri,
) -> io::Result<Vec<SocketAddr>> {
    let host = proxy.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let tcp = resolver.connect(host, proxy.port_or_known_default().unwrap_or_default()).await?;
    tcp.set_nodelay(true)?;

    if proxy.scheme() != "https" {
        return relay(handshake(tcp, &proxy, target).await?).await;
    }

    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let encrypted = tls.connect(name, tcp).await?;
    relay(handshake(encrypted, &proxy, target).await?).await
}

/// Asks the proxy at the other end of a stream to connect it to the target.
async fn handshake<S>(stream: S, proxy: &Url, target: Uri) -> io::Result<S>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    // The matcher decodes the credentials in the URL, as it does for `reqwest`.
    let route = Matcher::builder().all(proxy.as_str()).build().intercept(&target);
    let route = route.ok_or_else(|| io::Error::other("the URL of the proxy is invalid"))?;
    let address = route.uri().clone();

    // The proxy clients of hyper take a connector, so this one hands out the open stream once.
    let mut stream = Some(TokioIo::new(stream));
    let connector = service_fn(move |_: Uri| {
        ready(stream.take().ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected)))
    });

    let opened = match proxy.scheme() {
        "socks4a" => SocksV4::new(address, connector).call(target).await.map_err(io::Error::other),
        "socks5h" => {
            let mut socks = SocksV5::new(address, connector);
            if let Some((user, password)) = route.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            socks.call(target).await.map_err(io::Error::other)
        }
        _ => {
            let mut tunnel = Tunnel::new(address, connector);
            if let Some(header) = route.basic_auth() {
                tunnel = tunnel.with_auth(header.clone());
            }
            tunnel.call(target).await.map_err(io::Error::other)
        }
    };
    opened.map(TokioIo::into_inner)
}

/// Returns a loopback address whose first connection continues in the tunnel.
async fn relay<S>(mut tunnel: S) -> io::Result<Vec<SocketAddr>>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;

    // The task keeps the port until it ends, so that no other process can get the request.
    tokio::spawn(async move {
        let (mut client, _) = timeout(ACCEPT_TIMEOUT, listener.accept()).await??;
        client.set_nodelay(true)?;
        copy_bidirectional(&mut client, &mut tunnel).await
    });
    Ok(vec![address])
}
