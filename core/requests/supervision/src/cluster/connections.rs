//! The identity of this node on connections to other nodes of its cluster.

use std::sync::{Arc, Weak};

use ::cluster::ClusterSecret;
use activation::status::HealthState;
use crypto::Secret;
use logical::{Error, Result};

use crate::{
    cluster::leader,
    facts::{Facts, state::Unsealed},
};

/// Identifies the time from the unsealing of a node to its next sealing.
pub struct UnsealedPeriod(Weak<Unsealed>);

impl PartialEq for UnsealedPeriod {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

/// Returns a value that identifies the period from this node's last unsealing to its next
/// sealing.
pub fn unsealed_period(facts: &Facts) -> Option<UnsealedPeriod> {
    let state = facts.state.load();
    let unsealed = state.unsealed()?;
    if facts.health_state_of(&state) == HealthState::Removed {
        return None;
    }
    Some(UnsealedPeriod(Arc::downgrade(unsealed)))
}

/// Returns the secret with which this node proves to other nodes that it belongs to the
/// cluster.
pub async fn cluster_secret(facts: &Facts) -> Result<Option<ClusterSecret>> {
    let Some(unsealed) = facts.state.load().unsealed().cloned() else { return Ok(None) };
    stored_secret(&unsealed).await
}

/// Reads the cluster's secret with the keys of a node, whatever its state is.
pub(crate) async fn stored_secret(unsealed: &Unsealed) -> Result<Option<ClusterSecret>> {
    let stored = unsealed.barrier.get(leader::CLUSTER_SECRET).await.map_err(mount::translate)?;
    let Some(stored) = stored else { return Ok(None) };

    let secret = <[u8; 32]>::try_from(&stored[..])
        .map_err(|_| Error::internal("the stored cluster port secret is corrupt"))?;
    ClusterSecret::new(&Secret::new(secret)).map(Some).map_err(Error::internal)
}
