//! Finds out whether the storage of this node is a copy, and keeps a copy away from the original's lock.
//!
//! There is one verdict: the storage is a copy if the very process that it names as active is active on
//! another storage. Any other process at that address proves nothing, because it may be the one with
//! the copy. A node without this verdict becomes active, as it must after the restore of a database.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{ACTIVATION, LEADER, background::presence::Heartbeat};
use futures_util::future::join;
use ha::LockMatch;
use parking_lot::Mutex;
use sys::{Fault, Finding};
use tokio::{
    sync::{Notify, OnceCell},
    time::{Instant, sleep},
};

use super::{
    inquiry::{Answer, Question, ask},
    proof::{compare_locks, prove_storage},
};
use crate::{
    cluster::leader::{self, Record},
    facts::{Facts, state::Unsealed},
};

/// Time between two questions to the named process.
const PERIOD: Duration = Duration::from_secs(5);
/// Time for which an answer counts. It covers a question that fails slowly.
const ANSWER_AGE_MAX: Duration = Duration::from_secs(30);

/// What this node knows about the process that its storage named as active at the unseal.
#[derive(Default)]
pub(super) struct CopyCheck {
    /// The record of that process, which an activation replaces in the storage. The cell contains
    /// `None` if the storage cannot be a copy of a running cluster.
    named: OnceCell<Option<Record>>,
    evidence: Mutex<CopyEvidence>,
    changed: Notify,
}

#[derive(Default)]
struct CopyEvidence {
    foreign: Option<ForeignNode>,
    /// Whether a foreign node has held the HA lock of this node. If this node took that lock, the
    /// other cluster could not become active again. So time does not end this.
    is_lock_foreign: bool,
    /// Whether the storage belongs to the cluster of this node, so that nothing is left to check.
    is_settled: bool,
}

/// A node at the address of the named process that is active on another storage.
#[derive(Clone)]
struct ForeignNode {
    /// A heartbeat of that node which the storage of this node lacks.
    missing: Heartbeat,
    lock: LockMatch,
    answered_at: Instant,
}

impl CopyCheck {
    fn named(&self) -> Option<&Record> {
        self.named.get()?.as_ref()
    }

    fn foreign(&self) -> Option<ForeignNode> {
        self.evidence.lock().foreign.clone()
    }

    /// Returns the named process, while it is active on another storage.
    fn original(&self) -> Option<ForeignNode> {
        let named = self.named()?;
        let foreign = self.foreign().filter(|it| it.missing.node == named.node);
        foreign.filter(|it| it.answered_at.elapsed() < ANSWER_AGE_MAX)
    }

    /// Records that the storage belongs to the cluster of this node.
    pub(super) fn settle(&self) {
        let mut evidence = self.evidence.lock();
        evidence.foreign = None;
        evidence.is_settled = true;
    }

    /// Records that a node which is active on the storage of this node holds its HA lock.
    pub(super) fn note_own_lock(&self) {
        self.evidence.lock().is_lock_foreign = false;
    }
}

/// Remembers the process that the storage names as active. This must precede the first activation.
/// Returns `false` if the record cannot be read, or came with a snapshot.
pub async fn remember_active_node(unsealed: &Unsealed) -> bool {
    let named = unsealed.sharing.copy.named.get_or_try_init(|| read_record(unsealed)).await;
    named
        .inspect_err(|error| tracing::debug!(%error, "cannot read which node is active, retrying"))
        .is_ok_and(Option::is_some)
}

async fn read_record(unsealed: &Unsealed) -> barrier::Result<Option<Record>> {
    let barrier = &unsealed.barrier;
    let (record, claim) = join(barrier.get(LEADER), barrier.find_claim(ACTIVATION)).await;

    // A restored snapshot has the record without its claim. It is meant to be a cluster of its own.
    let Some(Ok(record)) = record?.as_deref().map(leader::parse) else { return Ok(None) };
    let owner = claim?.owner().map(|owner| format!("{owner:x}"));
    Ok(Some(record).filter(|it| !it.is_of_old_release() && it.claim == owner))
}

/// Asks the named process until the storage is known to belong to the cluster of this node.
pub async fn watch(facts: Weak<Facts>, unsealed: Arc<Unsealed>) {
    let sharing = &unsealed.sharing;
    while let Some(facts) = facts.upgrade() {
        remember_active_node(&unsealed).await;

        // A node with a free lock can become active before a slow answer arrives.
        let has_stayed_alone = sharing.known.lock().has_been_active
            && sharing.unsealed_at.elapsed() > ANSWER_AGE_MAX
            && !is_running(&unsealed);
        let is_settled = sharing.copy.evidence.lock().is_settled;
        if is_settled || has_stayed_alone || matches!(sharing.copy.named.get(), Some(None)) {
            break;
        }

        if let Some(named) = sharing.copy.named() {
            ask_named_process(&facts, &unsealed, named).await;
        }
        drop(facts);
        sleep(PERIOD).await;
    }
    sharing.copy.settle();
}

