//! The proof that another node is active on the storage of this node, and the test of their locks.

use std::{mem, sync::Arc, time::Duration};

use activation::{
    background::presence::{HEARTBEAT_KEY, Heartbeat, write_as_standby},
    storage_calls::op,
};
use ha::LockMatch;
use sys::Fault;
use tokio::time::sleep;

use super::{
    LockName,
    caller::NoAnswer,
    inquiry::{Answer, HeartbeatWrite, Question, ask, ask_with},
    match_lock, match_record, original,
    turn::is_overdue,
};
use crate::{
    cluster::{leader::Record, monitor},
    facts::{Facts, state::Unsealed},
};

/// Number of missing heartbeats in a row that prove another storage. Another write can hide one.
const ATTEMPTS_MAX: usize = 3;
/// Pause before a standby asks a node on another storage again.
const OTHER_STORAGE_PAUSE: Duration = Duration::from_secs(5);
/// Pauses before the attempts to compare the locks, in seconds.
const LOCK_TEST_PAUSES: [u64; 6] = [0, 2, 4, 8, 16, 32];

/// What a standby has found out about an active node.
pub(crate) enum Proof {
    /// The node is active on the storage of this node, or has no way to show that.
    SameStorage,
    /// The node is active on another storage.
    OtherStorage,
    /// The node does not answer, or is not active. The text names the setting to check.
    Failed(String),
}

/// Whether one of two nodes has read what the other one has just written.
enum Evidence {
    Found,
    Missing,
    /// The storage rejects the writes of both nodes.
    Impossible,
}

/// Fails unless the node in a record is known to be active on the storage of this standby. Asks the
/// node if necessary. The error names the setting to check.
pub async fn confirm(
    facts: &Arc<Facts>,
    unsealed: &Arc<Unsealed>,
    record: &Record,
) -> Result<(), String> {
    if record.is_of_old_release() {
        return Err(Fault::OLD_RELEASE.public.to_owned());
    }
    if is_trusted(facts, unsealed, record) {
        return Ok(());
    }

    match prove_storage(facts, unsealed, &record.cluster_addr, &record.node).await {
        Proof::SameStorage => Ok(()),
        Proof::OtherStorage => {
            sleep(OTHER_STORAGE_PAUSE).await;
            Err(format!(
                "{} leads to a node that is active on another storage; check the storage stanza \
                 and the cluster_addr of both nodes",
                record.cluster_addr
            ))
        }
        Proof::Failed(why) => Err(why),
    }
}

/// Reports whether a standby may redirect clients to the node in a record, which it cannot ask. Only
/// the heartbeats of that node can then show that the storage is no copy.
pub async fn may_redirect(facts: &Facts, unsealed: &Unsealed, record: &Record) -> bool {
    if record.is_of_old_release() {
        // With a cluster port, a standby asks this only after the time of a failover has passed.
        if !mem::replace(&mut unsealed.sharing.known.lock().has_logged_old_release, true) {
            tracing::warn!("this node serves no requests: {}", Fault::OLD_RELEASE.public);
        }
        return false;
    }
    if is_trusted(facts, unsealed, record) {
        return true;
    }

    let entry = facts.storage.get(op(), HEARTBEAT_KEY).await.ok().flatten();
    let stored = entry.and_then(|entry| Heartbeat::parse(&entry.value));
    let Some(stored) = stored.filter(|it| it.node == record.node) else { return false };

    let mut known = unsealed.sharing.known.lock();
    // Two different heartbeats of one process prove that it writes to this storage.
    let first = known.first_heartbeat.take().filter(|it| it.node == stored.node);
    let first = known.first_heartbeat.insert(first.unwrap_or_else(|| stored.clone()));
    if *first != stored {
        known.proven_node = Some(stored.node);
        return true;
    }

    // A standby that has just started must not wait for the next heartbeat.
    !is_overdue(facts, &stored)
}

/// Reports whether the node in a record needs no further proof.
fn is_trusted(facts: &Facts, unsealed: &Unsealed, record: &Record) -> bool {
    if !facts.may_have_rival() {
        return true;
    }

    let shares_lock = match_record(facts, unsealed, record) == LockMatch::Same;
    let known = unsealed.sharing.known.lock();
    let has_live_storage = known.proven_node.is_some() || known.has_been_active;

    // If a copy replaces a live storage, its record names a node of another lock.
    known.proven_node.as_ref() == Some(&record.node) || (has_live_storage && shares_lock)
}

/// Finds out whether the node at `address` is active on the storage of this node. Asks nothing if the
/// result for the process with the ID `process` is known.
pub(crate) async fn prove_storage(
    facts: &Arc<Facts>,
    unsealed: &Arc<Unsealed>,
    address: &str,
    process: &str,
) -> Proof {
    let sharing = &unsealed.sharing;
    let _proving = sharing.proving.lock().await;
    if sharing.known.lock().proven_node.as_deref() == Some(process) {
        return Proof::SameStorage;
    }
    if original::is_original(unsealed, process) {
        return Proof::OtherStorage;
    }

    let mut own_value = None;
    let mut last_miss = None;
    for _ in 0..ATTEMPTS_MAX {
        let answer = match ask_with(facts, unsealed, address, &Question::Heartbeat).await {
            Ok(answer) if answer.is_active() => answer,
            Ok(_) => return Proof::Failed(not_active(facts, address)),
            Err(NoAnswer::Refused(why) | NoAnswer::Silent(why) | NoAnswer::Rejected(why)) => {
                return Proof::Failed(why);
            }
        };

        match find_evidence(facts, &answer.heartbeat, &mut own_value).await {
            Ok(Evidence::Found) => return note_same_storage(facts, unsealed, address, answer),
            Ok(Evidence::Missing) => last_miss = Some(answer),
            // A full storage must still serve reads. The next call tries the proof again.
            Ok(Evidence::Impossible) => return Proof::SameStorage,
            Err(why) => return Proof::Failed(why),
        }
    }

    if let Some(answer) = &last_miss
        && let HeartbeatWrite::Stored(missing) = &answer.heartbeat
    {
        original::note_missing_heartbeat(facts, unsealed, address, answer, missing.clone()).await;
    }
    Proof::OtherStorage
}

