//! The result for the whole cluster: whether all is well, and which failures it survives.

use std::collections::BTreeSet;

use sys::{Condition, Connectivity, Fault, NodeConnection, NodeRole, ReadinessState, Severity};

use crate::cluster::witness;

/// Returns the report of the active node.
pub(super) fn of_active_node(
    nodes: Vec<NodeConnection>,
    mut conditions: Vec<Condition>,
    mut notes: Vec<String>,
) -> Connectivity {
    let versions = nodes.iter().map(|it| it.node.version.as_str()).filter(|it| !it.is_empty());
    let versions = Vec::from_iter(versions.collect::<BTreeSet<_>>());
    if versions.len() > 1 {
        notes.push(format!("the nodes run the versions {}", versions.join(" and ")));
    }
    for tested in nodes.iter().filter(|it| !responds(it) && it.connection_error.is_some()) {
        notes.extend(removal(tested));
    }
    notes.extend(nodes.iter().filter_map(|it| {
        let (address, why) = (&it.node.api_address, it.readiness.as_ref()?.reason.as_ref()?);
        Some(format!("the readiness of {address} is not fully checked: {why}"))
    }));
    // The test of each member is newer than autopilot's last check, and names the cause.
    conditions.retain(|condition| !condition.is(Fault::MEMBER));
    let serious = || conditions.iter().filter(|it| it.severity > Severity::Warning);
    let problems: Vec<String> = serious().map(Condition::sentence).collect();
    let connected = problems.is_empty() && nodes.iter().all(|it| it.problems.is_empty());
    let pending = !connected
        && !nodes.iter().any(|it| it.needs_operator)
        && serious().all(|condition| condition.is(Fault::SECONDARY_INCOMPLETE));
    let (failure_tolerance, survives) = survival(&nodes);
    Connectivity {
        nodes,
        connected,
        pending,
        failure_tolerance,
        survives,
        problems,
        notes,
        conditions,
    }
}

/// Returns the report of a node that cannot pass requests to an active node.
pub(super) fn of_other_node(nodes: Vec<NodeConnection>, is_witness: bool) -> Connectivity {
    let voters = nodes.iter().filter(|it| it.voter == Some(true)).count();
    let responding = || nodes.iter().filter(|it| it.voter == Some(true) && responds(it));
    let (reached, majority) = (responding().count(), voters / 2 + 1);
    let is_unsealed = |it: &NodeConnection| matches!(it.role, NodeRole::Active | NodeRole::Standby);
    let (problem, may_end) = if voters == 0 {
        let problem = "no node is active, or this node cannot reach it; check the storage, the HA \
                       lock and the logs of the nodes";
        (nodes.iter().any(is_unsealed).then(|| problem.to_owned()), false)
    } else if reached < majority {
        let recovery = match voters {
            2 if is_witness => witness::TAKE_OVER,
            2 => "if it is lost, run \"strongroom operator raft take-over\" on the unsealed node",
            _ => "if they are lost, recover the cluster with peers.json",
        };
        let missing = if voters == 2 { "the other node" } else { "the other nodes" };
        let problem = format!(
            "the cluster needs {majority} of its {voters} voters, and this node reaches only \
             {reached}; start {missing} or repair the network; {recovery}"
        );
        (Some(problem), false)
    } else if nodes.iter().any(|it| it.role == NodeRole::Active) {
        let problem = "this node cannot pass requests to the active node; send this command to the \
                       active node with -address for the complete report";
        (Some(problem.to_owned()), true)
    } else if responding().any(|it| is_unsealed(it) || it.role == NodeRole::Unknown) {
        (Some("no node is active yet; the logs of the unsealed nodes say why".to_owned()), true)
    } else {
        (Some("no node is active, because all voters that respond are sealed".to_owned()), true)
    };
    let pending = (may_end || problem.is_none()) && !nodes.iter().any(|it| it.needs_operator);
    Connectivity { nodes, pending, problems: Vec::from_iter(problem), ..Connectivity::default() }
}

fn responds(tested: &NodeConnection) -> bool {
    tested.round_trip_ms.is_some()
}

/// Returns the command that removes a node that does not respond.
fn removal(tested: &NodeConnection) -> Option<String> {
    if matches!(tested.role, NodeRole::Active | NodeRole::Outside) {
        return None;
    }
    let address = &tested.node.cluster_address;
    match &tested.node_id {
        Some(id) => Some(format!(
            "if {id:?} is gone for good, remove it with \"strongroom operator raft remove-peer\""
        )),
        None if address.is_empty() => None,
        None => Some(format!(
            "if {} is gone for good, run \"strongroom operator connectivity -forget={address}\"",
            tested.node.api_address
        )),
    }
}

/// Returns how many nodes can fail, whichever they are, and sentences that explain the number.
fn survival(nodes: &[NodeConnection]) -> (usize, String) {
    let voters = nodes.iter().filter(|it| it.voter == Some(true)).count();
    let working = || nodes.iter().filter(|it| it.connection_error.is_none());
    let is_candidate = |it: &&NodeConnection| {
        it.voter != Some(false) && matches!(it.role, NodeRole::Active | NodeRole::Standby)
    };
    let states = || nodes.iter().filter(is_candidate).filter_map(|it| it.readiness.as_ref());
    let has = |state: ReadinessState| states().any(|it| it.state == state);
    if has(ReadinessState::NotReady) {
        let text = "A failover is not safe, because a standby is not ready. Repair or stop it.";
        return (0, text.to_owned());
    }
    let standbys = working().filter(is_candidate).count().saturating_sub(1);
    let spare_voters = match voters {
        0 => usize::MAX,
        _ => working().filter(|it| it.voter == Some(true)).count().saturating_sub(voters / 2 + 1),
    };
    let tolerance = standbys.min(spare_voters);
    let condition = if voters == 0 { ", as long as its storage works" } else { "" };
    let text = match tolerance {
        0 if voters == 2 && standbys == 1 => {
            "Two nodes alone survive no failure by themselves. If one is lost, run \"strongroom \
             operator raft take-over\" on the other. With a witness, failover is automatic."
                .to_owned()
        }
        0 if standbys == 0 => {
            "The cluster does not survive a failure of the active node, because no other node can \
             become active."
                .to_owned()
        }
        0 => "The cluster survives no further failure of a voter.".to_owned(),
        1 => format!("The cluster survives the failure of any one node{condition}."),
        _ => format!("The cluster survives the failure of any {tolerance} nodes{condition}."),
    };
    let caveat = match tolerance {
        1.. if has(ReadinessState::Differs) => " But a standby would serve with other settings.",
        1.. if has(ReadinessState::NotChecked) => " But the readiness of a standby is not checked.",
        _ => "",
    };
    (tolerance, text + caveat)
}
