//! Addresses of listeners (`host:port`) and of nodes (URLs).

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket},
};

use rustix::io::Errno;

/// Host and port of a listener.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Address {
    /// Host name or IP address to listen on, without brackets. If empty, all interfaces.
    pub host: String,
    /// TCP port to listen on. 0 means any free port.
    pub port: u16,
}

impl Address {
    /// Parses an address such as `127.0.0.1:8200`, `[::1]:8200`, `localhost:8200` or `:8200`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let error =
            |why: &str| format!("{why}; write host:port like 127.0.0.1:8200, not \"{text}\"");
        if text.contains("{{") {
            return Err(error("templates are not supported here"));
        }
        if text.contains("://") {
            return Err(error("this address takes no scheme"));
        }

        let (host, port) = text.rsplit_once(':').ok_or_else(|| error("the port is missing"))?;
        let port = port.parse().map_err(|_| error("the port must be a number up to 65535"))?;
        let host = match host.strip_prefix('[') {
            Some(inner) => {
                let inner = inner.strip_suffix(']').unwrap_or_default();
                let ip = inner.split_once('%').map_or(inner, |(ip, _zone)| ip).parse::<IpAddr>();
                ip.map_err(|_| error("the text in brackets is not an IPv6 address"))?;
                inner
            }
            None if host.contains(':') => return Err(error("an IPv6 address needs brackets")),
            None if host.contains(['/', ' ', '[', ']']) => {
                return Err(error("the host is not a valid name"));
            }
            None => host,
        };
        Ok(Self { host: host.to_owned(), port })
    }

    /// Returns the socket addresses to bind. Blocks while it resolves a host name.
    ///
    /// As in Go, an empty host or `::` means all interfaces, also on a kernel without IPv6.
    pub fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        self.resolve_with(|| {
            let error = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).err();
            error.and_then(|error| Errno::from_io_error(&error)) != Some(Errno::AFNOSUPPORT)
        })
    }

    /// Implements [`resolve`](Self::resolve). `has_ipv6` reports whether the kernel supports IPv6.
    fn resolve_with(&self, has_ipv6: fn() -> bool) -> io::Result<Vec<SocketAddr>> {
        let host = if self.host.is_empty() { "::" } else { self.host.as_str() };
        if host.parse::<Ipv6Addr>().is_ok_and(|ip| ip.is_unspecified()) && !has_ipv6() {
            return Ok(vec![SocketAddr::from((Ipv4Addr::UNSPECIFIED, self.port))]);
        }
        Ok((host, self.port).to_socket_addrs()?.collect())
    }

    /// Returns the address with the next port, or `None` after port 65535. Port 0 stays 0.
    pub(crate) fn next_port(&self) -> Option<Self> {
        let port = match self.port {
            0 => 0,
            port => port.checked_add(1)?,
        };
        Some(Self { host: self.host.clone(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", bracketed(&self.host), self.port)
    }
}

/// Checks a node's URL for clients and removes a trailing slash.
pub(crate) fn api_addr(text: &str) -> Result<String, String> {
    let (scheme, authority) = split_url(text)?;
    Ok(format!("{scheme}://{authority}"))
}

/// Checks a node's URL for other nodes, or its `host:port`. Sets the scheme `https` and, if it is
/// missing, the port 8201.
pub(crate) fn cluster_addr(text: &str) -> Result<String, String> {
    let text = text.trim();
    let has_scheme = text.contains("://");
    let url = if has_scheme { text.to_owned() } else { format!("https://{text}") };
    let (_, authority) = split_url(&url)?;
    match has_port(authority) {
        true => Ok(format!("https://{authority}")),
        false => Ok(format!("https://{authority}:8201")),
    }
}

/// Repairs a node's URL that is invalid here, but that Vault tolerates: one with a path, with
/// another or no scheme, or without a host. Returns `None` if no repair is possible.
pub(crate) fn repaired(text: &str) -> Option<String> {
    let (scheme, rest) = text.trim().split_once("://").unwrap_or(("", text.trim()));
    let authority = rest.split(['/', '?', '#']).next()?;
    let authority = match Address::parse(authority) {
        Ok(address) if address.host.is_empty() => format!("127.0.0.1:{}", address.port),
        Ok(address) => address.to_string(),
        Err(_) if scheme.is_empty() => return None,
        Err(_) => authority.to_owned(),
    };
    let scheme = if scheme.eq_ignore_ascii_case("http") { "http" } else { "https" };
    Some(format!("{scheme}://{authority}"))
}

/// Returns a URL with the host of `url`, and with the given scheme and port.
pub(crate) fn same_host(url: &str, scheme: &str, port: u16) -> Option<String> {
    let (_, authority) = split_url(url).ok()?;
    let host = match has_port(authority) {
        true => authority.rsplit_once(':')?.0,
        false => authority,
    };
    Some(format!("{scheme}://{host}:{port}"))
}

/// Returns the URL of a listener at this address. If the listener has no specific address, this is
/// an address for clients on the same machine.
pub(crate) fn local_url(address: &Address, scheme: &str) -> String {
    let is_specific = !matches!(address.host.as_str(), "" | "0.0.0.0" | "::");
    let host = if is_specific { bracketed(&address.host) } else { "127.0.0.1".to_owned() };
    format!("{scheme}://{host}:{}", address.port)
}

/// Splits a URL into its scheme and `host[:port]`. Refuses URLs with more parts.
fn split_url(text: &str) -> Result<(&str, &str), String> {
    let error = |why: &str| {
        format!("{why}; write a URL like https://vault.example.com:8200, not \"{text}\"")
    };
    if text.contains("{{") {
        return Err(error("templates are not supported here"));
    }

    // A variable from a file with CRLF line ends has a carriage return at its end.
    let (scheme, rest) =
        text.trim().split_once("://").ok_or_else(|| error("the https:// is missing"))?;
    if !matches!(scheme, "http" | "https") {
        return Err(error("it must begin with https:// or http://"));
    }

    let authority = rest.strip_suffix('/').unwrap_or(rest);
    if authority.is_empty() || authority.starts_with(':') {
        return Err(error("the host is missing"));
    }
    if authority.contains(|c: char| c.is_whitespace() || matches!(c, '/' | '?' | '#' | '@')) {
        return Err(error("only a host and a port may follow"));
    }
    if has_port(authority) {
        let host = Address::parse(authority)?.host;
        if authority.starts_with('[') && host.parse::<Ipv6Addr>().is_err() {
            return Err(error("the text in brackets is not an IPv6 address"));
        }
    }
    Ok((scheme, authority))
}

/// Reports whether `host[:port]` has a port. A colon inside the brackets of an IPv6 address does
/// not count.
fn has_port(authority: &str) -> bool {
    authority.rsplit_once(':').is_some_and(|(_, port)| !port.contains(']'))
}

fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

#[cfg(test)]
mod tests;