/// Looks for the heartbeat that the active node has written. If that node cannot write, this node
/// writes `own_value`, which the next answer must contain.
async fn find_evidence(
    facts: &Facts,
    write: &HeartbeatWrite,
    own_value: &mut Option<String>,
) -> Result<Evidence, String> {
    let failed = |error| format!("the storage fails: {error}");

    match write {
        HeartbeatWrite::Stored(heartbeat) => {
            let is_stored = heartbeat.is_in(facts.storage.as_ref()).await.map_err(failed)?;
            Ok(if is_stored { Evidence::Found } else { Evidence::Missing })
        }
        HeartbeatWrite::Rejected { stored } if own_value.as_ref() == Some(stored) => {
            Ok(Evidence::Found)
        }
        HeartbeatWrite::Rejected { .. } => match write_as_standby(Arc::clone(&facts.storage)).await
        {
            Ok(value) => {
                *own_value = Some(value);
                Ok(Evidence::Missing)
            }
            Err(error) if error.retryable => Err(failed(error)),
            Err(_) => Ok(Evidence::Impossible),
        },
        HeartbeatWrite::Missing => {
            Err("the active node cannot write to the storage; read its log".to_owned())
        }
    }
}

/// Records that the node which has given an answer is active on the storage of this node.
fn note_same_storage(
    facts: &Arc<Facts>,
    unsealed: &Arc<Unsealed>,
    address: &str,
    answer: Answer,
) -> Proof {
    unsealed.sharing.known.lock().proven_node = Some(answer.node);
    unsealed.sharing.copy.settle();

    start_lock_test(facts, unsealed, address, answer.lock);
    Proof::SameStorage
}

/// Explains why the stored address of the active node leads to a standby.
pub fn not_active(facts: &Facts, address: &str) -> String {
    let address = address.trim_start_matches("https://");
    match monitor::outage_cause(facts) {
        // This node cannot learn which node is active, so the address is only outdated.
        Some(cause) => format!("{address} is no longer the active node: {cause}"),
        None => format!(
            "{address} leads to a node that is not the active one; check that the nodes reach \
             their storage, and that each cluster_addr leads to one node alone"
        ),
    }
}

/// Compares the locks in the background, and adopts the name of a lock that is the same.
fn start_lock_test(
    facts: &Arc<Facts>,
    unsealed: &Arc<Unsealed>,
    address: &str,
    lock: Option<LockName>,
) {
    let Some(lock) = lock else { return };
    if !facts.has_ha() {
        return;
    }

    let facts = Arc::downgrade(facts);
    let unsealed = Arc::clone(unsealed);
    let address = address.to_owned();

    tokio::spawn(async move {
        for pause in LOCK_TEST_PAUSES {
            sleep(Duration::from_secs(pause)).await;
            let Some(facts) = facts.upgrade().filter(|it| it.as_standby().is_some()) else {
                return;
            };

            let found = compare_locks(&facts, &unsealed, &address, &lock).await;
            if found == LockMatch::Same {
                unsealed.sharing.copy.note_own_lock();
            }

            match (found, &lock) {
                (LockMatch::Unknown, LockName::Random(_)) => continue,
                (LockMatch::Same, LockName::Random(name)) if facts.as_standby().is_some() => {
                    unsealed.sharing.known.lock().lock_name.clone_from(name);
                }
                (LockMatch::Other, _) => note_other_lock(&unsealed, &lock),
                _ => {}
            }
            return;
        }
    });
}

/// Compares the lock of this node with `lock`, which is that of the node at `address`.
pub(super) async fn compare_locks(
    facts: &Facts,
    unsealed: &Unsealed,
    address: &str,
    lock: &LockName,
) -> LockMatch {
    let known = match_lock(facts, unsealed, lock);
    if known != LockMatch::Unknown {
        return known;
    }
    let Some(test_locks) = facts.test_locks() else { return known };

    let ask_to_examine = async |owner| match ask(facts, address, &Question::Lock { owner }).await {
        // The node may have been restarted with another lock.
        Ok(answer) if answer.lock.as_ref() == Some(lock) => answer.lock_match,
        Ok(_) | Err(_) => LockMatch::Unknown,
    };
    test_locks.compare(ask_to_examine).await
}

/// Records that the active node has another lock than this node, and logs it once.
pub(super) fn note_other_lock(unsealed: &Unsealed, lock: &LockName) {
    let before = unsealed.sharing.known.lock().other_lock.replace(lock.clone());
    if before.as_ref() != Some(lock) {
        tracing::warn!(
            "the active node has another HA lock than this node, so this node forwards requests, \
             and takes over only when that node has left; give all nodes the same HA lock"
        );
    }
}
