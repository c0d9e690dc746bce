//! Leases of tokens and of secrets that a backend must revoke.

use std::time::Duration;

use jiff::Timestamp;
use logical::Data;
use serde::{Deserialize, Serialize};

use crate::time::{after, seconds};

mod expire;
pub(crate) mod leases;
pub(crate) mod observer;
mod prefix;
pub(crate) mod records;
pub(crate) mod revoked;
pub(crate) mod timers;
pub(crate) mod undelivered;
pub(crate) mod unfinished;

/// Record of a lease.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Lease {
    /// Path of the request that created the lease.
    pub path: String,
    /// Data prefix of the mount that created the lease. Another mount may have the same path by
    /// now. Empty for tokens and for leases of older versions.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mount: String,
    /// ID of the token with which the lease ends: the token of the request, or the parent of a
    /// batch token. Empty if there is none.
    pub owner: String,
    /// Role of the login that created the token, if its mount had the quota of a role.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub login_role: String,
    /// Token or secret that ends with the lease.
    #[serde(rename = "holds")]
    pub subject: LeaseSubject,
    /// Creation time of the lease.
    pub issued: Timestamp,
    /// Expiry time of the lease.
    pub expires: Timestamp,
    /// Time of the last renewal of the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewed: Option<Timestamp>,
    /// Initial TTL of the lease, which a renewal repeats if neither client nor backend names one.
    #[serde(with = "seconds")]
    pub ttl: Duration,
    /// Maximum lifetime of the lease, including renewals; zero for the maximum of the mount.
    #[serde(with = "seconds")]
    pub max_ttl: Duration,
    /// Expiry time of the batch token that requested the lease. Renewals cannot exceed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_by: Option<Timestamp>,
    /// Whether the lease can be renewed.
    pub renewable: bool,
    /// State of the revocation of the lease.
    #[serde(default)]
    pub state: LeaseState,
    /// Whether the lease was revoked. It then stays ended, even if the clock is set back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoked: bool,
}

/// Token or secret that ends with a lease.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseSubject {
    /// The lease limits the lifetime of a token.
    #[default]
    Token,
    /// A secret of a backend, with the data that the backend needs to revoke it.
    Secret(Data),
}

/// State of the revocation of a lease.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseState {
    /// No revocation of the lease has failed.
    #[default]
    Live,
    /// The lease ends even if its backend returns an error.
    Forced,
    /// The backend has failed to revoke the lease. The revocation is repeated.
    Failing {
        /// Number of failed attempts to revoke the lease.
        tries: u32,
        /// Error of the backend's last attempt to revoke the lease.
        error: String,
    },
    /// The backend has failed too often to revoke the lease. Operators see it in a list, and the
    /// retries become rare.
    Irrevocable {
        /// Error of the backend's last attempt to revoke the lease.
        error: String,
    },
}

impl Lease {
    /// Returns this lease after its revocation at `now`.
    pub(crate) fn ended(&self, now: Timestamp) -> Self {
        Self { expires: now, revoked: true, ..self.clone() }
    }

    /// Reports whether the record says that the lease has ended.
    pub(crate) fn has_ended(&self, now: Timestamp) -> bool {
        self.expires <= now || self.revoked || matches!(self.state, LeaseState::Irrevocable { .. })
    }

    /// Returns this lease after a renewal at `now` by `ttl`.
    pub(crate) fn prolonged(&self, ttl: Duration, now: Timestamp) -> Self {
        Self { expires: after(now, ttl), renewed: Some(now), ..self.clone() }
    }
}
