//! Name resolution for plugins, and the IP addresses that no grant can allow.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

/// Returns the addresses of a granted host that a plugin may reach, with port 0. Fails with
/// `PermissionDenied` if the host has only other addresses.
pub(crate) async fn resolve(host: String) -> io::Result<Vec<SocketAddr>> {
    // The URL parser converts an international name to ASCII.
    let url = reqwest::Url::parse(&format!("http://{host}")).ok();
    let ascii = url.as_ref().and_then(reqwest::Url::domain).unwrap_or(&host);

    let found = dial::Resolver::ForProviders.lookup(ascii, 0).await?;
    let found = found.iter().map(|address| SocketAddr::new(address.ip().to_canonical(), 0));
    let (denied, allowed): (Vec<_>, Vec<_>) = found.partition(|address| is_denied(address.ip()));

    if let Some(example) = denied.last().map(SocketAddr::ip)
        && allowed.is_empty()
    {
        let why = format!(
            "the name {host} leads only to addresses that no plugin may reach, as {example}"
        );
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }
    Ok(allowed)
}

/// Returns the address if the host is an IP address and not a name.
pub(crate) fn ip_literal(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// Reports whether an address is denied to all plugins. These are link-local, multicast and
/// unspecified addresses, and metadata services of clouds, which hand out credentials.
pub(crate) fn is_denied(address: IpAddr) -> bool {
    /// IPv4 addresses of cloud metadata services outside the link-local range.
    const METADATA_V4: [Ipv4Addr; 3] = [
        Ipv4Addr::new(100, 100, 100, 200),
        Ipv4Addr::new(168, 63, 129, 16),
        Ipv4Addr::new(192, 0, 0, 192),
    ];

    match address {
        IpAddr::V4(it) => {
            it.is_link_local()
                || it.is_unspecified()
                || it.is_multicast()
                || it.is_broadcast()
                || METADATA_V4.contains(&it)
        }
        IpAddr::V6(it) => match embedded_v4(it) {
            Some(inner) => is_denied(inner.into()),
            None => {
                it.is_unicast_link_local()
                    || it.is_unspecified()
                    || it.is_multicast()
                    || is_metadata(it)
            }
        },
    }
}

/// Reports whether an address is a metadata service outside the link-local range: of Amazon (the
/// whole prefix), Google, Oracle or Scaleway.
fn is_metadata(address: Ipv6Addr) -> bool {
    matches!(
        address.segments(),
        [0xfd00, 0xec2, ..]
            | [0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254]
            | [0xfd00, 0xc1, 0, 0, 0, 0, 0xa9fe, 0xa9fe]
            | [0xfd00, 0x42, 0, 0, 0, 0, 0, 0x42]
    )
}

/// Returns the IPv4 address inside an IPv4-mapped or NAT64 address.
fn embedded_v4(address: Ipv6Addr) -> Option<Ipv4Addr> {
    let [a, b, c, d, e, f, high, low] = address.segments();
    // The two NAT64 prefixes (RFC 6052 and RFC 8215), and IPv4-translated addresses (RFC 2765).
    let is_translated = matches!(
        [a, b, c, d, e, f],
        [0x64, 0xff9b, 0, 0, 0, 0] | [0x64, 0xff9b, 1, _, _, _] | [0, 0, 0, 0, 0xffff, 0]
    );

    let last_32_bits = Ipv4Addr::from_bits((u32::from(high) << 16) | u32::from(low));
    address.to_ipv4_mapped().or(is_translated.then_some(last_32_bits))
}

#[cfg(test)]
mod tests;
