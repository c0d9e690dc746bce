//! Checks that a member of a lock cluster is in the one that the active node uses.
//!
//! An abandoned change of the lock, or a bootstrap with the keys, can leave a second lock cluster.

use std::{sync::Arc, time::Duration};

use activation::storage_calls::{op, storage_error};
use logical::{Error, Result};
use plugin_api::Op;

use super::{OTHER_CLUSTER, check_id};
use crate::{
    cluster::{
        leader::Record,
        sharing::{LockName, proof},
    },
    facts::Facts,
};

/// Time limit of a probe, in which the member also tests its own connections.
const PROBE_MAX: Duration = Duration::from_secs(40);

const OTHER_KIND: &str = "this node is in a Raft cluster, but the active node has another kind of HA \
    lock; restart the active node with ha_storage \"raft\", and join that node instead";
const UNCONFIRMED: &str = "this node is in a Raft cluster, but no active node confirms that it is \
    the one of the HA lock; retry when a node is active";

/// Fails unless this node is active, or the node in `record` knows it as a member.
pub async fn confirm(facts: &Arc<Facts>, record: Option<&Record>) -> Result<()> {
    check_id(facts).await?;
    let Some(unsealed) = facts.as_standby() else { return facts.active().map(drop) };
    let record = record.ok_or_else(|| Error::invalid(UNCONFIRMED))?;

    let clustered = facts.clustered()?;
    let members = clustered.members(op()).await.map_err(storage_error)?;
    let active = match &record.lock {
        Some(LockName::Member(key)) => members.iter().find(|it| it.node.fingerprint == *key),
        Some(LockName::Random(_)) | None => None,
    };

    let problem = match active {
        Some(active) if active.node.id == clustered.this_node().id => return Ok(()),
        // A recovery with peers.json drops members without telling them.
        Some(active) => match clustered.probe(Op::within(PROBE_MAX), &active.node.id).await {
            Ok(_) => return Ok(()),
            Err(_) => UNCONFIRMED,
        },
        // The record may be that of a node which has stopped long ago.
        None if proof::confirm(facts, &unsealed, record).await.is_err() => UNCONFIRMED,
        None if matches!(record.lock, Some(LockName::Member(_))) => OTHER_CLUSTER,
        None => OTHER_KIND,
    };
    Err(Error::invalid(problem))
}
