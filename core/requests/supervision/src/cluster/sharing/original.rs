//! Looks for the cluster from whose storage the storage of this node was copied.
//!
//! After its unseal, a node asks the nodes that its storage names. If one of them is active on another
//! storage, this node is on a copy. A copy that reaches none of them looks like a crashed cluster, and
//! so it becomes active. That is how a backup of the database is restored.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{ACTIVATION, LEADER, background::presence::Heartbeat, known_nodes};
use futures_util::{StreamExt, future::join3, stream::FuturesUnordered};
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

/// Time between two rounds of questions.
const PERIOD: Duration = Duration::from_secs(5);
/// Time for which the original may have no active node. It exceeds a failover behind the write gate.
const ABSENCE_MAX: Duration = Duration::from_secs(30);

/// The state of the search for the *original*: the running cluster whose storage was copied.
#[derive(Default)]
pub(super) struct OriginalSearch {
    /// The nodes to ask. The cell is empty until the storage was read. It contains `None` if the
    /// storage cannot be a copy of a running cluster.
    named: OnceCell<Option<NamedNodes>>,
    found: Mutex<SearchResult>,
    changed: Notify,
}

/// The nodes that the storage named at the unseal. They are kept in memory, because an activation
/// replaces the stored entries.
struct NamedNodes {
    /// The record of the active node.
    active: Record,
    /// Cluster addresses of the other known nodes.
    others: Vec<String>,
}

#[derive(Default)]
enum SearchResult {
    #[default]
    NothingYet,
    /// The search has ended without a result.
    Nothing,
    Original(Original),
}

/// The active node of the cluster whose storage was copied.
#[derive(Clone)]
struct Original {
    address: String,
    /// A heartbeat of that node which the storage of this node lacks.
    missing: Heartbeat,
    /// Whether this node has the HA lock of the original.
    lock: LockMatch,
    answered_at: Instant,
}

impl OriginalSearch {
    /// Returns the original, unless it has been silent for a long time.
    fn running_original(&self) -> Option<Original> {
        match &*self.found.lock() {
            SearchResult::Original(it) if it.answered_at.elapsed() < ABSENCE_MAX => {
                Some(it.clone())
            }
            _ => None,
        }
    }

    fn named_nodes(&self) -> Option<&NamedNodes> {
        self.named.get()?.as_ref()
    }

    fn set(&self, found: SearchResult) {
        *self.found.lock() = found;
        self.changed.notify_waiters();
    }
}

/// Remembers the nodes that the storage names. This must precede the first activation.
pub async fn remember_nodes(facts: &Facts, unsealed: &Unsealed) {
    let named = &unsealed.sharing.search.named;
    if let Err(error) = named.get_or_try_init(|| read_nodes(facts, unsealed)).await {
        tracing::debug!(%error, "cannot read which nodes use the storage, retrying");
    }
}

/// Reports whether the nodes in the storage are those of this data, and not those of a snapshot.
pub(crate) async fn names_own_cluster(facts: &Facts, unsealed: &Unsealed) -> bool {
    remember_nodes(facts, unsealed).await;
    unsealed.sharing.search.named_nodes().is_some()
}

async fn read_nodes(facts: &Facts, unsealed: &Unsealed) -> barrier::Result<Option<NamedNodes>> {
    let barrier = &unsealed.barrier;
    let transaction = barrier.begin();
    let (record, claim, known) =
        join3(barrier.get(LEADER), barrier.find_claim(ACTIVATION), known_nodes::read(&transaction))
            .await;

    // A restored snapshot has the record without its claim. It is meant to be a cluster of its own.
    let Some(Ok(active)) = record?.as_deref().map(leader::parse) else { return Ok(None) };
    let owner = claim?.owner().map(|owner| format!("{owner:x}"));
    if active.is_of_old_release() || active.claim != owner {
        return Ok(None);
    }

    let mut others: Vec<_> = known.into_iter().flatten().map(|it| it.cluster_address).collect();
    others.retain(|it| *it != facts.settings.identity.cluster_addr && *it != active.cluster_addr);
    Ok(Some(NamedNodes { active, others }))
}

/// Searches until this node knows that its storage is the live one, or has become a cluster of its
/// own. Keeps watching an original that it has found.
pub async fn watch(facts: Weak<Facts>, unsealed: Arc<Unsealed>) {
    let search = &unsealed.sharing.search;
    while let Some(facts) = facts.upgrade() {
        remember_nodes(&facts, &unsealed).await;
        if is_search_over(&unsealed) {
            break;
        }

        if let Some(named) = search.named_nodes()
            && let Some((address, answer)) = find_active_node(&facts, named).await
        {
            compare_storage(&facts, &unsealed, address, &answer).await;
        }

        drop(facts);
        sleep(PERIOD).await;
    }
    end_search(&unsealed);
}

/// Reports whether this node can stop asking. The search never ends while an original is known.
fn is_search_over(unsealed: &Unsealed) -> bool {
    let sharing = &unsealed.sharing;
    if was_found(unsealed) {
        return false;
    }

    let known = sharing.known.lock();
    // This node has been active, and has searched for longer than a failover of an original takes.
    let is_own_cluster = known.has_been_active && sharing.unsealed_at.elapsed() > ABSENCE_MAX;
    known.proven_node.is_some()
        || is_own_cluster
        || matches!(sharing.search.named.get(), Some(None))
}

/// Records that the storage of this node is no copy of a running cluster.
pub(super) fn end_search(unsealed: &Unsealed) {
    unsealed.sharing.search.set(SearchResult::Nothing);
}

