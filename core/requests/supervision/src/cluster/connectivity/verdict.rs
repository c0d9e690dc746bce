//! The result for the whole cluster: whether all is well, and which failures it survives.

use std::{collections::BTreeSet, mem::take};

use sys::{Connectivity, Fault, Finding, NodeConnection, NodeRole, ReadinessState, Severity};

use crate::{cluster::monitor::TakeOver, runner};

/// Returns the report of the active node.
pub(super) fn of_active_node(
    mut nodes: Vec<NodeConnection>,
    mut conditions: Vec<Finding>,
    mut notes: Vec<Finding>,
    take_over: TakeOver,
) -> Connectivity {
    notes.extend(notes_about(&nodes, take_over));

    // The test of each member is newer than autopilot's last check, and names the cause.
    conditions.retain(|condition| !condition.is(Fault::MEMBER));
    let findings = merge_findings(&mut nodes, [conditions.clone(), notes].concat());

    let connected = !findings.iter().any(Finding::is_failure);
    // `pending` tells the client that all failures may end without an operator.
    let pending = !connected
        && !nodes.iter().any(|it| it.needs_operator)
        && conditions.iter().all(|it| !it.is_failure() || it.is(Fault::SECONDARY_INCOMPLETE));
    let notes = findings.iter().filter(|it| it.severity == Severity::Note);
    let Survival { failure_tolerance, survives } = survival(&nodes, take_over);
    Connectivity {
        nodes,
        connected,
        pending,
        failure_tolerance,
        survives,
        problems: problems(&conditions),
        notes: notes.map(Finding::sentence).collect(),
        findings,
        conditions,
    }
}

/// Returns the notes about mixed versions, silent nodes and incomplete checks.
fn notes_about(nodes: &[NodeConnection], take_over: TakeOver) -> Vec<Finding> {
    let mut notes = Vec::new();
    let versions = nodes.iter().map(|it| it.node.version.as_str()).filter(|it| !it.is_empty());
    let versions = Vec::from_iter(versions.collect::<BTreeSet<_>>());
    if versions.len() > 1 {
        notes.push(Finding::note(format!("the nodes run the versions {}", versions.join(" and "))));
    }

    for tested in nodes.iter().filter(|it| !responds(it) && it.connection_error.is_some()) {
        notes.extend(removal_advice(tested, take_over).map(Finding::note));
    }

    for tested in nodes {
        if let Some(reason) = tested.readiness.as_ref().and_then(|it| it.reason.as_ref()) {
            let note = Finding::note(format!("the readiness is not fully checked: {reason}"));
            notes.push(note.on(&tested.node.name));
        }
    }
    notes
}

/// Returns the report of a node that cannot pass requests to an active node.
/// `known_outage` is the cause, if the node knows it without this test.
pub(super) fn of_other_node(
    mut nodes: Vec<NodeConnection>,
    take_over: TakeOver,
    known_outage: Option<Fault>,
) -> Connectivity {
    let voters = nodes.iter().filter(|it| is_voter(it)).count();
    let responding = || nodes.iter().filter(|it| is_voter(it) && responds(it));
    let reached = responding().count();
    let majority = voters / 2 + 1;

    let problem = if let Some(fault) = known_outage.filter(|_| voters == 0 || reached >= majority) {
        Some(fault.finding())
    } else if voters == 0 {
        let text = "no node is active, or this node cannot reach it; check the storage, the HA \
                    lock and the logs of the nodes";
        nodes.iter().any(is_unsealed).then(|| Fault::NO_ACTIVE_NODE.because(text))
    } else if reached < majority {
        Some(Fault::NO_MAJORITY.because(format!(
            "the cluster needs {majority} of its {voters} voters, and this node reaches only \
             {reached}; {}",
            take_over.remedy(voters == 2)
        )))
    } else {
        let text = if nodes.iter().any(|it| it.role == NodeRole::Active) {
            "this node cannot pass requests to the active node; send this command to the active \
             node with -address for the complete report"
        } else if responding().any(|it| is_unsealed(it) || it.role == NodeRole::Unknown) {
            "no node is active yet; read in the logs of the unsealed nodes why"
        } else {
            "no node is active, because all voters that respond are sealed; unseal them"
        };
        Some(Fault::NO_ACTIVE_NODE.because(text))
    };

    let may_end = problem.is_none() || reached >= majority;
    let pending = may_end && !nodes.iter().any(|it| it.needs_operator);
    let problems = problems(problem.as_slice());
    let findings = merge_findings(&mut nodes, Vec::from_iter(problem));
    Connectivity { nodes, pending, problems, findings, ..Connectivity::default() }
}