async fn ask_named_process(facts: &Arc<Facts>, unsealed: &Arc<Unsealed>, named: &Record) {
    let check = &unsealed.sharing.copy;

    // A missing heartbeat can still arrive, if this node was left with a former primary of its database.
    if let Some(foreign) = check.foreign()
        && foreign.missing.is_in(facts.storage.as_ref()).await == Ok(true)
    {
        let mut evidence = check.evidence.lock();
        evidence.foreign = None;
        evidence.is_lock_foreign = false;
    }

    let address = &named.cluster_addr;
    let answer = ask(facts, address, &Question::State).await.ok();
    let Some(answer) = answer.filter(|it| it.is_active() && it.node == named.node) else { return };

    // A known original need not write another heartbeat.
    match check.original() {
        Some(it) => note_missing_heartbeat(facts, unsealed, address, &answer, it.missing).await,
        None => drop(prove_storage(facts, unsealed, address, &named.node).await),
    }
}

/// Records that the storage of this node lacks a heartbeat of the active node at `address`, and
/// compares their locks.
pub(super) async fn note_missing_heartbeat(
    facts: &Facts,
    unsealed: &Unsealed,
    address: &str,
    answer: &Answer,
    missing: Heartbeat,
) {
    let check = &unsealed.sharing.copy;
    remember_active_node(unsealed).await;
    let Some(named) = check.named().filter(|it| it.cluster_addr == address) else { return };
    if check.evidence.lock().is_settled {
        return;
    }

    let known = check.foreign().filter(|it| it.missing.node == answer.node);
    let lock = match (known.map(|it| it.lock).unwrap_or_default(), &answer.lock) {
        (LockMatch::Unknown, Some(name)) => compare_locks(facts, unsealed, address, name).await,
        (lock, _) => lock,
    };

    let is_new_verdict = answer.node == named.node && !is_running(unsealed);
    let mut evidence = check.evidence.lock();
    if evidence.is_settled {
        return;
    }
    if is_new_verdict {
        tracing::warn!(original = address, "{}", Fault::STORAGE_COPY.public);
    }

    evidence.foreign = Some(ForeignNode { missing, lock, answered_at: Instant::now() });
    evidence.is_lock_foreign |= lock == LockMatch::Same;
    check.changed.notify_waiters();
}

/// Reports whether this node is on a copy of a running cluster.
pub(crate) fn is_running(unsealed: &Unsealed) -> bool {
    unsealed.sharing.copy.original().is_some()
}

/// Reports whether this process is known as the active node of the original.
pub(super) fn is_original(unsealed: &Unsealed, process: &str) -> bool {
    unsealed.sharing.copy.original().is_some_and(|it| it.missing.node == process)
}

/// Reports whether the address in a record has led to a node on another storage.
pub fn leads_elsewhere(unsealed: &Unsealed, record: &Record) -> bool {
    let check = &unsealed.sharing.copy;
    check.foreign().is_some() && check.named().is_some_and(|named| named.node == record.node)
}

/// Returns why this node must not take its HA lock.
pub fn lock_obstacle(facts: &Facts, unsealed: &Unsealed) -> Option<Fault> {
    let check = &unsealed.sharing.copy;
    if check.evidence.lock().is_lock_foreign {
        return Some(Fault::LOCK_LEFT_ALONE);
    }

    // The original admits no node of a copy to its Raft lock.
    let is_untested = check.original().is_some_and(|it| it.lock == LockMatch::Unknown);
    (is_untested && facts.lock_storage().is_none()).then_some(Fault::STORAGE_COPY)
}

/// Waits until there is a [`lock_obstacle`], and returns it.
pub async fn until_lock_is_blocked(facts: &Facts, unsealed: &Unsealed) -> Fault {
    loop {
        // Created before the state is read, so that no change is missed.
        let changed = unsealed.sharing.copy.changed.notified();
        if let Some(obstacle) = lock_obstacle(facts, unsealed) {
            return obstacle;
        }
        changed.await;
    }
}

/// Returns the condition of a node on a copy. Its subject is the active node of the original.
pub(crate) fn condition(facts: &Facts) -> Option<Finding> {
    let state = facts.state.load();
    let check = &state.unsealed()?.sharing.copy;
    let name = check.original().and(check.named())?.cluster_addr.trim_start_matches("https://");
    Some(Fault::STORAGE_COPY.about(format!("Original {name}"), Fault::STORAGE_COPY.public))
}
