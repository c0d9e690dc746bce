//! The content of the object `!!owner`. This is a stored format.

use std::{
    hash::{BuildHasher, RandomState},
    time::{Duration, SystemTime},
};

use serde::{Deserialize, Serialize};

/// The lease of a single server.
#[derive(Deserialize, Serialize)]
pub(super) struct Record {
    pub(super) holder: String,
    /// A random value, so that each write changes the ETag.
    nonce: String,
    pub(super) ttl_ms: u64,
    pub(super) released: bool,
}

/// The lease of a cluster. Its format differs on purpose: a release that does not support clusters
/// in a bucket cannot parse it, and so does not start.
#[derive(Deserialize, Serialize)]
pub(super) struct ClusterRecord {
    cluster_nonce: String,
}

impl Record {
    pub(super) fn new(holder: &str, ttl: Duration, released: bool) -> Self {
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        Self { holder: holder.to_owned(), nonce: random_id(), ttl_ms, released }
    }
}

impl ClusterRecord {
    pub(super) fn new() -> Self {
        Self { cluster_nonce: random_id() }
    }
}

/// Returns 32 hexadecimal digits that no other server chooses. They are not secret.
pub(super) fn random_id() -> String {
    // Each `RandomState` has its own random keys.
    let half = || RandomState::new().hash_one((SystemTime::now(), std::process::id()));
    format!("{:016x}{:016x}", half(), half())
}
