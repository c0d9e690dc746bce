//! Keeps the address and the role of a node up to date in the list of members.
//!
//! Both come from the configuration of the node, so the node tells the leader when they differ. The
//! role says whether the node is a witness: a member that never becomes the active node.

use std::{collections::BTreeMap, time::Duration};

use openraft::ChangeMembers;
use plugin_api::{Op, Result};

use crate::{
    message::{AddressChange, ReplyBody, RequestBody},
    node::Node,
    types::{NodeId, NodeInfo},
};

/// Timeout for changing the address or the role of a member.
const CHANGE_MAX: Duration = Duration::from_secs(60);

impl AddressChange {
    /// Returns the record of `member` with the new address and role.
    fn applied_to(&self, member: &NodeInfo) -> NodeInfo {
        let is_witness = self.is_witness.unwrap_or(member.is_witness);
        NodeInfo { address: self.address.clone(), is_witness, ..member.clone() }
    }
}

impl Node {
    /// Tells the Raft leader this node's address and role, if the member list has other ones.
    pub(crate) async fn announce_changes(&self) {
        let address = self.transport.address().to_owned();
        let change = AddressChange { address, is_witness: self.is_witness.get().copied() };
        let members = self.known_members.newest();
        if members.get_node(&self.id).is_none_or(|own| change.applied_to(own) == *own) {
            return;
        }

        // After a failure, the periodic maintenance calls this function again.
        if self.is_leader() {
            self.update_member(&self.id, &change).await.ok();
            return;
        }

        // The leader may be unknown, because it cannot reach this node. So any member is asked.
        for (id, _) in members.nodes().filter(|(id, _)| **id != self.id) {
            let answer = self.peers.call(id, RequestBody::Moved(change.clone())).await;
            if matches!(answer, Ok(ReplyBody::Done(_))) {
                return;
            }
        }
    }

    /// Changes the address and the role of a Raft member. Only the leader can do this.
    pub(crate) async fn update_member(&self, id: &NodeId, change: &AddressChange) -> Result<()> {
        let Some(member) = self.members().get_node(id).cloned() else { return Ok(()) };
        let changed = change.applied_to(&member);
        if changed == member {
            return Ok(());
        }

        let change = ChangeMembers::SetNodes(BTreeMap::from([(id.clone(), changed)]));
        let keep_removed_voters = true;
        self.change_members(Op::within(CHANGE_MAX), change, keep_removed_voters).await
    }
}
