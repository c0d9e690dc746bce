//! The errors of calls to the APIs of AWS and Azure.

use cloud::reason;
use plugin_api::Error;

use crate::provider::failed;

/// Maximum number of pages of one list.
pub(crate) const PAGES_MAX: usize = 200;

/// Returns the error for a call that a service has answered with an error status. The remedy names
/// `permission`, which the call needs.
pub(crate) fn refused(call: &str, status: u16, explanation: &str, permission: &str) -> Error {
    // ECS reports throttling with the status 400.
    let remedy = match matches!(status, 429 | 500..) || explanation.contains("Throttling") {
        true => "the service is busy or out of order".to_owned(),
        false => {
            format!("check the keys of auto_join, the credentials, and the permission {permission}")
        }
    };
    failed(format!("{call} failed with status {status} ({}); {remedy}", reason(explanation)))
}

pub(crate) fn unexpected(call: &str) -> Error {
    failed(format!("the response to {call} has an unknown form; check the endpoint and the proxy"))
}

pub(crate) fn too_many_pages(call: &str) -> Error {
    failed(format!("{call} returns more than {PAGES_MAX} pages; narrow the search"))
}