/// Sets the problems of each node, and returns the findings of all nodes and of the cluster.
fn merge_findings(nodes: &mut [NodeConnection], of_cluster: Vec<Finding>) -> Vec<Finding> {
    let mut all = Vec::new();
    for tested in nodes {
        tested.conditions = runner::merge(take(&mut tested.conditions));
        let found = runner::merge(take(&mut tested.findings));
        tested.problems = problems(&found);
        all.extend(found.into_iter().map(|finding| finding.on(&tested.node.name)));
    }
    runner::merge(all.into_iter().chain(of_cluster))
}

fn problems(found: &[Finding]) -> Vec<String> {
    found.iter().filter(|it| it.is_failure()).map(Finding::sentence).collect()
}

fn responds(tested: &NodeConnection) -> bool {
    tested.round_trip_ms.is_some()
}

fn is_voter(tested: &NodeConnection) -> bool {
    tested.voter == Some(true)
}

fn is_unsealed(tested: &NodeConnection) -> bool {
    matches!(tested.role, NodeRole::Active | NodeRole::Standby)
}

/// Reports whether a node is active, or may become active.
fn is_candidate(tested: &NodeConnection) -> bool {
    tested.voter != Some(false) && is_unsealed(tested)
}

/// Returns the command that removes a node that does not respond.
fn removal_advice(tested: &NodeConnection, take_over: TakeOver) -> Option<String> {
    if matches!(tested.role, NodeRole::Active | NodeRole::Outside) {
        return None;
    }

    let name = &tested.node.name;
    match &tested.node_id {
        // A sealed node that has lost the data of its Raft lock looks like one that is down.
        Some(_) if matches!(take_over, TakeOver::Impossible) => Some(format!(
            "if {name:?} has only lost its Raft data, start and unseal it, so that it can rejoin; if \
             it is gone for good, remove it with \"strongroom operator raft remove-peer\""
        )),
        Some(_) => Some(format!(
            "if {name:?} is gone for good, remove it with \"strongroom operator raft remove-peer\""
        )),
        None if tested.node.cluster_address.is_empty() => None,
        None => Some(format!(
            "if {name} is gone for good, run \"strongroom operator connectivity -forget={name}\""
        )),
    }
}

/// Which failures a cluster survives.
struct Survival {
    /// Number of nodes that can fail, whichever they are.
    failure_tolerance: usize,
    /// Sentences that explain the number.
    survives: String,
}

fn has_candidate_in(nodes: &[NodeConnection], state: ReadinessState) -> bool {
    let candidates = nodes.iter().filter(|it| is_candidate(it));
    candidates.filter_map(|it| it.readiness.as_ref()).any(|it| it.state == state)
}

/// Counts the failures that the cluster survives. Each failure needs a standby that can take over.
/// A clustered storage or lock must also keep a majority of its voters.
fn survival(nodes: &[NodeConnection], take_over: TakeOver) -> Survival {
    let has = |state| has_candidate_in(nodes, state);
    if has(ReadinessState::NotReady) {
        let text = "A failover is not safe, because a standby is not ready. Repair or stop it.";
        return Survival { failure_tolerance: 0, survives: text.to_owned() };
    }

    let voters = nodes.iter().filter(|it| is_voter(it)).count();
    let working =
        || nodes.iter().filter(|it| it.connection_error.is_none() && it.role != NodeRole::Outside);
    // One of the candidates is the active node, so it does not count.
    let standbys = working().filter(|it| is_candidate(it)).count().saturating_sub(1);
    // These are the working voters beyond a majority. Without voters, no majority limits the
    // number.
    let spare_voters = match voters {
        0 => usize::MAX,
        _ => working().filter(|it| is_voter(it)).count().saturating_sub(voters / 2 + 1),
    };
    let tolerance = standbys.min(spare_voters);

    let condition = if voters == 0 { ", as long as its storage works" } else { "" };
    let text = match tolerance {
        0 if voters == 2 && standbys == 1 => take_over.advice_for_pair().to_owned(),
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
    Survival { failure_tolerance: tolerance, survives: text + caveat }
}
