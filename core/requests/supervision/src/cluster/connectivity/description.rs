//! What a member of a clustered storage tells the other members about itself.
//!
//! A witness receives this too, so it contains no settings.

use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sys::{Fault, Finding, NodeConnection, NodeRole};

use super::findings::{Findings, Tester};
use crate::{
    cluster::sharing::original,
    facts::{
        Facts, JoinKey,
        state::{SealedBy, State},
    },
    health,
};

/// The state of a node. Nodes of different versions exchange it, so all fields have defaults.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Description {
    pub(super) role: NodeRole,
    /// Whether the node is sealed, and has a seal or keys with which it unseals itself.
    is_unsealing: bool,
    is_removed: bool,
    /// Whether the node is a standby on a copy of the storage.
    is_on_copy: bool,
    has_split_brain: bool,
    is_renewal_refused: bool,
    /// Why the storage of the node cannot store writes or lead.
    storage_problem: Option<String>,
    /// All conditions of the node.
    conditions: Vec<Finding>,
    pub(super) time: Option<Timestamp>,
    /// Index of the last write that the node has applied.
    pub(super) applied: u64,
    pub(super) hostname: String,
    pub(super) api_address: String,
    pub(super) version: String,
}

impl Description {
    /// Returns the conditions whose messages contain no paths, addresses or settings.
    fn general_conditions(&self) -> Vec<Finding> {
        let has_storage_fault = self.conditions.iter().any(|it| it.is(Fault::STORAGE));
        let general_cause = has_storage_fault.then_some(health::STORAGE_FAILS);
        let storage_cause = self.storage_problem.as_deref().or(general_cause);

        let all = [
            self.has_split_brain.then(|| Fault::SPLIT_BRAIN.finding()),
            storage_cause.map(|why| Fault::STORAGE.because(why)),
            self.is_renewal_refused.then(|| Fault::RENEWAL_REFUSED.finding()),
        ];
        let of_lock = self.conditions.iter();
        let of_lock =
            of_lock.filter(|it| it.is(Fault::CANNOT_TAKE_OVER) || it.is(Fault::OTHER_LOCK));
        all.into_iter().flatten().chain(of_lock.cloned()).collect()
    }

    /// Records the role and the conditions of the node, and the problem if it cannot do its work in
    /// this state.
    pub(super) fn check(&self, tested: &mut NodeConnection, tester: Tester) {
        tested.role = self.role;
        tested.sealed = !matches!(self.role, NodeRole::Active | NodeRole::Standby);
        tested.add_conditions(self.conditions_for(tester));
        self.check_role(tested);
    }

    /// Returns the conditions that the report of this tester shows.
    fn conditions_for(&self, tester: Tester) -> Vec<Finding> {
        let is_detailed = tester == Tester::ActiveNode;
        let mut all = if is_detailed { self.conditions.clone() } else { self.general_conditions() };

        all.retain(|condition| !(self.is_removed && condition.is(Fault::RENEWAL_REFUSED)));
        if self.is_on_copy {
            // A node on a copy must not join the HA lock.
            all.retain(|condition| !condition.is(Fault::CANNOT_TAKE_OVER));
            all.push(Fault::STORAGE_COPY.finding());
        }
        all
    }

    /// Adds the problem of a node that is sealed or outside its cluster.
    fn check_role(&self, tested: &mut NodeConnection) {
        match self.role {
            NodeRole::Active | NodeRole::Standby | NodeRole::Witness | NodeRole::Unknown => {}
            NodeRole::Sealed if self.is_unsealing => tested.add_transient(Fault::SEALED.because(
                "the node has not unsealed itself yet; repair its seal, as its log says",
            )),
            NodeRole::Sealed => tested.fail(Fault::SEALED.finding()),
            NodeRole::Joining => tested.add_transient(Fault::NOT_JOINED.because(
                "the node has not received the data of its cluster yet; \"strongroom status\" on it \
                 shows whether it waits for unseal keys",
            )),
            NodeRole::Outside if self.is_removed => tested.fail(Fault::NOT_JOINED.because(
                "the node was removed from its cluster; to add it again, stop it, delete the \
                 folder of its storage, and let it join",
            )),
            NodeRole::Outside => tested.fail(Fault::NOT_JOINED.because(
                "the node belongs to no cluster; initialize it, or read in its log why it cannot \
                 join",
            )),
        }
    }
}

/// Tells a clustered storage the role of this node, and how to describe it to other members.
pub fn describe_to_storage(facts: &Arc<Facts>) {
    let Some(clustered) = facts.cluster() else { return };
    clustered.set_witness(facts.is_witness());
    let facts = Arc::downgrade(facts);
    clustered.set_description(Arc::new(move || {
        let description = facts.upgrade().map(|facts| describe(&facts)).unwrap_or_default();
        serde_json::to_vec(&description).unwrap_or_default().into()
    }));
}

/// Returns the description of this node, from memory.
pub(super) fn describe(facts: &Facts) -> Description {
    let state = facts.state.load();
    let is_removed = facts.is_removed();
    let role = match &**state {
        State::Active(_) => NodeRole::Active,
        _ if is_removed => NodeRole::Outside,
        State::Uninitialized => NodeRole::Outside,
        State::Joining => NodeRole::Joining,
        State::Sealed(_) if facts.is_witness() => NodeRole::Witness,
        State::Sealed(_) => NodeRole::Sealed,
        State::Standby(_) => NodeRole::Standby,
    };

    let has_key = matches!(*facts.join_key.lock(), Some(JoinKey::Combined(_)))
        || !facts.protection.providers().is_empty();
    let identity = &facts.settings.identity;
    let conditions = health::own_conditions(facts);

    Description {
        role,
        is_unsealing: has_key && matches!(&**state, State::Sealed(SealedBy::Start)),
        is_removed,
        is_on_copy: role == NodeRole::Standby && original::condition(facts).is_some(),
        has_split_brain: facts.has_split_brain(),
        is_renewal_refused: conditions.iter().any(|it| it.is(Fault::RENEWAL_REFUSED)),
        storage_problem: facts.storage_problem(),
        conditions,
        time: Some(facts.clock.now()),
        applied: facts.storage_progress().unwrap_or_default().applied,
        hostname: identity.hostname.clone(),
        api_address: identity.api_addr.clone(),
        version: identity.version.clone(),
    }
}
