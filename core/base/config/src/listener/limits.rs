//! Limits and timeouts of a listener.

use std::time::Duration;

use super::warn;
use crate::{error::Result, section::Section};

/// Maximum nesting depth of JSON arrays and objects. The parser that reads stored values stops at
/// 128, and the store adds a few levels of its own.
const JSON_DEPTH_MAX: u64 = 100;

/// Size and duration limits of an HTTP request. `u64::MAX` means no limit.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct RequestLimits {
    /// Maximum size of a request body in bytes.
    pub max_request_size: u64,
    /// Maximum time that a client waits while the node handles its request. After it, the client
    /// gets an error, but the request continues.
    pub max_request_duration: Duration,
    /// Maximum memory for the parsed JSON body, in estimated bytes.
    pub max_request_json_memory: u64,
    /// Maximum number of strings in the JSON body of a request.
    pub max_request_json_strings: u64,
    /// Maximum nesting depth of JSON arrays and objects.
    pub max_json_depth: u64,
    /// Maximum length of a JSON string value in bytes.
    pub max_json_string_value_length: u64,
    /// Maximum number of members of one JSON object.
    pub max_json_object_entry_count: u64,
    /// Maximum number of elements of one JSON array.
    pub max_json_array_element_count: u64,
    /// Maximum number of names, values, braces and brackets in a JSON body.
    pub max_json_token: u64,
    /// Maximum length of the client's token in bytes.
    pub max_token_header_size: u64,
}

/// Timeouts of a listener's HTTP connections. `None` means no timeout.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct HttpTimeouts {
    /// Timeout for receiving the request line and the headers.
    pub read_header: Option<Duration>,
    /// Timeout for receiving the body of a request.
    pub read: Option<Duration>,
    /// Timeout for the client to accept the next part of a response.
    pub write: Option<Duration>,
    /// Maximum idle time between two requests on the same connection.
    pub idle: Option<Duration>,
}

impl HttpTimeouts {
    /// Settings for connections without any timeout.
    pub const NONE: Self = Self { read_header: None, read: None, write: None, idle: None };
}

impl RequestLimits {
    /// Default size and duration limits of an HTTP request.
    pub const DEFAULT: Self = Self {
        max_request_size: 33_554_432,
        max_request_duration: Duration::from_secs(90),
        max_request_json_memory: 34_078_720,
        max_request_json_strings: 100_000,
        max_json_depth: JSON_DEPTH_MAX,
        max_json_string_value_length: u64::MAX,
        max_json_object_entry_count: u64::MAX,
        max_json_array_element_count: u64::MAX,
        max_json_token: u64::MAX,
        max_token_header_size: u64::MAX,
    };
}

/// Reads the `max_*` settings of a listener. `duration` is the default of `max_request_duration`.
pub(super) fn requests(
    section: &mut Section<'_>,
    duration: Duration,
    warnings: &mut Vec<String>,
) -> Result<RequestLimits> {
    let default = RequestLimits::DEFAULT;
    let max_request_duration = section.nonzero_duration("max_request_duration")?;
    let depth = section.limit("max_json_depth", JSON_DEPTH_MAX)?;
    if depth > JSON_DEPTH_MAX {
        warn(section, "max_json_depth", &format!("has no effect above {JSON_DEPTH_MAX}"), warnings);
    }

    Ok(RequestLimits {
        max_request_size: section.limit("max_request_size", default.max_request_size)?,
        max_request_duration: max_request_duration.unwrap_or(duration),
        max_request_json_memory: section
            .limit("max_request_json_memory", default.max_request_json_memory)?,
        max_request_json_strings: section
            .limit("max_request_json_strings", default.max_request_json_strings)?,
        max_json_depth: depth.min(JSON_DEPTH_MAX),
        max_json_string_value_length: section
            .limit("max_json_string_value_length", default.max_json_string_value_length)?,
        max_json_object_entry_count: section
            .limit("max_json_object_entry_count", default.max_json_object_entry_count)?,
        max_json_array_element_count: section
            .limit("max_json_array_element_count", default.max_json_array_element_count)?,
        max_json_token: section.limit("max_json_token", default.max_json_token)?,
        max_token_header_size: section
            .limit("max_token_header_size", default.max_token_header_size)?,
    })
}

/// Reads the `http_*` settings of a listener.
pub(super) fn timeouts(section: &mut Section<'_>) -> Result<HttpTimeouts> {
    let mut timeout = |key: &'static str, default_seconds: u64| -> Result<Option<Duration>> {
        let timeout = section.duration(key)?.unwrap_or(Duration::from_secs(default_seconds));
        Ok(Some(timeout).filter(|timeout| !timeout.is_zero()))
    };
    Ok(HttpTimeouts {
        read_header: timeout("http_read_header_timeout", 10)?,
        read: timeout("http_read_timeout", 30)?,
        write: timeout("http_write_timeout", 30)?,
        idle: timeout("http_idle_timeout", 300)?,
    })
}
