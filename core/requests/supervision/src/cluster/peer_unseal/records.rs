//! The hashes of the unseal tickets in the barrier, by the fingerprints of the nodes' keys.
//!
//! The records never leave their cluster, and no restore takes one from a snapshot.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{Active, background::StepResult};
use logical::{Error, Result};
use mount::{TransactionView, keys::UNSEAL_TICKETS};
use plugin_api::NodeIdentity;
use sdk::{Collection, View};
use serde::{Deserialize, Serialize};
use sys::HaNode;
use tokio::time::sleep;

use super::{Failure, Reason, members, versions::Versions};
use crate::{facts::Facts, proof::Admissions};

const RECORDS: Collection<Record> = Collection::new(UNSEAL_TICKETS);

/// Time between two searches for obsolete records.
const PERIOD: Duration = Duration::from_secs(2);

#[derive(Deserialize, Serialize)]
struct Record {
    node_id: String,
    /// SHA-256 hash of the ticket, in hex. `None` marks a revoked node, which may still be unsealed
    /// and would otherwise register again.
    ticket_hash: Option<String>,
    /// Number that grows with each write for this key.
    version: i64,
}

impl Record {
    /// Reports whether this record has a hash that was replaced or deleted, and has come back.
    fn is_replayed(&self, fingerprint: &str, seen: &Versions) -> bool {
        self.ticket_hash.is_some() && seen.is_superseded(fingerprint, self.version)
    }
}

/// Reads a record. A corrupt one counts as missing, so that the next registration replaces it.
async fn read(view: &dyn View, fingerprint: &str) -> Result<Option<Record>> {
    Ok(Error::unless_damaged(RECORDS.get(view, fingerprint).await)?.flatten())
}

/// Writes the record of a node, with a version above the stored one and above `newest`.
async fn write(
    facts: &Facts,
    view: &dyn View,
    node: NodeIdentity,
    ticket_hash: Option<String>,
    newest: i64,
) -> Result<()> {
    let stored = read(view, &node.fingerprint).await?.map_or(0, |record| record.version);
    // The time keeps the order after a deletion, even if this node has seen no earlier version.
    let version = facts.clock.now().as_millisecond().max(stored.max(newest).saturating_add(1));
    RECORDS.put(view, &node.fingerprint, &Record { node_id: node.id, ticket_hash, version })
}

/// Returns the hash of a node's ticket, or an empty text if it has none. Fails for a revoked node.
pub(super) async fn stored_hash(
    view: &dyn View,
    node: &NodeIdentity,
    seen: &Versions,
) -> Result<String, Failure> {
    match read(view, &node.fingerprint).await? {
        Some(record) if record.is_replayed(&node.fingerprint, seen) => Ok(String::new()),
        Some(Record { ticket_hash: None, .. }) => Err(Reason::Revoked.into()),
        Some(Record { node_id, ticket_hash: Some(hash), .. }) if node_id == node.id => Ok(hash),
        Some(_) | None => Ok(String::new()),
    }
}

/// Returns the member with this key and the result of [`stored_hash`]. Fails for a witness.
pub(super) async fn look_up(
    facts: &Facts,
    view: &dyn View,
    fingerprint: &str,
    seen: &Versions,
) -> Result<(NodeIdentity, String), Failure> {
    let witnesses = facts.clustered()?.witnesses();
    let mut nodes = members(facts).await?.into_iter().map(|member| member.node);
    let member = nodes.find(|it| it.fingerprint == fingerprint && !witnesses.contains(&it.id));
    let member = member.ok_or(Reason::NotMember)?;

    let hash = stored_hash(view, &member, seen).await?;
    Ok((member, hash))
}

/// Replaces the hash of a member's ticket. Fails unless `former` is still the stored hash, because
/// the member has kept only that ticket beside the new one.
pub(super) async fn replace(
    facts: &Facts,
    active: &Active,
    fingerprint: &str,
    former: &str,
    hash: String,
    seen: &Versions,
) -> Result<(), Failure> {
    let _no_removal = Admissions::of(active).running.read().await;
    let transaction = active.begin();
    let view = TransactionView(&transaction);

    let (member, stored) = look_up(facts, &view, fingerprint, seen).await?;
    if stored != former {
        return Err(Reason::Failed.with("another registration has come first"));
    }

    // The last heartbeat may be that of an earlier process, which lacked the setting.
    for standby in facts.peers.lock().values_mut().filter(|it| is_at(it, &member)) {
        standby.unseal_from_peers = true;
    }

    write(facts, &view, member, Some(hash), seen.newest(fingerprint)).await?;
    Ok(active.commit(transaction).await?)
}

