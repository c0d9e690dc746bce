//! The template function `sort`.

use std::cmp::Ordering;

use crate::{machine::InterfaceAddress, networks::is_private};

type Comparison = fn(&InterfaceAddress, &InterfaceAddress) -> Ordering;

struct SortKey {
    comparison: Comparison,
    is_descending: bool,
}

/// Sorts by a list of keys, such as `default,-size`.
pub(crate) fn sort(
    addresses: Vec<InterfaceAddress>,
    keys: &str,
) -> Result<Vec<InterfaceAddress>, String> {
    let keys = keys.split(',').map(key).collect::<Result<Vec<_>, _>>()?;

    // Some keys do not order IPv4 against IPv6, and the standard library may panic without a total
    // order. An insertion sort gives the same result as Vault.
    let mut sorted: Vec<InterfaceAddress> = Vec::new();
    for address in addresses {
        let previous = sorted.iter().rposition(|other| compare(&keys, &address, other).is_ge());
        sorted.insert(previous.map_or(0, |index| index + 1), address);
    }
    Ok(sorted)
}

/// Returns the order by the first key that tells two addresses apart.
fn compare(keys: &[SortKey], a: &InterfaceAddress, b: &InterfaceAddress) -> Ordering {
    for SortKey { comparison, is_descending } in keys {
        let order = if *is_descending { comparison(b, a) } else { comparison(a, b) };
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}

/// Parses a sort key, such as `-size`.
fn key(text: &str) -> Result<SortKey, String> {
    let text = text.trim().to_ascii_lowercase();
    let comparison: Comparison = match text.strip_prefix(['+', '-']).unwrap_or(&text) {
        "address" => |a, b| if_same_type(a, b, a.network.addr().cmp(&b.network.addr())),
        "default" => |a, b| b.is_default.cmp(&a.is_default),
        "name" => |a, b| a.name.cmp(&b.name),
        "private" => |a, b| is_private(&b.network).cmp(&is_private(&a.network)),
        "size" => |a, b| if_same_type(a, b, a.network.prefix_len().cmp(&b.network.prefix_len())),
        "type" => |a, b| a.network.addr().is_ipv6().cmp(&b.network.addr().is_ipv6()),
        _ => {
            return Err(format!(
                "cannot sort by \"{text}\"; use address, default, name, private, size or type"
            ));
        }
    };
    Ok(SortKey { comparison, is_descending: text.starts_with('-') })
}

/// Returns `order` if both addresses are IPv4 or both are IPv6, and `Equal` otherwise.
fn if_same_type(a: &InterfaceAddress, b: &InterfaceAddress, order: Ordering) -> Ordering {
    match a.network.addr().is_ipv4() == b.network.addr().is_ipv4() {
        true => order,
        false => Ordering::Equal,
    }
}
