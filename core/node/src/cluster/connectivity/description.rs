//! What a member of a clustered storage tells the other members about itself.
//!
//! A witness receives this too, so it contains no settings.

use std::sync::{Arc, atomic::Ordering};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sys::{NodeConnection, NodeRole};

use super::findings::{Findings, NO_RENEWAL, SEALED};
use crate::{
    Node,
    node::state::{SealedBy, State},
};

/// The state of a node. Nodes of different versions exchange it, so all fields have defaults.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Description {
    pub(super) role: NodeRole,
    /// Whether the node is sealed, and has a seal or keys with which it unseals itself.
    is_unsealing: bool,
    is_removed: bool,
    has_split_brain: bool,
    is_renewal_refused: bool,
    /// Why the storage of the node cannot store writes or lead.
    storage_problem: Option<String>,
    pub(super) time: Option<Timestamp>,
    /// Index of the last write that the node has applied.
    pub(super) applied: u64,
    pub(super) hostname: String,
    pub(super) api_address: String,
    pub(super) version: String,
}

impl Description {
    /// Records the role of the node, and the problem if it cannot do its work in this state.
    pub(super) fn check(&self, tested: &mut NodeConnection) {
        tested.role = self.role;
        tested.sealed = !matches!(self.role, NodeRole::Active | NodeRole::Standby);
        if self.has_split_brain {
            tested.fail(
                "the node knows a second cluster with a copy of the data, which its log names; \
                 choose one cluster, repeat the writes of the other there, then stop the other and \
                 delete its data",
            );
        }
        if let Some(problem) = &self.storage_problem {
            tested.fail(problem);
            tested.mark_disconnected();
        }
        if self.is_renewal_refused && !self.is_removed {
            tested.fail(NO_RENEWAL);
        }
        match self.role {
            NodeRole::Active | NodeRole::Standby | NodeRole::Witness | NodeRole::Unknown => {}
            NodeRole::Sealed if self.is_unsealing => tested.wait(
                "the node has not unsealed itself yet; its log says why its seal does not work",
            ),
            NodeRole::Sealed => tested.fail(SEALED),
            NodeRole::Joining => tested.wait(
                "the node has not received the data of its cluster yet; \"strongroom status\" on it \
                 shows whether it waits for unseal keys",
            ),
            NodeRole::Outside if self.is_removed => tested.fail(
                "the node was removed from its cluster; to add it again, stop it, delete the \
                 folder of its storage, and let it join",
            ),
            NodeRole::Outside => tested.fail(
                "the node belongs to no cluster; initialize it, or read in its log why it cannot \
                 join",
            ),
        }
    }
}

impl Node {
    /// Records whether the cluster refuses to renew this node's certificate, for the reports.
    pub fn set_renewal_refused(&self, is_refused: bool) {
        self.is_renewal_refused.store(is_refused, Ordering::Relaxed);
    }

    /// Tells a clustered storage the role of this node, and how to describe it to other members.
    pub(crate) fn describe_to_storage(&self) {
        let Some(clustered) = self.storage.clustered() else { return };
        clustered.set_witness(self.is_witness());
        let node = self.weak_self.clone();
        clustered.set_description(Arc::new(move || {
            let description = node.upgrade().map(|node| node.description()).unwrap_or_default();
            serde_json::to_vec(&description).unwrap_or_default().into()
        }));
    }

    pub(super) fn description(&self) -> Description {
        let (state, is_removed) = (self.state.load(), self.is_removed());
        let role = match &**state {
            State::Active(_) => NodeRole::Active,
            _ if is_removed => NodeRole::Outside,
            State::Uninitialized => NodeRole::Outside,
            State::Joining => NodeRole::Joining,
            State::Sealed(_) if self.is_witness() => NodeRole::Witness,
            State::Sealed(_) => NodeRole::Sealed,
            State::Standby(_) => NodeRole::Standby,
        };
        let has_key =
            self.joining.combined_key().is_some() || !self.protection.providers().is_empty();
        let identity = &self.settings.identity;
        Description {
            role,
            is_unsealing: has_key && matches!(&**state, State::Sealed(SealedBy::Start)),
            is_removed,
            has_split_brain: self.has_split_brain(),
            is_renewal_refused: self.is_renewal_refused.load(Ordering::Relaxed),
            storage_problem: self.storage_problem(),
            time: Some(self.clock.now()),
            applied: self.storage_progress().unwrap_or_default().applied,
            hostname: identity.hostname.clone(),
            api_address: identity.api_addr.clone(),
            version: identity.version.clone(),
        }
    }
}
