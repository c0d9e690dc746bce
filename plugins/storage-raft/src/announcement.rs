//! Keeps the address and the role of a node up to date in the list of members.
//!
//! Both come from the configuration of the node, so the node tells the leader when they differ. The
//! role says whether the node is a witness: a member that never becomes the active node. A
//! [clone](crate::clones) of a live member changes neither.

use std::{sync::Weak, time::Duration};

use futures_util::future::join_all;
use plugin_api::{Op, Result};
use tokio::time::sleep;

use crate::{
    message::{AddressChange, Empty, Refusal, ReplyBody, RequestBody},
    node::Node,
    probe::PING,
    settings::TIMEOUT_MAX,
    types::{NodeId, NodeInfo},
};

/// Pause between two announcements.
const PERIOD: Duration = Duration::from_secs(1);
/// Timeout for changing the address or the role of a member.
const CHANGE_MAX: Duration = Duration::from_secs(60);

impl AddressChange {
    /// Returns the record of `member` with the new address and role.
    fn applied_to(&self, member: &NodeInfo) -> NodeInfo {
        let is_witness = self.is_witness.unwrap_or(member.is_witness);
        NodeInfo { address: self.address.clone(), is_witness, ..member.clone() }
    }
}

/// Announces the changes of this node, until it is dropped or turns out to be a clone. It begins
/// after `pause`.
pub(crate) async fn run(node: Weak<Node>, pause: Duration) {
    let running = || node.upgrade().filter(|node| node.clones.verdict().is_none());
    sleep(pause).await;

    // The start has just looked for an original, so the announcement comes first.
    loop {
        match running() {
            Some(node) => node.announce_changes().await,
            None => return,
        }
        sleep(PERIOD).await;

        match running() {
            Some(node) => node.look_for_original().await,
            None => return,
        }
    }
}

impl Node {
    /// Tells the Raft leader this node's address and role, if the member list has other ones. After
    /// a failure, [`run`] calls this function again.
    async fn announce_changes(&self) {
        let change = AddressChange {
            address: self.transport.address().to_owned(),
            is_witness: self.is_witness.get().copied(),
            process: Some(self.clones.process),
        };
        let members = self.known_members.newest();
        let own = members.get_node(&self.id).filter(|own| change.applied_to(own) != **own);
        let Some(own) = own else { return };

        if self.is_leader() {
            self.update_member(&self.id, own, &change).await.ok();
            return;
        }

        // The leader may be unknown, because it cannot reach this node. So all members are asked.
        let mut calls = Vec::new();
        for (id, _) in members.nodes().filter(|(id, _)| **id != self.id) {
            calls.push(self.announce_to(id, &change));
        }
        join_all(calls).await;
    }

    /// Sends a change to one member, and stops this node if that member finds it to be a clone.
    async fn announce_to(&self, id: &NodeId, change: &AddressChange) {
        // The next announcement waits for this one, so a dead member must not get the long timeout.
        if self.peers.call(id, PING).await.is_err() {
            self.clones.set_cleared_by(id, false);
            return;
        }

        // The member may first wait for an answer from the recorded address.
        let wait = TIMEOUT_MAX + 2 * self.peers.timeout();
        let reply = self.peers.call_within(id, RequestBody::Moved(change.clone()), wait).await;

        let is_clone = matches!(&reply, Ok(ReplyBody::Refused(refusal)) if refusal.is_clone);
        self.clones.set_cleared_by(id, reply.is_ok() && !is_clone);

        // If the address of this node is the recorded one, the member has an outdated list.
        if is_clone && let Some(address) = self.former_address() {
            self.stop_as_clone(&address).await;
        }
    }

    /// Answers a member that announces its address and role.
    pub(crate) async fn answer_announcement(
        &self,
        id: &NodeId,
        change: &AddressChange,
    ) -> ReplyBody {
        let member = self.members().get_node(id).cloned();
        if let Err(error) = self.check_move(id, &change.address, change.process).await {
            let refusal = Refusal { reason: error.message, is_clone: true, ..Refusal::default() };
            return ReplyBody::Refused(refusal);
        }

        let Some(member) = member else { return ReplyBody::Done(Empty {}) };
        match self.update_member(id, &member, change).await {
            Ok(()) => ReplyBody::Done(Empty {}),
            Err(error) => ReplyBody::refused(error.message),
        }
    }

    /// Changes the address and the role in the record `member`. Only the leader can do this.
    async fn update_member(
        &self,
        id: &NodeId,
        member: &NodeInfo,
        change: &AddressChange,
    ) -> Result<()> {
        let changed = change.applied_to(member);
        if changed == *member {
            return Ok(());
        }

        self.replace_member(Op::within(CHANGE_MAX), id, member, changed).await
    }
}
