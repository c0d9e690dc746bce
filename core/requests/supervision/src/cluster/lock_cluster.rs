//! A clustered storage, such as Raft, that serves only as the HA lock of another storage.
//!
//! Its nodes form the *lock cluster*. Two lock clusters would take the data from each other in turn.
//! So each has a random ID in its own entries, and a marker beside the data names the one that counts.
//! An activation with any other lock, or with none, deletes the marker.

use std::sync::{Arc, Weak};

use activation::{
    active::Active,
    background::{presence, workers::StepResult},
    storage_calls::{op, storage_error},
};
use logical::{Error, Result};
use plugin_api::{Bytes, Check, Entry, Membership, Placement, Storage, Write};
use storage::{
    TAKEOVER_WAIT,
    bugs::{Bug, is_planted},
};
use tokio::time::sleep;

use crate::facts::{Facts, transition::Transition};

/// Storage key of the ID, in both storages. Snapshots and replication skip its prefix.
pub const LOCK_CLUSTER_MARKER: &str = "core/check-lock-cluster";

/// What a node outside the lock cluster must do.
pub const NOT_JOINED: &str = "this node has not joined the Raft cluster of its HA lock, so it \
    cannot become active; run \"strongroom operator raft join\" on it, or write to \
    sys/storage/raft/bootstrap if it is the first node";

/// Reports whether the HA lock has members, and this node has never been one.
pub fn is_outside(facts: &Facts) -> bool {
    facts.lock_storage().is_some()
        && facts.cluster().is_some_and(|it| it.membership() == Membership::None)
}

/// Creates the lock cluster for existing data, with this node as its only member.
pub async fn bootstrap(facts: &Facts, _transition: &Transition<'_>) -> Result<()> {
    check_bootstrap(facts).await?;
    facts.clustered()?.bootstrap(op()).await.map_err(storage_error)
}

/// Fails unless this node may bootstrap, and no other node is active. The request needs no token, so
/// it must not take the data from a running cluster. This check can take longer than a heartbeat.
pub async fn check_unused(facts: &Facts) -> Result<()> {
    check_bootstrap(facts).await?;

    let is_used = presence::is_renewed(facts.storage.as_ref()).await.map_err(storage_error)?;
    if is_used && !is_planted(Bug::BootstrapBesideActiveNode) {
        return Err(Error::invalid(
            "a node with another HA lock is active on this storage; stop all such nodes first",
        ));
    }
    Ok(())
}

async fn check_bootstrap(facts: &Facts) -> Result<()> {
    facts.clustered()?;
    if facts.lock_storage().is_none() {
        return Err(Error::invalid(
            "no bootstrap is needed, because sys/init creates the cluster; to add a node, use \
             sys/storage/raft/join on the new node, or retry_join in its configuration",
        ));
    }
    if facts.state.load().unsealed().is_none() {
        return Err(Error::invalid("node must be unsealed to bootstrap"));
    }

    let is_marked = marker(facts.storage.as_ref()).await?.is_some();
    if !is_outside(facts) || (is_marked && !is_planted(Bug::SecondBootstrap)) {
        return Err(Error::invalid(
            "the HA lock is already bootstrapped; add nodes with \"strongroom operator raft join\". \
             If all its nodes have lost their Raft data, unseal one node without ha_storage first",
        ));
    }
    Ok(())
}

/// Fails if the data belongs to another lock cluster, as far as the entries of this member show.
pub async fn check_id(facts: &Facts) -> Result<()> {
    let Some(own) = facts.lock_storage() else { return Ok(()) };

    match marker(own).await.ok().flatten().zip(marker(facts.storage.as_ref()).await?) {
        Some((id, stored)) if id.value != stored.value => Err(other_cluster()),
        _ => Ok(()),
    }
}

/// Fails if the data belongs to another lock cluster. Returns the ID of this one, unless the data has
/// it already or needs none. The caller holds the HA lock.
pub async fn check(facts: &Facts) -> Result<Option<Bytes>> {
    let Some(own) = facts.lock_storage().filter(|_| is_shared(facts)) else { return Ok(None) };
    let id = match marker(own).await? {
        Some(entry) => entry.value,
        None => {
            let id = Bytes::from(crypto::random::uuid());
            own.put(op(), LOCK_CLUSTER_MARKER, id.clone()).await.map_err(storage_error)?;
            id
        }
    };

    match marker(facts.storage.as_ref()).await? {
        None => Ok(Some(id)),
        Some(stored) if stored.value == id || is_planted(Bug::OtherLockClusterIgnored) => Ok(None),
        Some(_) => Err(other_cluster()),
    }
}

/// Waits until the node that has taken the write gate from this one has had time to store its marker.
/// Without a marker, two lock clusters would interrupt each other's wait at the gate for ever.
pub async fn give_way() {
    if !is_planted(Bug::GateTakenInTurn) {
        sleep(2 * TAKEOVER_WAIT).await;
    }
}

fn other_cluster() -> Error {
    Error::invalid(
        "the storage has the HA lock of another Raft cluster; stop this node, delete the directory \
         raft below the path of its ha_storage, start it, and join that cluster",
    )
}

/// Ties the data to the lock cluster of a node that is becoming active.
pub async fn mark(facts: &Facts, active: &Active) -> Result<()> {
    let Some(id) = check(facts).await? else { return Ok(()) };

    let key = LOCK_CLUSTER_MARKER.to_owned();
    let transaction = active.begin();
    transaction.write_plain(Check::Absent(key.clone()), Write::Put(key, id));
    active.commit(transaction).await
}

/// Deletes the marker of a lock cluster that the active node does not use.
pub async fn unmark(active: Arc<Active>, facts: Weak<Facts>) -> Result<StepResult> {
    let facts = facts.upgrade().filter(|it| is_shared(it) && it.lock_storage().is_none());
    if let Some(facts) = facts
        && !is_planted(Bug::FormerLockClusterKept)
        && let Some(stored) = marker(facts.storage.as_ref()).await?
    {
        let key = LOCK_CLUSTER_MARKER.to_owned();
        let transaction = active.begin();
        transaction.write_plain(Check::VersionIs(key.clone(), stored.version), Write::Delete(key));
        active.commit(transaction).await?;
        tracing::info!("the data no longer belongs to the Raft cluster of a former HA lock");
    }
    Ok(StepResult::Done)
}

fn is_shared(facts: &Facts) -> bool {
    facts.settings.storage_placement == Placement::Shared
}

async fn marker(storage: &dyn Storage) -> Result<Option<Entry>> {
    storage.get(op(), LOCK_CLUSTER_MARKER).await.map_err(storage_error)
}
