//! Decides when the holder of an HA lock may take over from the node that was active last.
//!
//! A holder that knows that node to have the same lock does not get here. Any other holder waits while
//! the node answers as the active one, or while it writes heartbeats to the storage.
//!
//! A *lost contest* means that another node has taken the storage while this node held its own
//! lock.

use std::{sync::Arc, time::Duration};

use activation::{
    background::presence::{HEARTBEAT_KEY, Heartbeat},
    storage_calls::{op, storage_error},
};
use ha::LockMatch;
use logical::{Error, Result};
use plugin_api::{Bytes, ErrorKind};
use tokio::time::{Instant, sleep, timeout};

use super::{
    LostContests,
    caller::NoAnswer,
    inquiry::{Answer, Question, Role, ask},
    match_record,
    proof::{Proof, note_other_lock, prove_storage},
};
use crate::{
    cluster::leader::Record,
    facts::{Facts, state::Unsealed},
};

/// Time between two questions, and between two reads of the heartbeat.
pub const POLL: Duration = Duration::from_secs(1);
/// Age at which a heartbeat is overdue, by the clocks of two nodes.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(12);
/// Age of a heartbeat that no plausible difference of two clocks explains.
const CLOCK_DIFFERENCE_MAX: Duration = Duration::from_mins(5);
/// Time for which an unchanged heartbeat shows that its node has left. This needs no common clock.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Time for which a node without a current heartbeat can still answer. A restart may wait this long.
const LATE_ANSWER_WAIT: Duration = Duration::from_millis(250);
/// Time for which a lost contest suggests that another node has another lock.
const CONTEST_MEMORY: Duration = Duration::from_secs(60);
/// A node that gets its lock within this time after its unseal has not waited for another holder.
const FREE_LOCK_MAX: Duration = Duration::from_secs(1);
/// Maximum random part of the pause after a lost contest.
const BACK_OFF_MAX: Duration = Duration::from_secs(30);
/// Time for which a single server waits for an answer before it watches the heartbeat instead.
const SINGLE_SERVER_WAIT: Duration = Duration::from_secs(2);

/// Whether the node in a record is still active on the storage of this node.
#[derive(Clone, Copy, Eq, PartialEq)]
pub enum Presence {
    /// The node answers as the active one, or writes heartbeats.
    Active,
    /// The node has stepped down, has stopped, or is silent.
    Gone,
}

/// How likely it is that the last active node has another lock.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Suspicion {
    /// This is probably a normal failover or restart, which must not wait.
    None,
    /// The lock of this node says nothing about that node, and a firewall may refuse connections.
    OtherLock,
}

/// Finds out whether the node in a record is still active. The caller holds its own lock.
pub async fn presence(facts: &Arc<Facts>, unsealed: &Arc<Unsealed>, record: &Record) -> Presence {
    if record.is_of_old_release() {
        return watch_heartbeat(facts, Suspicion::OtherLock).await;
    }

    let is_suspect =
        match_record(facts, unsealed, record) == LockMatch::Other || lost_contests(unsealed) > 0;
    let suspicion = if is_suspect { Suspicion::OtherLock } else { Suspicion::None };

    // A node without a cluster port never answers. If this node got its lock right after the
    // unseal, the other node did not hold that lock and may still run. Only its heartbeats can then
    // tell.
    let was_lock_free = unsealed.sharing.unsealed_at.elapsed() < FREE_LOCK_MAX;
    let is_other_machine = record.api_addr != facts.settings.identity.api_addr;
    let cannot_answer = record.cluster_addr.is_empty() && was_lock_free && is_other_machine;

    let answer = tokio::select! {
        biased;
        answer = await_answer(facts, record, suspicion), if !cannot_answer => answer,
        presence = watch_heartbeat(facts, suspicion) => {
            if let (Presence::Active, Some(lock)) = (presence, &record.lock) {
                note_other_lock(unsealed, lock);
            }
            return presence;
        }
    };
    let Some(answer) = answer.filter(Answer::is_active) else { return Presence::Gone };

    match (prove_storage(facts, unsealed, &record.cluster_addr, &answer.node).await, &answer.lock) {
        (Proof::OtherStorage, _) => return Presence::Gone,
        (Proof::SameStorage, Some(lock)) if answer.role == Role::Active => {
            note_other_lock(unsealed, lock);
        }
        _ => {}
    }
    Presence::Active
}

/// Asks the node in a record until it answers. Returns `None` if it has stopped.
async fn await_answer(facts: &Facts, record: &Record, suspicion: Suspicion) -> Option<Answer> {
    loop {
        match ask(facts, &record.cluster_addr, &Question::State).await {
            Ok(answer) => return Some(answer),
            Err(NoAnswer::Refused(_)) if suspicion == Suspicion::None => return None,
            Err(_) => sleep(POLL).await,
        }
    }
}

