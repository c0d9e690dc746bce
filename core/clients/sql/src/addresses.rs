//! Logs in to a database whose host name has several IP addresses.

use std::{io, net::IpAddr, time::Duration};

use dial::Resolver;

/// Head start of the login at one address over the login at the next one.
const HEAD_START: Duration = Duration::from_secs(1);
/// Maximum number of logins that one call runs at the same time.
const LOGINS_MAX: usize = 8;

/// Calls `log_in` for the addresses of a host, for drivers that open their sockets themselves.
/// Returns the first success or the last failure. The outer error is that of the DNS lookup.
///
/// `log_in` gets `None` if the driver must use `host` itself: for a Unix socket, and for an IPv6
/// address, whose zone an `IpAddr` cannot hold.
pub async fn log_in_at_any<T, E, F: Future<Output = Result<T, E>>>(
    resolver: Resolver,
    host: &str,
    log_in: impl Fn(Option<IpAddr>) -> F,
) -> io::Result<Result<T, E>> {
    if host.starts_with('/') || host.contains(':') {
        return Ok(log_in(None).await);
    }

    let addresses = resolver.lookup(host, 0).await?;
    let logins = addresses.into_iter().map(|address| log_in(Some(address.ip()))).collect();
    match dial::first_success(logins, HEAD_START, LOGINS_MAX).await {
        Ok(session) => Ok(Ok(session)),
        Err(mut errors) => errors.pop().map(Err).ok_or_else(|| io::ErrorKind::NotFound.into()),
    }
}
