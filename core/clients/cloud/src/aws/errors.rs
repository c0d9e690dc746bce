//! Reads the errors of STS, IAM and EC2.

use bytes::Bytes;
use http::{Response, StatusCode};

use super::xml;
use crate::Retries;

/// Starts of the error codes of throttled calls. STS and IAM send them with the status 400.
const THROTTLING_CODES: [&str; 3] = ["Throttling", "RequestLimitExceeded", "RequestThrottled"];
/// Starts of the other error codes after which a call is repeated.
const TEMPORARY_CODES: [&str; 4] = [
    "RequestTimeout",
    "IDPCommunicationError",
    "ConcurrentModification",
    "EntityTemporarilyUnmodifiable",
];
/// Maximum of `max_retries`, and its default for throttled calls.
const RETRIES_MAX: u32 = 10;

/// Returns the rules for the setting `max_retries`. A negative number selects the defaults.
pub fn retries(max_retries: i64) -> Retries {
    let given = u32::try_from(max_retries).ok();
    let default = Retries::default();

    Retries {
        count: given.unwrap_or(default.count).min(RETRIES_MAX),
        throttled_count: given.unwrap_or(RETRIES_MAX).min(RETRIES_MAX),
        is_temporary,
        is_throttled,
        ..default
    }
}

/// Reports whether a service asks its client to try again.
pub fn is_temporary(response: &Response<Bytes>) -> bool {
    is_throttled(response) || has_code(response, &TEMPORARY_CODES)
}

fn is_throttled(response: &Response<Bytes>) -> bool {
    response.status() == StatusCode::TOO_MANY_REQUESTS || has_code(response, &THROTTLING_CODES)
}

fn has_code(response: &Response<Bytes>, starts: &[&str]) -> bool {
    if response.status().is_success() {
        return false;
    }

    let text = explanation(response.body());
    starts.iter().any(|start| text.starts_with(start))
}

/// Returns the code and the message of an error of STS, IAM or EC2.
pub fn explanation(body: &[u8]) -> String {
    crate::reason(&format!("{}: {}", error_field(body, "Code"), error_field(body, "Message")))
}

/// Returns an element of an error, or an empty text. EC2 nests it differently from STS and IAM.
fn error_field(body: &[u8], name: &str) -> String {
    let below = |parent| xml::only(body, &format!("{parent}/Error/{name}"));
    below("ErrorResponse").or_else(|| below("Response/Errors")).unwrap_or_default()
}
