//! Tests of the whole crate on a store in memory, including recorded OpenBao sessions.

mod callers;
mod delegation;
mod leases;
mod policies;
mod races;
mod recorded;
mod replay;
mod revocation;
mod roles;
mod root_warning;
pub(crate) mod server;
pub(crate) mod store;
mod tokens;
mod validity;
mod wrapping;

/// Returns the members of a JSON object.
fn object(value: serde_json::Value) -> logical::Data {
    value.as_object().cloned().unwrap_or_default()
}
