//! The addresses to which the challenge `http-01` may connect.
//!
//! Anybody can point a DNS name at any address. So by default the server must not connect to its
//! own machine, or to a cloud metadata service.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use sdk::Cidr;

/// Metadata services outside the link-local networks: those of AWS and Google Cloud for IPv6, of
/// Azure, and of Alibaba Cloud.
const METADATA: [IpAddr; 4] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

/// The networks of `config/acme`. The type is public, so that tests can check an address without
/// a connection to it.
pub struct AddressRules {
    /// The only allowed networks. If it is empty, all are allowed except local ones.
    pub permitted: Vec<Cidr>,
    /// Networks that are never allowed.
    pub excluded: Vec<Cidr>,
}

impl AddressRules {
    /// Reports whether a challenge may connect to an address. Private networks are allowed by
    /// default, because most clients of a private authority are there.
    pub fn allow(&self, address: IpAddr) -> bool {
        let forms = [address, embedded(address)];
        let contain = |networks: &[Cidr]| {
            networks.iter().any(|network| forms.iter().any(|it| network.contains(*it)))
        };
        match self.permitted.as_slice() {
            _ if contain(&self.excluded) => false,
            [] => !forms.into_iter().any(is_local),
            permitted => contain(permitted),
        }
    }
}

/// Returns the IPv4 address for which an IPv6 address stands, also through NAT64 (RFC 6052).
fn embedded(address: IpAddr) -> IpAddr {
    let IpAddr::V6(long) = address else { return address };
    match (long.segments(), long.octets()) {
        ([0, 0, 0, 0, 0, 0xffff, ..] | [0x64, 0xff9b, 0, 0, 0, 0, ..], [.., a, b, c, d]) => {
            IpAddr::from([a, b, c, d])
        }
        _ => address,
    }
}

/// Reports whether an address leads to this machine, its link or a metadata service, or to no
/// single host.
fn is_local(address: IpAddr) -> bool {
    let is_special = match address {
        IpAddr::V4(it) => it.is_link_local() || it.is_broadcast() || matches!(it.octets(), [0, ..]),
        IpAddr::V6(it) => it.is_unicast_link_local() || it.is_unspecified(),
    };
    is_special || address.is_loopback() || address.is_multicast() || METADATA.contains(&address)
}
