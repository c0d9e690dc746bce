//! Host name lookups and outgoing TCP connections.
//!
//! [`connect`] tries every address of a name, and uses the last known addresses while DNS is slow
//! or down. Limit it with [`timeout`], which does not count the time of lookups. Storage backends,
//! HA locks and seals connect with [`Resolver::ForProviders`]. An [`Abortable`] connection sends
//! nothing after its caller has given up.

mod abortable;
mod attempts;
#[cfg(feature = "http")]
pub mod http;
mod lookup;
mod time_limit;

use std::{io, net::SocketAddr, time::Duration};

use tokio::net::TcpStream;

pub use crate::{
    abortable::{Abortable, OnClose, ResetHandle, WRITE_DELAY_MAX},
    attempts::{first_host, first_success},
    lookup::{Resolver, lookup, lookup_fresh},
    time_limit::timeout,
};

/// Head start of each address over the next one, as RFC 8305 recommends.
const HEAD_START: Duration = Duration::from_millis(250);
/// Maximum number of sockets that one call opens at the same time.
const SOCKETS_MAX: usize = 16;

impl Resolver {
    /// Connects to a host name or an IP address.
    pub async fn connect(self, host: &str, port: u16) -> io::Result<TcpStream> {
        connect_any(&self.lookup(host, port).await?).await
    }

    /// Connects to an address of the form `host:port`.
    pub async fn connect_to(self, address: &str) -> io::Result<TcpStream> {
        let (host, port) = split(address)?;
        self.connect(host, port).await
    }
}

/// Connects to a host name or an IP address, with the standard resolver.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    Resolver::Standard.connect(host, port).await
}

/// Connects to an address of the form `host:port`, with the standard resolver.
pub async fn connect_to(address: &str) -> io::Result<TcpStream> {
    Resolver::Standard.connect_to(address).await
}

/// Connects to the address that accepts first. If all fail, returns the error of the last one.
pub async fn connect_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let attempts = addresses.iter().copied().map(TcpStream::connect).collect();
    let connected = first_success(attempts, HEAD_START, SOCKETS_MAX).await;
    connected.map_err(|mut errors| errors.pop().unwrap_or_else(lookup::no_address))
}

/// Splits `host:port`.
pub fn split(address: &str) -> io::Result<(&str, u16)> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts.ok_or_else(|| {
        io::Error::new(io::ErrorKind::InvalidInput, "the address must have the form host:port")
    })
}