/// Reads the heartbeat until it changes, or until it shows that no node is active.
async fn watch_heartbeat(facts: &Facts, suspicion: Suspicion) -> Presence {
    let mut first: Option<Bytes> = None;
    let mut unchanged_since = Instant::now();
    let mut age_max = match suspicion {
        Suspicion::None => HEARTBEAT_AGE_MAX,
        Suspicion::OtherLock => CLOCK_DIFFERENCE_MAX,
    };

    loop {
        match facts.storage.get(op(), HEARTBEAT_KEY).await {
            // Sealing deletes the heartbeat.
            Ok(None) => break,
            Ok(Some(entry)) if *first.get_or_insert(entry.value.clone()) != entry.value => {
                return Presence::Active;
            }
            Ok(Some(entry)) => {
                // A value that cannot be parsed has no time: a standby or an old release has
                // written it. Under suspicion, only `SILENCE_MAX` then ends the wait.
                let is_old = match Heartbeat::parse(&entry.value) {
                    Some(heartbeat) => age(facts, &heartbeat) > age_max,
                    None => suspicion == Suspicion::None,
                };
                if is_old || unchanged_since.elapsed() >= SILENCE_MAX {
                    break;
                }
            }
            // The active node cannot write during an outage of the storage. So the silence is
            // measured again from now, and the age of the heartbeat no longer counts.
            Err(_) if suspicion == Suspicion::OtherLock => {
                unchanged_since = Instant::now();
                age_max = Duration::MAX;
            }
            Err(_) => {}
        }
        sleep(POLL).await;
    }

    // The caller asks the node at the same time. This pause lets a late answer win.
    sleep(if suspicion == Suspicion::None { LATE_ANSWER_WAIT } else { POLL }).await;
    Presence::Gone
}

/// Reports whether the next heartbeat should have replaced this one by now.
pub(super) fn is_overdue(facts: &Facts, heartbeat: &Heartbeat) -> bool {
    age(facts, heartbeat) > HEARTBEAT_AGE_MAX
}

fn age(facts: &Facts, heartbeat: &Heartbeat) -> Duration {
    Duration::try_from(facts.clock.now().duration_since(heartbeat.time)).unwrap_or_default()
}

/// Records that another node has taken the storage while this node held its lock. Returns a random
/// pause, which grows with each loss and is zero after the first.
pub fn note_lost_contest(unsealed: &Unsealed) -> Duration {
    let earlier = lost_contests(unsealed);
    let lost = LostContests { count: earlier + 1, last: Instant::now() };
    unsealed.sharing.known.lock().lost_contests = Some(lost);

    // The limit is 0 s, 3 s, 15 s, and then `BACK_OFF_MAX`. A random share of it keeps two nodes
    // from trying again at the same time.
    let limit = POLL.saturating_mul(4_u32.saturating_pow(earlier) - 1).min(BACK_OFF_MAX);
    let [share] = crypto::random::bytes();
    limit * u32::from(share) / u32::from(u8::MAX)
}

/// Returns the number of contests that this node has lost in a row, or 0 if the last one is old.
fn lost_contests(unsealed: &Unsealed) -> u32 {
    match unsealed.sharing.known.lock().lost_contests {
        Some(lost) if lost.last.elapsed() < CONTEST_MEMORY => lost.count,
        _ => 0,
    }
}

/// Fails if the node in a record is active on the storage of this server, which has no HA lock.
pub async fn refuse_beside_cluster(
    facts: &Arc<Facts>,
    unsealed: &Arc<Unsealed>,
    record: &Record,
) -> Result<()> {
    // A single server leaves the record of a former cluster in place, but replaces the heartbeat.
    let entry = match facts.storage.get(op(), HEARTBEAT_KEY).await {
        // Only an active node repairs the entry, so it must not prevent the unseal.
        Err(error) if error.kind == ErrorKind::Corrupt => None,
        read => read.map_err(storage_error)?,
    };
    let Some(entry) = entry else { return Ok(()) };

    let is_active = match Heartbeat::parse(&entry.value) {
        Some(heartbeat) if heartbeat.node == record.node => {
            let proof = prove_storage(facts, unsealed, &record.cluster_addr, &record.node);
            match timeout(SINGLE_SERVER_WAIT, proof).await {
                Ok(Proof::SameStorage) => true,
                Ok(Proof::OtherStorage) => false,
                Ok(Proof::Failed(_)) | Err(_) => {
                    watch_heartbeat(facts, Suspicion::OtherLock).await == Presence::Active
                }
            }
        }
        None if record.is_of_old_release() => {
            presence(facts, unsealed, record).await == Presence::Active
        }
        Some(_) | None => false,
    };
    if !is_active {
        return Ok(());
    }

    Err(Error::invalid(
        "a node of a cluster is active on this storage, and this server has no HA lock; give it the \
         ha_enabled or ha_storage of the cluster, or stop the cluster first",
    ))
}
