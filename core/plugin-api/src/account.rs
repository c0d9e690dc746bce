//! The account with which a provider logs in to its service.

use serde::{Deserialize, Serialize};

/// An account whose credential a secrets engine could rotate. It contains no secret.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Account {
    /// A database user that logs in with a password.
    Database {
        /// Name of the user.
        user: String,
        /// The host names, IP addresses or Unix socket paths of the servers, each with its port.
        hosts: Vec<(String, u16)>,
    },
    /// The ID of an AWS access key.
    AwsAccessKey(String),
}
