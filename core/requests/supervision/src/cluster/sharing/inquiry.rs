//! Asks and answers the questions that unsealed nodes send each other. The messages are JSON.

use std::time::Duration;

use activation::{
    background::presence::{HEARTBEAT_KEY, Heartbeat},
    storage_calls::op,
};
use ha::{LeaderLeaseState, LockMatch};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{LockName, caller::NoAnswer, original, own_lock};
use crate::{
    cluster::{connections, lock_cluster},
    facts::{Facts, state::Unsealed},
};

/// Time limit of a question. It includes a new connection, and a write of the other node.
const ANSWER_MAX: Duration = Duration::from_secs(15);

/// A question to another node.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// The node answers from memory.
    State,
    /// An active node stores a new heartbeat first.
    Heartbeat,
    /// The node examines a test lock first.
    Lock {
        /// Owner of the test lock that the asking node holds.
        owner: String,
    },
    /// A standby creates the Raft cluster of its HA lock first. Only the active node asks this.
    Bootstrap,
}

/// The state of a node, with the result of the question.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Answer {
    /// Random ID of the node's process.
    pub node: String,
    /// Whether the node is active.
    pub role: Role,
    /// Name of the node's HA lock.
    pub lock: Option<LockName>,
    /// Whether the node is a member of the Raft cluster of its HA lock.
    pub is_lock_member: bool,
    /// Whether the node has found out that its storage is a copy.
    pub is_copy: bool,
    /// The result of [`Question::Heartbeat`].
    pub heartbeat: HeartbeatWrite,
    /// The result of [`Question::Lock`].
    pub lock_match: LockMatch,
}

/// The role of a node that answers.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The node is not active.
    #[default]
    Standby,
    /// The node is active, and its lock excludes all other owners at present.
    Active,
    /// The node is active, but may have lost its lock.
    Unconfirmed,
}

/// The result of the write of a heartbeat.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum HeartbeatWrite {
    /// The storage has confirmed this heartbeat.
    Stored(Heartbeat),
    /// The storage accepts no writes, for example because it is full.
    Rejected {
        /// The value that the storage has instead, as text.
        stored: String,
    },
    /// The node has not tried, or its storage does not answer.
    #[default]
    Missing,
}

impl Answer {
    /// Reports whether the node serves requests.
    pub fn is_active(&self) -> bool {
        self.role != Role::Standby
    }
}

/// Asks the node with this `cluster_addr`.
pub(crate) async fn ask(
    facts: &Facts,
    address: &str,
    question: &Question,
) -> Result<Answer, NoAnswer> {
    let unsealed = facts.state.load().unsealed().cloned();
    let unsealed = unsealed.ok_or_else(|| NoAnswer::Refused("this node is sealed".into()))?;
    ask_with(facts, &unsealed, address, question).await
}

/// Works like [`ask`] with the given keys. A single server asks before its unseal is complete.
pub(super) async fn ask_with(
    facts: &Facts,
    unsealed: &Unsealed,
    address: &str,
    question: &Question,
) -> Result<Answer, NoAnswer> {
    let is_other_node = !address.is_empty() && address != facts.settings.identity.cluster_addr;
    let Some(caller) = facts.caller.as_ref().filter(|_| is_other_node) else {
        let text = format!("{address} is no cluster port of another node; check each cluster_addr");
        return Err(NoAnswer::Refused(text));
    };

    let secret = connections::stored_secret(unsealed).await;
    let secret = secret.map_err(|error| NoAnswer::Silent(error.to_string()))?;
    let secret = secret.ok_or_else(|| NoAnswer::Refused("no node has been active yet".into()))?;

    let question = serde_json::to_vec(question).unwrap_or_default();
    let Ok(answer) = timeout(ANSWER_MAX, caller.call(address, secret, question.into())).await
    else {
        return Err(NoAnswer::Silent(format!(
            "{address} did not answer within {} s; check that the node is not overloaded, and that \
             no firewall blocks its cluster port",
            ANSWER_MAX.as_secs()
        )));
    };

    serde_json::from_slice(&answer?)
        .map_err(|error| NoAnswer::Silent(format!("{address} gave an invalid answer: {error}")))
}

/// Answers a question. For [`Question::Bootstrap`], the caller has created the cluster already.
pub async fn answer(facts: &Facts, question: &Question) -> Answer {
    let heartbeat = match question {
        Question::Heartbeat if facts.active().is_ok() => write_heartbeat(facts).await,
        _ => HeartbeatWrite::Missing,
    };
    let lock_match = match (question, facts.test_locks()) {
        (Question::Lock { owner }, Some(test_locks)) => test_locks.examine(owner).await,
        (Question::Lock { .. }, None) => LockMatch::Other,
        _ => LockMatch::Unknown,
    };

    let state = facts.state.load();
    let role = match state.active().map(|active| active.leader_lease.state()) {
        Some(LeaderLeaseState::Valid) => Role::Active,
        Some(LeaderLeaseState::Lapsed | LeaderLeaseState::NotGuaranteed) => Role::Unconfirmed,
        Some(LeaderLeaseState::Ended) | None => Role::Standby,
    };

    Answer {
        node: facts.id.clone(),
        role,
        lock: state.unsealed().map(|unsealed| own_lock(facts, unsealed)),
        is_lock_member: facts.lock_storage().is_some() && !lock_cluster::is_outside(facts),
        is_copy: state.unsealed().is_some_and(|unsealed| original::is_running(unsealed)),
        heartbeat,
        lock_match,
    }
}

/// Writes the heartbeat that another node has asked for. If the storage rejects the write for good,
/// returns the stored value, in which the asking node can recognize a write of its own.
async fn write_heartbeat(facts: &Facts) -> HeartbeatWrite {
    if !facts.may_have_rival() {
        return HeartbeatWrite::Missing;
    }

    match facts.heartbeats.write().await {
        Ok(heartbeat) => HeartbeatWrite::Stored(heartbeat),
        Err(error) if !error.retryable && !error.maybe_applied => {
            let entry = facts.storage.get(op(), HEARTBEAT_KEY).await.ok().flatten();
            let stored = entry.map(|it| String::from_utf8_lossy(&it.value).into_owned());
            HeartbeatWrite::Rejected { stored: stored.unwrap_or_default() }
        }
        Err(_) => HeartbeatWrite::Missing,
    }
}
