//! Finds out whether a server answers at a listener of the source's configuration.
//!
//! Only addresses of this machine are tried. The request is in plain HTTP and has no credentials.
//! A listener of Vault with TLS answers it too, with a fixed sentence.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::UnixStream,
    time::timeout,
};

const REQUEST: &[u8] = b"GET /v1/sys/seal-status HTTP/1.0\r\nHost: localhost\r\n\r\n";
/// Texts in the responses of Vault, without and with TLS.
const SIGNS: [&str; 2] = ["\"sealed\":", "Client sent an HTTP request to an HTTPS server"];
const RESPONSE_BYTES_MAX: u64 = 64 << 10;
const RESPONSE_TIME: Duration = Duration::from_secs(15);

/// Reports whether Vault answers at `HOST:PORT`, or at the path of a Unix socket.
pub(super) async fn answers(address: &str) -> bool {
    timeout(RESPONSE_TIME, ask_listener(address)).await.unwrap_or(false)
}

/// Probes a Unix socket, or each address of `HOST:PORT` that belongs to this machine.
async fn ask_listener(address: &str) -> bool {
    if address.contains('/') || !address.contains(':') {
        return ask(UnixStream::connect(address).await).await;
    }

    let Ok((host, port)) = dial::split(address) else { return false };
    // Go listens on all interfaces if the host is missing.
    let host = if host.is_empty() { "0.0.0.0" } else { host };
    let found = dial::lookup_fresh(host, port).await.into_iter().flatten();

    for socket in found.filter_map(on_this_machine).collect::<Vec<_>>() {
        if ask(dial::connect_any(&[socket]).await).await {
            return true;
        }
    }
    false
}

/// Returns the address at which this machine reaches a listener of its own.
fn on_this_machine(listener: SocketAddr) -> Option<SocketAddr> {
    let ip = match listener.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    // Only an address of this machine can be bound.
    let is_local = ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok();
    is_local.then(|| SocketAddr::new(ip, listener.port()))
}

/// Sends the request on a connection, and reports whether the response is one of Vault.
async fn ask(stream: io::Result<impl AsyncRead + AsyncWrite + Unpin>) -> bool {
    let Ok(mut stream) = stream else { return false };
    let mut response = Vec::new();
    if stream.write_all(REQUEST).await.is_ok() {
        // A listener with TLS may reset the connection after its sentence.
        stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await.ok();
    }
    let response = String::from_utf8_lossy(&response);
    SIGNS.iter().any(|sign| response.contains(sign))
}
