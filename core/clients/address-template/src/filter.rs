//! The template functions `include` and `exclude`, which select addresses.

use std::net::IpAddr;

use getifaddrs::InterfaceFlags;
use ipnet::IpNet;
use regex_lite::Regex;

use crate::{machine::InterfaceAddress, networks};

type Condition = Box<dyn Fn(&InterfaceAddress) -> bool>;

/// Keeps the addresses that match. If `value` lists several networks or RFCs, sorts the addresses
/// by the first one that they match.
pub(crate) fn include(
    mut addresses: Vec<InterfaceAddress>,
    selector: &str,
    value: &str,
) -> Result<Vec<InterfaceAddress>, String> {
    let alternatives = alternatives(selector, value)?;
    let first_match = |address: &InterfaceAddress| alternatives.iter().position(|it| it(address));
    addresses.retain(|address| first_match(address).is_some());
    addresses.sort_by_key(first_match);
    Ok(addresses)
}

/// Keeps the addresses that do not match.
pub(crate) fn exclude(
    mut addresses: Vec<InterfaceAddress>,
    selector: &str,
    value: &str,
) -> Result<Vec<InterfaceAddress>, String> {
    let alternatives = alternatives(selector, value)?;
    addresses.retain(|address| !alternatives.iter().any(|matches| matches(address)));
    Ok(addresses)
}

/// Parses a selector and its value into conditions, of which an address must meet one.
fn alternatives(selector: &str, value: &str) -> Result<Vec<Condition>, String> {
    let condition: Condition = match selector.to_ascii_lowercase().as_str() {
        "network" => return value.split('|').map(|it| Ok(within(vec![network(it)?]))).collect(),
        "rfc" | "rfcs" => {
            return value.split('|').map(|it| networks::of_rfc(it).map(within)).collect();
        }
        "name" => {
            let pattern = pattern(value)?;
            Box::new(move |it| pattern.is_match(&it.name))
        }
        "address" => {
            let pattern = pattern(value)?;
            Box::new(move |it| pattern.is_match(&it.text()))
        }
        "size" => {
            let size = value.parse::<u8>().ok().filter(|size| *size <= 128);
            let size = size.ok_or(format!("the size must be from 0 to 128, not \"{value}\""))?;
            Box::new(move |it| it.network.prefix_len() == size)
        }
        "type" => types(&value.to_ascii_lowercase())?,
        "flag" | "flags" => flags(&value.to_ascii_lowercase())?,
        _ => {
            return Err(format!(
                "cannot select by \"{selector}\"; use name, address, network, rfc, size, type or \
                 flags"
            ));
        }
    };
    Ok(vec![condition])
}

fn within(networks: Vec<IpNet>) -> Condition {
    Box::new(move |it| networks::is_within(&it.network, &networks))
}

fn pattern(text: &str) -> Result<Regex, String> {
    Regex::new(text).map_err(|error| format!("\"{text}\" is not a regular expression: {error}"))
}

fn network(text: &str) -> Result<IpNet, String> {
    let parsed = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    parsed.map_err(|_| format!("\"{text}\" is not a network such as 10.0.0.0/8"))
}

/// Returns the condition for a list of address types, such as `ipv4|ipv6`.
fn types(names: &str) -> Result<Condition, String> {
    let mut v4 = false;
    let mut v6 = false;
    for name in names.split('|') {
        match name {
            "ipv4" => v4 = true,
            "ipv6" => v6 = true,
            "ip" => {
                v4 = true;
                v6 = true;
            }
            "unix" => {}
            _ => return Err(format!("the type \"{name}\" is unknown; use IPv4, IPv6 or IP")),
        }
    }

    Ok(Box::new(move |it| if it.network.addr().is_ipv4() { v4 } else { v6 }))
}

/// Returns the condition for a list of flags. Some flags describe the interface, and others the
/// address. As in Vault, an address matches if its interface has all listed interface flags, or if
/// the address has one of the other listed flags.
fn flags(names: &str) -> Result<Condition, String> {
    let mut required = InterfaceFlags::empty();
    let mut properties: Vec<fn(&InterfaceAddress) -> bool> = Vec::new();

    for name in names.split('|') {
        match name {
            "up" => required |= InterfaceFlags::UP,
            "broadcast" => required |= InterfaceFlags::BROADCAST,
            "multicast" => required |= InterfaceFlags::MULTICAST,
            "point-to-point" => required |= InterfaceFlags::POINTTOPOINT,
            "loopback" => {
                required |= InterfaceFlags::LOOPBACK;
                properties.push(|it| it.network.addr().is_loopback());
            }
            "down" => properties.push(|it| !it.flags.contains(InterfaceFlags::UP)),
            "forwardable" => properties.push(|it| networks::is_forwardable(&it.network)),
            "link-local unicast" => properties.push(|it| is_link_local(it.network.addr())),
            "global unicast" => properties.push(|it| {
                let ip = it.network.addr();
                !(ip.is_unspecified() || ip.is_loopback() || ip.is_multicast() || is_link_local(ip))
            }),
            _ => {
                return Err(format!(
                    "the flag \"{name}\" is not supported; use up, down, loopback, broadcast, \
                     multicast, point-to-point, forwardable, global unicast or link-local unicast"
                ));
            }
        }
    }

    Ok(Box::new(move |it| {
        (!required.is_empty() && it.flags.contains(required))
            || properties.iter().any(|has| has(it))
    }))
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}
