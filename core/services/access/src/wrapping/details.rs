//! Records in the cubbyhole of a wrapping token: the response and its metadata.

use std::time::Duration;

use crypto::Secret;
use jiff::Timestamp;
use logical::Result;
use sdk::LockedText;
use serde::{Deserialize, Serialize};

use crate::time::seconds;

/// Metadata of a wrapped response.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct WrapDetails {
    /// Initial lifetime of the wrapping token.
    #[serde(with = "seconds")]
    pub creation_ttl: Duration,
    /// Time at which the response was wrapped.
    pub creation_time: Timestamp,
    /// Path of the request whose response is wrapped.
    pub creation_path: String,
    /// Accessor of the token in the wrapped response, or empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub wrapped_accessor: String,
}

/// Stored form of a wrapped response. Clients can also read this record as a secret of the
/// cubbyhole.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct StoredResponse {
    /// Empty if the record has `locked`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub response: String,
    /// The response, encrypted with the wrapping token. See [`logical::Response::unlocks_secret`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub locked: Option<LockedText>,
}

impl StoredResponse {
    /// Creates the record of a body. With a wrapping `token`, the body is encrypted.
    pub(crate) fn new(body: &str, token: Option<&str>) -> Result<Self> {
        let locked = token.map(|token| LockedText::lock(body, token)).transpose()?;
        let response = if locked.is_some() { String::new() } else { body.to_owned() };
        Ok(Self { response, locked })
    }

    /// Returns the body, or `None` if it is encrypted with another token.
    pub(crate) fn into_body(self, token: &str) -> Option<Secret<String>> {
        match self.locked {
            Some(locked) => locked.unlock(token),
            None => Some(Secret::new(self.response)),
        }
    }
}
