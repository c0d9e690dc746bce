//! Settings that make `reqwest` connect like the rest of this crate.
//!
//! `reqwest` accepts no sockets from outside. It tries IPv4 and IPv6 in parallel, 300 ms apart, and
//! divides its connect timeout among the addresses of each family. That timeout includes the lookup.
//!
//! Requests that write to a storage use an [`AbortingClient`] instead.

mod client;

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    sync::LazyLock,
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use reqwest::{
    Client, ClientBuilder,
    dns::{Addrs, Name, Resolve, Resolving},
};
use tower::{BoxError, ServiceBuilder};

pub use self::client::{AbortingClient, ClientOptions, FindAddresses, FindProxy, SendError};
use crate::Resolver;

#[cfg(test)]
mod tests;

/// Ratio of the connect timeout that `reqwest` gets to the one that the caller has asked for. Only
/// the timeout of `reqwest` includes the lookup, so it must be longer.
const TIMEOUT_FACTOR: u8 = 4;

/// Whether the IPv6 sockets of this system can use IPv4-mapped addresses.
static CAN_MAP: LazyLock<bool> =
    LazyLock::new(|| UdpSocket::bind((Ipv4Addr::LOCALHOST.to_ipv6_mapped(), 0)).is_ok());

/// Returns a builder for a client that resolves names with [`lookup`](crate::lookup). It ignores the
/// proxy variables, because `reqwest` has other rules for them than `outbound::Proxies`.
pub fn builder() -> ClientBuilder {
    Client::builder().no_proxy().dial_resolver(Resolver::Standard)
}

/// Connection settings of a [`builder`].
pub trait DialSettings: Sized {
    /// Limits the time for a connection, with the TLS handshake but without the lookup.
    fn dial_timeout(self, limit: Duration) -> Self;

    /// Connects only to the addresses that `find` returns for a name. Port 0 means the URL's port.
    fn dial_addresses<F>(self, find: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static;

    /// Looks up names with this resolver.
    fn dial_resolver(self, resolver: Resolver) -> Self {
        self.dial_addresses(move |host| async move { resolver.lookup(&host, 0).await })
    }

    /// Connects to `host`, so that the name in the URL is only the TLS server name.
    fn dial_host(self, resolver: Resolver, host: &str) -> Self {
        let host = host.to_owned();
        self.dial_addresses(move |_| {
            let host = host.clone();
            async move { resolver.lookup(&host, 0).await }
        })
    }
}

impl DialSettings for ClientBuilder {
    fn dial_timeout(self, limit: Duration) -> Self {
        let layer = ServiceBuilder::new().map_future(move |connecting| within(limit, connecting));
        self.connector_layer(layer).connect_timeout(limit.saturating_mul(TIMEOUT_FACTOR.into()))
    }

    fn dial_addresses<F>(self, find: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    {
        self.dns_resolver(AddressSource(move |host| find(host).boxed()))
    }
}

async fn within<T>(
    limit: Duration,
    connecting: impl Future<Output = Result<T, BoxError>>,
) -> Result<T, BoxError> {
    crate::timeout(limit, connecting).await.map_err(io::Error::from)?
}

/// Adapts a lookup function to the resolver interface of `reqwest`.
struct AddressSource<F>(F);

impl<F> Resolve for AddressSource<F>
where
    F: Fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> + Send + Sync,
{
    fn resolve(&self, name: Name) -> Resolving {
        let finding = (self.0)(name.as_str().to_owned());
        Box::pin(async move { Ok(Box::new(arrange(finding.await?).into_iter()) as Addrs) })
    }
}

/// Rewrites a list of addresses, so that `reqwest` tries all of them within our timeout.
///
/// `reqwest` tries one address of each family at a time. So the IPv4 addresses after the first
/// become IPv4-mapped IPv6 addresses. The first one then has the whole timeout, while the others
/// are tried in parallel to it.
fn arrange(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    for address in addresses.iter_mut().filter(|address| address.is_ipv4()).skip(1) {
        if let SocketAddr::V4(plain) = *address
            && *CAN_MAP
        {
            address.set_ip(plain.ip().to_ipv6_mapped().into());
        }
    }

    // `reqwest` divides its timeout, which is `TIMEOUT_FACTOR` times ours, among the addresses of a
    // family. Repeating the list shortens each attempt by the same factor.
    let (ipv4, ipv6): (Vec<SocketAddr>, _) = addresses.iter().partition(|it| it.is_ipv4());
    for family in [ipv4, ipv6].iter().filter(|family| family.len() > 1) {
        addresses.extend(family.repeat(usize::from(TIMEOUT_FACTOR - 1)));
    }
    addresses
}
