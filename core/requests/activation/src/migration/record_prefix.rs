//! The form of the cluster record that older releases cannot parse.
//!
//! That form is a JSON string of a prefix and the record. An older release logs the string, so the
//! prefix tells the operator what to do.

use super::fence;

/// Prefix on a secondary. A release without replication would use the data of a secondary as its own,
/// and revoke the leases of the primary.
const OF_SECONDARY: &str = "this cluster is a replication secondary; upgrade this node: ";
/// Prefix from data format 3 on, in all roles. It stops the releases that do not check the format.
const OF_NEWER_FORMAT: &str = "the data uses features of a newer release; upgrade this node: ";

/// Returns the prefix that a record needs, or `None` if older releases may read it.
pub(crate) fn needed(format: u32, is_secondary: bool) -> Option<&'static str> {
    if format > fence::FORMAT {
        return Some(OF_NEWER_FORMAT);
    }
    is_secondary.then_some(OF_SECONDARY)
}

/// Returns the stored value of a record, with the prefix that it needs.
pub(crate) fn add(json: String, format: u32, is_secondary: bool) -> String {
    match needed(format, is_secondary) {
        Some(prefix) => serde_json::Value::String(format!("{prefix}{json}")).to_string(),
        None => json,
    }
}

/// Returns the JSON of the record in a stored value, or `None` if the value has no prefix.
pub(crate) fn strip(value: &[u8]) -> Option<String> {
    let text: String = serde_json::from_slice(value).ok()?;
    let json = text.strip_prefix(OF_SECONDARY).or_else(|| text.strip_prefix(OF_NEWER_FORMAT))?;
    Some(json.to_owned())
}
