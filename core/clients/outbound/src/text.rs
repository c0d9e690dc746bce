//! Error messages of services, and of the proxies in front of them.

use plugin_api::{Error, ErrorKind};

/// Maximum length of a service's message in an error.
const EXCERPT_CHARS_MAX: usize = 500;

/// Returns the start of a service's message as one line, without control characters and without a
/// full stop at the end.
pub fn excerpt(message: &str) -> String {
    let words = message.split(|c: char| c.is_whitespace() || c.is_control());
    let line = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    line.trim_end_matches('.').chars().take(EXCERPT_CHARS_MAX).collect()
}

/// Returns the error for a response that is not recognizably from `service`, such as a page of a
/// proxy. Whatever its status is, this is an outage, and the service may have got the request.
pub fn foreign_response(service: &str, status: u16) -> Error {
    let kind = if status == 429 { ErrorKind::RateLimited } else { ErrorKind::Unavailable };
    let message = format!(
        "the response (status {status}) is not from {service}; check the address and the proxy, or \
         try again later"
    );
    Error::new(kind, message).maybe_applied()
}
