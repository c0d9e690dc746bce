//! The members of a storage whose nodes keep the data themselves.

use jiff::Timestamp;
use plugin_api::Member;

/// A member of a clustered storage, as the leader sees it.
#[derive(Clone, Debug)]
pub struct MemberState {
    /// The cluster member, as the storage reports it.
    pub member: Member,
    /// Whether the leader is in contact with the member, the member stores the writes, and no
    /// condition disables it.
    pub healthy: bool,
    /// Time when the cluster member last became healthy or unhealthy.
    pub since: Timestamp,
    /// Server version that the cluster member runs. Empty if it is unknown.
    pub version: String,
    /// Whether the member is a witness, which never becomes active.
    pub is_witness: bool,
    /// Whether the member is active, or a standby that has recently sent a heartbeat.
    pub is_unsealed: bool,
    /// Whether the member is a standby on which some requests would fail.
    pub is_unready: bool,
}

/// A change of the membership of a node.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum MemberChange {
    /// The node becomes a voter.
    Promote,
    /// The node keeps the data, but does not vote.
    Demote,
    /// The node is removed from the storage cluster.
    Remove,
}

impl MemberChange {
    /// Returns the past participle that describes the change in the log.
    pub fn verb(self) -> &'static str {
        match self {
            Self::Promote => "promoted",
            Self::Demote => "demoted",
            Self::Remove => "removed",
        }
    }
}

/// Returns how many more voters can fail, whichever they are. The cluster needs a majority of its
/// voters, and one of them must be unsealed. Any unsealed voter can become active, so each must be ready.
pub fn failure_tolerance(members: &[MemberState]) -> usize {
    let voters = || members.iter().filter(|state| state.member.voter);
    if voters().any(|state| state.is_unready) {
        return 0;
    }

    let healthy = || voters().filter(|state| state.healthy);
    let unsealed = healthy().filter(|state| state.is_unsealed && !state.is_witness).count();
    let majority = voters().count() / 2 + 1;
    // Example: with 5 healthy voters of which 2 are unsealed, the majority allows 2 failures. But
    // one unsealed voter must remain, so the result is 1.
    healthy().count().saturating_sub(majority).min(unsealed.saturating_sub(1))
}