/// Returns a named node that answers as the active node of an original.
async fn find_active_node<'n>(facts: &Facts, named: &'n NamedNodes) -> Option<(&'n str, Answer)> {
    let ask_node = async |address: &'n str| {
        let answer = ask(facts, address, &Question::State).await.ok()?;
        (answer.is_active() && !answer.is_copy).then_some((address, answer))
    };

    // Another known node may be the one that has a copy.
    if let Some(found) = ask_node(&named.active.cluster_addr).await {
        return Some(found);
    }

    let mut answers = FuturesUnordered::new();
    for address in &named.others {
        answers.push(ask_node(address));
    }
    while let Some(found) = answers.next().await {
        if found.is_some() {
            return found;
        }
    }
    None
}

/// Tests whether the active node at `address` uses the storage of this node. A known original need
/// not write a new heartbeat: this node looks again for the heartbeat that it has missed.
async fn compare_storage(
    facts: &Arc<Facts>,
    unsealed: &Arc<Unsealed>,
    address: &str,
    answer: &Answer,
) {
    let search = &unsealed.sharing.search;
    let Some(known) = search.running_original().filter(|it| it.missing.node == answer.node) else {
        prove_storage(facts, unsealed, address, &answer.node).await;
        return;
    };

    // If the heartbeat has arrived since, the storage is no copy. This node may have been left with
    // the former primary of its database for a while.
    if known.missing.is_in(facts.storage.as_ref()).await == Ok(true) {
        search.set(SearchResult::NothingYet);
    } else {
        note_missing_heartbeat(facts, unsealed, address, answer, known.missing).await;
    }
}

/// Records the active node at `address` as the original, because the storage of this node lacks its
/// heartbeat. Does nothing in three cases:
///
/// - That node knows itself to be on a copy.
/// - The search has ended, so this node cannot tell which of the two has the copy.
/// - The storage names no running cluster, for example after the restore of a snapshot.
pub(super) async fn note_missing_heartbeat(
    facts: &Facts,
    unsealed: &Unsealed,
    address: &str,
    answer: &Answer,
    missing: Heartbeat,
) {
    let search = &unsealed.sharing.search;
    let is_over = matches!(*search.found.lock(), SearchResult::Nothing);
    if answer.is_copy || is_over || !names_own_cluster(facts, unsealed).await {
        return;
    }

    // An earlier comparison of the locks stays valid for the same process. A shared lock stays
    // shared after a failover of the original.
    let known_lock = match &*search.found.lock() {
        SearchResult::Original(it)
            if it.lock == LockMatch::Same || it.missing.node == answer.node =>
        {
            it.lock
        }
        _ => LockMatch::Unknown,
    };
    let lock = match &answer.lock {
        Some(name) if known_lock == LockMatch::Unknown => {
            compare_locks(facts, unsealed, address, name).await
        }
        _ => known_lock,
    };

    if !is_running(unsealed) {
        tracing::warn!(original = address, "{}", Fault::STORAGE_COPY.public);
    }

    let address = address.to_owned();
    search.set(SearchResult::Original(Original {
        address,
        missing,
        lock,
        answered_at: Instant::now(),
    }));
}

/// Reports whether this node has found an original since its unseal, even if that is silent now.
pub(super) fn was_found(unsealed: &Unsealed) -> bool {
    matches!(*unsealed.sharing.search.found.lock(), SearchResult::Original(_))
}

/// Reports whether this node is on a copy of a running cluster.
pub(crate) fn is_running(unsealed: &Unsealed) -> bool {
    unsealed.sharing.search.running_original().is_some()
}

/// Reports whether this process at this address is known as the active node of the original.
pub(super) fn is_original(unsealed: &Unsealed, address: &str, process: &str) -> bool {
    let original = unsealed.sharing.search.running_original();
    original.is_some_and(|it| it.address == address && it.missing.node == process)
}

/// Reports whether a record came with the copy, so that it names a node of the original.
pub fn is_copied(unsealed: &Unsealed, record: &Record) -> bool {
    let named = unsealed.sharing.search.named_nodes();
    is_running(unsealed) && named.is_some_and(|named| named.active.node == record.node)
}

/// Reports whether this node is on a copy, and its HA lock may be that of the original.
pub fn blocks_lock(facts: &Facts, unsealed: &Unsealed) -> bool {
    let SearchResult::Original(original) = &*unsealed.sharing.search.found.lock() else {
        return false;
    };

    match original.lock {
        // The original could never become active again, so only a restart ends this.
        LockMatch::Same => true,
        LockMatch::Other => false,
        // The original admits no node of a copy to its Raft lock.
        LockMatch::Unknown if facts.lock_storage().is_some() => false,
        LockMatch::Unknown => original.answered_at.elapsed() < ABSENCE_MAX,
    }
}

/// Waits until [`blocks_lock`] holds.
pub async fn until_lock_is_blocked(facts: &Facts, unsealed: &Unsealed) {
    loop {
        // Created before the state is read, so that no change is missed.
        let changed = unsealed.sharing.search.changed.notified();
        if blocks_lock(facts, unsealed) {
            return;
        }
        changed.await;
    }
}

/// Returns the condition of a node on a copy. Its subject is the active node of the original.
pub(crate) fn condition(facts: &Facts) -> Option<Finding> {
    let original = facts.state.load().unsealed()?.sharing.search.running_original()?;
    let name = original.address.trim_start_matches("https://");
    Some(Fault::STORAGE_COPY.about(format!("Original {name}"), Fault::STORAGE_COPY.public))
}
