//! Finds out whether this node has the storage and the HA lock of the active node.
//!
//! Nothing that is stored can show that, because a copy of the storage has it too. So a node asks the
//! active node (`inquiry`, `caller`), and follows three rules:
//!
//! 1. A standby forwards only to a node whose new heartbeat it has found in its own storage (`proof`).
//! 2. The holder of an HA lock does not take over from a node that is still active (`turn`).
//! 3. A node on a copy fails its health check. A node leaves an HA lock alone whose holder is active
//!    on another storage (`original`).
//!
//! A standby that has the lock of the active node adopts the [`LockName`] of that node. So in a correct
//! cluster, each node asks once after its unseal, and no failover waits for a question.
//!
//! A node of an [old release](Record::is_of_old_release) answers no questions. So nothing is forwarded
//! to it, and only the end of its heartbeats shows that it has left.
//!
//! A clustered storage needs none of this, because it is its own lock and knows its members.
//!
//! A *contest* arises if two nodes with different HA locks try to become active on one storage. The
//! claim or the write gate lets only one of them win.

pub mod caller;
pub mod inquiry;
pub mod original;
pub mod proof;
pub mod turn;

use activation::background::presence::Heartbeat;
use ha::LockMatch;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sys::{Fault, Finding};
use tokio::time::Instant;

use self::original::CopyCheck;
use crate::{
    cluster::{leader::Record, lock_cluster},
    facts::{Facts, state::Unsealed},
};

/// The name by which a node recognizes the other nodes of its HA lock.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LockName {
    /// A random name. Nodes get the same one only by a test of their locks.
    Random(String),
    /// The lock is a clustered storage, in which the node has this fingerprint.
    Member(String),
}

/// What an unsealed node has found out about the storage and the HA lock of the other nodes.
pub struct Sharing {
    known: Mutex<PeerKnowledge>,
    copy: CopyCheck,
    unsealed_at: Instant,
    /// Lets one proof run at a time, because each costs the other node a write.
    proving: tokio::sync::Mutex<()>,
}

/// What this node has read about active nodes, and the results of its questions to them.
#[derive(Default)]
struct PeerKnowledge {
    /// The random name of this node's lock.
    lock_name: String,
    /// The entry `core/leader`, in which the active node names itself, as this node has read it
    /// last.
    record: Option<Record>,
    /// ID of the last process that has proved to be active on the storage of this node.
    proven_node: Option<String>,
    /// Whether this node has been active itself.
    has_been_active: bool,
    /// The last lock that has turned out to differ from the lock of this node.
    other_lock: Option<LockName>,
    /// The first heartbeat that this node has read of an active node that it cannot ask.
    first_heartbeat: Option<Heartbeat>,
    lost_contests: Option<LostContests>,
    /// Whether this node has logged that the active node has an old release.
    has_logged_old_release: bool,
}

/// How often in a row another node has taken the storage while this node held its own lock.
#[derive(Clone, Copy)]
struct LostContests {
    count: u32,
    last: Instant,
}

impl Sharing {
    pub(crate) fn new() -> Self {
        let known = PeerKnowledge { lock_name: crypto::random::uuid(), ..PeerKnowledge::default() };
        Self {
            known: Mutex::new(known),
            copy: CopyCheck::default(),
            unsealed_at: Instant::now(),
            proving: tokio::sync::Mutex::default(),
        }
    }

    /// Remembers the record of the active node that this node has just read. Returns the one before.
    pub fn note_record(&self, record: &Record) -> Option<Record> {
        self.known.lock().record.replace(record.clone())
    }

    /// Returns the record of the active node that this node has read last.
    pub fn last_record(&self) -> Option<Record> {
        self.known.lock().record.clone()
    }

    /// Reports whether that record [is of an old release](Record::is_of_old_release).
    pub(crate) fn follows_old_release(&self) -> bool {
        self.known.lock().record.as_ref().is_some_and(Record::is_of_old_release)
    }

    /// Records that this node has become active. With `-hold`, the operator runs a copy on purpose.
    pub fn note_activation(&self, facts: &Facts) {
        if facts.hold_flag.lock().is_some() {
            self.copy.settle();
        }

        let mut known = self.known.lock();
        known.has_been_active = true;
        // This node replaces the stored record, so the remembered one no longer names the last
        // active node.
        known.record = None;
    }
}

/// Returns the name of this node's lock.
pub fn own_lock(facts: &Facts, unsealed: &Unsealed) -> LockName {
    match facts.cluster() {
        Some(cluster) => LockName::Member(cluster.this_node().fingerprint),
        None => LockName::Random(unsealed.sharing.known.lock().lock_name.clone()),
    }
}

/// Compares the lock of another node with that of this node, without asking that node.
fn match_lock(facts: &Facts, unsealed: &Unsealed, other: &LockName) -> LockMatch {
    match (own_lock(facts, unsealed), other) {
        (own, _) if own == *other => LockMatch::Same,
        (LockName::Member(_), LockName::Member(fingerprint)) => match_member(facts, fingerprint),
        (LockName::Random(_), LockName::Random(_)) => {
            let is_other = unsealed.sharing.known.lock().other_lock.as_ref() == Some(other);
            if is_other { LockMatch::Other } else { LockMatch::Unknown }
        }
        _ => LockMatch::Other,
    }
}

/// Compares two Raft locks. They are the same if the other node is a member of this node's Raft
/// cluster. A node that has not joined that cluster, or knows no members yet, cannot tell.
fn match_member(facts: &Facts, fingerprint: &str) -> LockMatch {
    let members = facts.members.load();
    if members.iter().any(|member| member.node.fingerprint == fingerprint) {
        LockMatch::Same
    } else if members.is_empty() || lock_cluster::is_outside(facts) {
        LockMatch::Unknown
    } else {
        LockMatch::Other
    }
}

/// Compares the lock of the node in a record with that of this node, without asking that node.
pub fn match_record(facts: &Facts, unsealed: &Unsealed, record: &Record) -> LockMatch {
    record.lock.as_ref().map_or(LockMatch::Unknown, |lock| match_lock(facts, unsealed, lock))
}

/// Returns the outage of a standby whose last active node has an old release.
pub(crate) fn release_outage(facts: &Facts) -> Option<Fault> {
    facts.as_standby()?.sharing.follows_old_release().then_some(Fault::OLD_RELEASE)
}

/// Returns the condition of a standby whose lock differs from that of the active node.
pub(crate) fn lock_condition(facts: &Facts) -> Option<Finding> {
    let unsealed = facts.as_standby()?;
    let record = unsealed.sharing.last_record()?;

    // The record may be that of a node which has stopped long ago.
    let is_proven = unsealed.sharing.known.lock().proven_node.as_ref() == Some(&record.node);
    let differs = is_proven && match_record(facts, &unsealed, &record) == LockMatch::Other;
    let lock_beside_raft = facts.lock_storage().and(record.lock.as_ref());
    differs.then(|| match lock_beside_raft {
        Some(LockName::Member(_)) => Fault::OTHER_LOCK.because(lock_cluster::OTHER_CLUSTER),
        Some(LockName::Random(_)) | None => Fault::OTHER_LOCK.finding(),
    })
}