/// Deletes the hash of a revoked node, and keeps it from registering while it stays a member.
/// `fingerprint` is the key with which the node has joined, if that is known.
pub(crate) async fn revoke(
    facts: &Facts,
    view: &dyn View,
    id: &str,
    fingerprint: Option<&str>,
) -> Result<()> {
    if facts.storage.clustered().is_none() {
        return Ok(());
    }

    for member in members(facts).await? {
        let node = member.node;
        if node.id == id && fingerprint.is_none_or(|it| it == node.fingerprint) {
            write(facts, view, node, None, 0).await?;
        }
    }
    Ok(())
}

/// Deletes the hash of a member that is about to be removed. A revocation stays in effect, because
/// the removal may fail.
pub(crate) async fn forget(active: &Active, id: &str) -> Result<()> {
    delete_if(active, |_, record| record.node_id == id && record.ticket_hash.is_some()).await
}

/// Returns `seen` with the present state of the records.
pub(super) async fn note_all(view: &dyn View, mut seen: Versions) -> Result<Versions> {
    let present = RECORDS.page(view, "", 0).await?.keys;
    for fingerprint in &present {
        if let Some(record) = read(view, fingerprint).await? {
            seen.note(fingerprint, record.version);
        }
    }

    seen.note_deletions(&present);
    Ok(seen)
}

/// Deletes the records that have come back. Their nodes then register again, if they are unsealed.
pub(super) async fn delete_replayed(active: &Active, seen: &Versions) -> Result<()> {
    delete_if(active, |fingerprint, record| {
        let is_replayed = record.is_replayed(fingerprint, seen);
        if is_replayed {
            tracing::warn!(
                node = record.node_id,
                "deleting an old record of an unseal ticket that has come back; unless you have \
                 recovered the cluster from old disks, find out who uses a copy of a member's disk"
            );
        }
        is_replayed
    })
    .await
}

/// Deletes the obsolete records, for as long as this node is active. This needs no setting.
pub async fn run(active: Arc<Active>, facts: Weak<Facts>) -> Result<StepResult> {
    let Some(facts) = facts.upgrade().filter(|it| it.storage.clustered().is_some()) else {
        return Ok(StepResult::Done);
    };

    if let Err(error) = delete_obsolete(&facts, &active).await {
        // Other log lines report a storage that fails.
        tracing::debug!(%error, "cannot delete obsolete unseal tickets, retrying");
    }
    drop(facts);

    sleep(PERIOD).await;
    Ok(StepResult::Repeat)
}

/// Deletes the records of former members and of witnesses. Also deletes those of nodes that run
/// without the setting, because they no longer replace their tickets.
async fn delete_obsolete(facts: &Facts, active: &Active) -> Result<()> {
    if RECORDS.page(&TransactionView(&active.begin()), "", 1).await?.keys.is_empty() {
        return Ok(());
    }

    let own = facts.clustered()?.this_node().fingerprint;
    let lacks_setting = |node: &NodeIdentity| {
        let standbys = facts.current_standbys();
        (node.fingerprint == own && !facts.settings.unseal_from_peers)
            || standbys.iter().any(|it| is_at(it, node) && !it.unseal_from_peers)
    };

    let witnesses = facts.clustered()?.witnesses();
    let members = members(facts).await?;
    let is_obsolete = |fingerprint: &str, record: &Record| {
        let mut nodes = members.iter().map(|member| &member.node);
        let Some(node) = nodes.find(|it| it.fingerprint == fingerprint) else { return true };
        record.ticket_hash.is_some() && (witnesses.contains(&node.id) || lacks_setting(node))
    };
    delete_if(active, is_obsolete).await
}

async fn delete_if(
    active: &Active,
    is_obsolete: impl Fn(&str, &Record) -> bool + Sync,
) -> Result<()> {
    let is_obsolete = &is_obsolete;
    let attempt = move |_| async move {
        let transaction = active.begin();
        let view = TransactionView(&transaction);

        for fingerprint in RECORDS.page(&view, "", 0).await?.keys {
            if read(&view, &fingerprint).await?.is_some_and(|it| is_obsolete(&fingerprint, &it)) {
                RECORDS.delete(&view, &fingerprint)?;
            }
        }
        active.commit(transaction).await
    };
    mount::retry_conflicts(attempt).await
}

/// Reports whether a heartbeat comes from the address of a member.
fn is_at(standby: &HaNode, member: &NodeIdentity) -> bool {
    standby.cluster_address.trim_start_matches("https://") == member.address
}
