//! Compares parameter values that are IP addresses or networks, which have many spellings.

use std::net::{IpAddr, SocketAddr};

use hcl::network::IpNet;

/// Number of bits before the IPv4 address in an IPv6 address such as `::ffff:10.0.0.1`.
const MAPPING_BITS: u8 = 96;

/// Returns the standard spellings of an address, a network, or an address with a port. Equal
/// values have equal spellings, and any other text has none.
pub(crate) fn spellings(text: &str) -> Vec<String> {
    if let Ok(socket) = text.parse::<SocketAddr>() {
        return vec![SocketAddr::new(socket.ip().to_canonical(), socket.port()).to_string()];
    }

    let network = text.parse::<IpNet>().ok().or_else(|| Some(text.parse::<IpAddr>().ok()?.into()));
    match network.map(|network| unmapped(network.trunc())) {
        Some(single) if single.prefix_len() == single.max_prefix_len() => {
            vec![single.addr().to_string(), single.to_string()]
        }
        Some(network) => vec![network.to_string()],
        None => Vec::new(),
    }
}

/// Returns the network that a text means, if the text begins with another address than the
/// network's first. For example, `10.0.0.0/0` means `0.0.0.0/0`.
pub(crate) fn disguised_network(text: &str) -> Option<String> {
    let network: IpNet = text.parse().ok()?;
    (network.trunc() != network).then(|| network.trunc().to_string())
}

/// Converts a network of IPv4-mapped addresses to IPv4.
fn unmapped(network: IpNet) -> IpNet {
    match (network.addr().to_canonical(), network.prefix_len().checked_sub(MAPPING_BITS)) {
        (address @ IpAddr::V4(_), Some(length)) => IpNet::new(address, length).unwrap_or(network),
        _ => network,
    }
}
