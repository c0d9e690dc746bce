//! A clustered storage, such as Raft, that serves only as the HA lock of another storage.
//!
//! Its nodes form the *lock cluster*. It holds no data, so a member can be replaced (`replacement`),
//! and so can the whole cluster (`bootstrap`).
//!
//! Each lock cluster has a random ID in its own entries. A marker beside the data names the one whose
//! node was active last. An activation with any other lock, or with none, deletes the marker.

pub mod bootstrap;
pub mod membership;
pub mod migration;
pub(crate) mod replacement;

use std::sync::{Arc, Weak};

use activation::{
    Active,
    background::StepResult,
    storage_calls::{op, storage_error},
};
use barrier::Transaction;
use logical::{Error, Result};
use plugin_api::{Bytes, Candidate, Check, Entry, Membership, Storage, Write};

use crate::facts::Facts;

/// Storage key of the ID, in both storages. Snapshots and replication skip its prefix.
pub const LOCK_CLUSTER_MARKER: &str = "core/check-lock-cluster";

/// What a node outside the lock cluster must do.
pub const NOT_JOINED: &str = "this node has not joined the Raft cluster of its HA lock, so it \
    cannot become active; unless it joins by itself, run \"strongroom operator raft join\" on it, or \
    bootstrap the lock if it has no members yet";

/// What a member of a second lock cluster must do.
pub(crate) const OTHER_CLUSTER: &str = "the storage has the HA lock of another Raft cluster; stop \
    this node, delete the directory raft below the path of its ha_storage, start it, and join that \
    cluster";

/// Reports whether the HA lock has members, and this node has never been one.
pub fn is_outside(facts: &Facts) -> bool {
    facts.lock_storage().is_some()
        && facts.cluster().is_some_and(|it| it.membership() == Membership::None)
}

/// Reports whether the HA lock has members, and this node should vote among them but does not yet.
pub(crate) fn lacks_vote(facts: &Facts) -> bool {
    let Some(cluster) = facts.lock_storage().and(facts.cluster()) else { return false };

    let fingerprint = cluster.this_node().fingerprint;
    let members = facts.members.load();
    let this = members.iter().find(|member| member.node.fingerprint == fingerprint);
    // A node that is no member yet lacks its vote too.
    this.is_none_or(|this| !this.voter && this.candidate == Candidate::Voter)
}

/// Fails if the last active node was in another lock cluster, as far as this member's entries show.
async fn check_id(facts: &Facts) -> Result<()> {
    let Some(lock_storage) = facts.lock_storage() else { return Ok(()) };

    let own_id = read_marker(lock_storage).await.ok().flatten();
    let stored = read_marker(facts.storage.as_ref()).await?;
    match own_id.zip(stored) {
        Some((id, stored)) if id.value != stored.value => Err(Error::invalid(OTHER_CLUSTER)),
        _ => Ok(()),
    }
}

/// Stores the ID of the lock cluster beside the data, for a node that is becoming active.
pub(super) async fn mark(facts: &Facts, transaction: &Transaction) -> Result<()> {
    let Some(lock_storage) = facts.lock_storage() else { return Ok(()) };
    if !facts.has_shared_storage() {
        return Ok(());
    }
    let id = own_id(lock_storage).await?;

    let key = LOCK_CLUSTER_MARKER.to_owned();
    let unchanged = match read_marker(facts.storage.as_ref()).await? {
        Some(stored) if stored.value == id => return Ok(()),
        Some(stored) => Check::VersionIs(key.clone(), stored.version),
        None => Check::Absent(key.clone()),
    };

    transaction.write_plain(unchanged, Write::Put(key, id));
    Ok(())
}

/// Deletes the marker of a lock cluster that the active node does not use.
pub async fn unmark(active: Arc<Active>, facts: Weak<Facts>) -> Result<StepResult> {
    let facts = facts.upgrade().filter(|it| it.has_shared_storage() && it.lock_storage().is_none());
    if let Some(facts) = facts
        && let Some(stored) = read_marker(facts.storage.as_ref()).await?
    {
        let key = LOCK_CLUSTER_MARKER.to_owned();
        let transaction = active.begin();
        transaction.write_plain(Check::VersionIs(key.clone(), stored.version), Write::Delete(key));
        active.commit(transaction).await?;
        tracing::info!("the data no longer belongs to the Raft cluster of a former HA lock");
    }
    Ok(StepResult::Done)
}

/// Returns the ID of the lock cluster, or creates it. The caller holds the HA lock.
async fn own_id(lock_storage: &dyn Storage) -> Result<Bytes> {
    if let Some(entry) = read_marker(lock_storage).await? {
        return Ok(entry.value);
    }

    let id = Bytes::from(crypto::random::uuid());
    lock_storage.put(op(), LOCK_CLUSTER_MARKER, id.clone()).await.map_err(storage_error)?;
    Ok(id)
}

async fn read_marker(storage: &dyn Storage) -> Result<Option<Entry>> {
    storage.get(op(), LOCK_CLUSTER_MARKER).await.map_err(storage_error)
}
