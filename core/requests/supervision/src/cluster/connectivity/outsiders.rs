//! Finds the standbys that send heartbeats, but are outside the cluster of the HA lock.

use sys::{Fault, HaNode, NodeConnection, NodeRole};

use super::findings::Findings;
use crate::facts::Facts;

const LOST_DATA: &str = "the node has lost the Raft data of its HA lock, so it cannot take over; a \
    node that is enrolled or has retry_join rejoins by itself, or its log says why not. On any other \
    node, run \"strongroom operator raft join\"";

/// Adds these standbys to the tested members. One that runs in the place of a silent member replaces
/// the result of that member.
pub(super) fn add(facts: &Facts, nodes: &mut Vec<NodeConnection>) {
    if facts.lock_storage().is_none() {
        return;
    }

    for mut standby in facts.current_standbys() {
        let has_other_lock = standby.conditions.iter().any(|it| it.is(Fault::OTHER_LOCK));
        let is_outside = has_other_lock || standby.is_lock_member == Some(false);
        let address = &standby.cluster_address;

        match nodes.iter_mut().find(|it| it.node.cluster_address == *address) {
            Some(member) if is_outside && member.round_trip_ms.is_none() => {
                if !has_other_lock {
                    standby.conditions.retain(|it| !it.is(Fault::CANNOT_TAKE_OVER));
                    standby.conditions.push(Fault::CANNOT_TAKE_OVER.because(LOST_DATA));
                }

                let node_id = member.node_id.take();
                standby.name.clone_from(&member.node.name);
                *member = NodeConnection { node_id, voter: member.voter, ..describe(standby) };
            }
            None if is_outside => nodes.push(describe(standby)),
            // The member responds, or was removed after its last heartbeat.
            Some(_) | None => {}
        }
    }
}

/// Returns the result of a standby outside the lock cluster, from its last heartbeat.
fn describe(standby: HaNode) -> NodeConnection {
    let conditions = standby.conditions.clone();
    let node = standby.into();
    let mut tested = NodeConnection { node, role: NodeRole::Outside, ..NodeConnection::default() };
    tested.add_conditions(conditions);

    // Most nodes join by themselves, a moment after their first heartbeat.
    let mut failures = tested.conditions.iter().filter(|it| it.is_failure());
    tested.needs_operator = failures.any(|it| !it.is(Fault::CANNOT_TAKE_OVER));
    tested
}
