//! Addresses of cluster ports, and IDs of secondaries.

use logical::{Error, Result};

/// Maximum number of addresses of one cluster.
pub const ADDRESSES_MAX: usize = 16;
/// Maximum length of the ID of a secondary.
const ID_BYTES_MAX: usize = 128;
/// Maximum length of an address or another text that the other cluster sends.
const TEXT_BYTES_MAX: usize = 300;
const SCHEME: &str = "https://";

/// Converts a URL or `host:port` to the form `https://host:port`. The default port is 8201. `field`
/// names the input in the error.
pub fn parse_address(field: &str, text: &str) -> Result<String> {
    let trimmed = plugin_api::text::trim(text);
    let bare = trimmed.strip_prefix(SCHEME).or_else(|| trimmed.strip_prefix("http://"));
    let bare = bare.unwrap_or(trimmed).trim_end_matches('/');

    let is_valid = |address: &String| {
        address.len() <= TEXT_BYTES_MAX && peering::check_host_port(address).is_ok()
    };
    let address = [bare.to_owned(), format!("{bare}:8201")].into_iter().find(is_valid);

    address.map(|address| format!("{SCHEME}{address}")).ok_or_else(|| {
        Error::invalid(format!(
            "{field}: {:?} is not the address of a cluster port; write it like \
             https://vault.example.com:8201",
            printable(text)
        ))
    })
}

/// Returns the `host:port` of an address.
pub(super) fn host_port(address: &str) -> &str {
    address.strip_prefix(SCHEME).unwrap_or(address)
}

/// Returns up to [`ADDRESSES_MAX`] valid addresses of a list, without repetitions. The result is
/// sorted, so that a different order does not count as a change of the stored record.
pub(super) fn usable(addresses: &[String]) -> Vec<String> {
    let mut kept = Vec::new();
    for address in addresses.iter().filter_map(|text| parse_address("", text).ok()) {
        if kept.len() < ADDRESSES_MAX && !kept.contains(&address) {
            kept.push(address);
        }
    }
    kept.sort();
    kept
}

/// Shortens a text from another cluster or a client, and keeps only printable ASCII characters.
pub(crate) fn printable(text: &str) -> String {
    text.chars().filter(|c| c.is_ascii_graphic() || *c == ' ').take(TEXT_BYTES_MAX).collect()
}

pub(super) fn is_id(id: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    id.len() <= ID_BYTES_MAX
        && id.starts_with(|c: char| c.is_ascii_alphanumeric())
        && id.chars().all(is_allowed)
}

pub(super) fn check_id(id: &str) -> Result<()> {
    if is_id(id) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "id: {:?} is not a valid ID of a secondary; begin with a letter or digit, and use at most \
         {ID_BYTES_MAX} letters, digits, \"-\", \"_\" and \".\"",
        printable(id)
    )))
}
