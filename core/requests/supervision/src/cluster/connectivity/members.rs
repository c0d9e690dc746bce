//! Tests the members of a clustered storage. This works on every member, even a sealed one.

use std::time::Duration;

use ::cluster::{ConnectError, connect};
use activation::storage_calls::{op, storage_error};
use futures_util::future::join_all;
use jiff::SignedDuration;
use logical::Result;
use plugin_api::{Candidate, ClusteredStorage, ErrorKind, Member, Op, Probe};
use sys::{Fault, Finding, HaNode, NodeConnection, NodeRole};
use tokio::time::{Instant, sleep};

use super::{
    description::{self, Description},
    findings::{self, Findings, Tester},
    shared::TIMEOUT,
};
use crate::{
    cluster::{
        connections, leader,
        monitor::{SILENCE_MAX, responds},
    },
    facts::Facts,
};

/// Time limit of a probe, in which the member also tests its own connections.
const PROBE_MAX: Duration = Duration::from_secs(40);
/// Time between two checks whether the members have stored the writes of the leader.
const LAG_PERIOD: Duration = Duration::from_millis(50);

/// A member, and what it has answered.
struct Probed {
    member: Member,
    probe: plugin_api::Result<Probe>,
    description: Option<Description>,
    /// Time by which the clock of the member is ahead.
    ahead: Option<SignedDuration>,
}

impl Probed {
    /// Returns this member in a newer list of the members.
    fn find_in<'m>(&self, members: &'m [Member]) -> Option<&'m Member> {
        members.iter().find(|member| member.node.id == self.member.node.id)
    }

    /// Reports whether this member has answered its probe, but is silent towards the leader or lacks
    /// the log up to the index `required`.
    fn is_behind(&self, members: &[Member], required: Option<u64>) -> bool {
        self.probe.is_ok()
            && self.find_in(members).is_some_and(|now| !responds(now) || now.last_index < required)
    }
}

/// Tests all members.
pub(super) async fn test_members(
    facts: &Facts,
    clustered: &dyn ClusteredStorage,
    tester: Tester,
) -> Result<Vec<NodeConnection>> {
    let members = clustered.members(op()).await.map_err(storage_error)?;
    let probes: Vec<_> = members.into_iter().map(|it| probe(facts, clustered, it)).collect();
    let all = join_all(probes).await;

    let witnesses = clustered.witnesses();
    let heartbeats = leader::cluster_nodes(facts);
    let mut nodes = Vec::new();
    for probed in &all {
        let url = format!("https://{}", probed.member.node.address);
        let heartbeat = heartbeats.iter().find(|node| node.cluster_address == url);
        let mut tested = identify(probed, heartbeat, url);
        if witnesses.contains(&probed.member.node.id) {
            tested.role = NodeRole::Witness;
        }

        check_connections(&mut tested, probed, &all, tester);
        match &probed.description {
            Some(description) => description.check(&mut tested, tester),
            None if probed.probe.is_ok() => find_role(facts, &mut tested, &probed.member).await,
            None => {}
        }
        if probed.probe.is_ok() {
            check_vote(&mut tested, &probed.member);
        }
        if tester == Tester::ActiveNode && tested.role == NodeRole::Standby {
            findings::check_heartbeat(facts, &mut tested, heartbeat);
        }
        nodes.push(tested);
    }

    match tester {
        Tester::ActiveNode => check_replication(clustered, &mut nodes, &all).await?,
        Tester::OtherNode => compare_progress(&mut nodes, &all),
    }
    Ok(nodes)
}

/// Lets the storage test the connection to a member, and reads the member's description from the
/// answer.
async fn probe(facts: &Facts, clustered: &dyn ClusteredStorage, member: Member) -> Probed {
    let probe = match clustered.probe(Op::within(PROBE_MAX), &member.node.id).await {
        Err(error) if error.kind == ErrorKind::Unsupported => Ok(Probe::default()),
        probe => probe,
    };
    if member.node.id == clustered.this_node().id {
        let description = Some(description::describe(facts));
        return Probed { member, probe, description, ahead: Some(SignedDuration::ZERO) };
    }

    let bytes = probe.as_ref().ok().and_then(|probe| probe.description.as_deref());
    let description: Option<Description> = bytes.and_then(|it| serde_json::from_slice(it).ok());
    let time = description.as_ref().and_then(|description| description.time);
    let ahead = time.map(|time| time.duration_since(facts.clock.now()));
    Probed { member, probe, description, ahead }
}

/// Finds the role of a member that has sent no description, because it is still starting.
/// Only an unsealed member accepts connections for forwarded requests.
async fn find_role(facts: &Facts, tested: &mut NodeConnection, member: &Member) {
    if tested.role == NodeRole::Witness {
        return;
    }
    let Ok(Some(secret)) = connections::cluster_secret(facts).await else { return };

    match connect(&member.node.address, &secret, TIMEOUT).await {
        Ok(_) => tested.role = NodeRole::Standby,
        Err(ConnectError::Closed { .. }) => {
            tested.role = NodeRole::Sealed;
            tested.sealed = true;
            // The member may still be starting.
            tested.add_transient(Fault::SEALED.finding());
        }
        Err(_) => {
            tested.add_transient(
                Fault::CONNECTION.because("the node accepts no forwarded requests; check its log"),
            );
            tested.mark_disconnected();
        }
    }
}

/// Returns the result of a member with its names and addresses, and without findings.
fn identify(probed: &Probed, heartbeat: Option<&HaNode>, url: String) -> NodeConnection {
    let mut node = HaNode { cluster_address: url, ..heartbeat.cloned().unwrap_or_default() };
    // `Facts::name_of` knows a new member only after the next check of the monitor.
    node.name.clone_from(&probed.member.node.id);
    node.active = probed.description.as_ref().is_some_and(|it| it.role == NodeRole::Active);
    if let Some(Description { hostname, api_address, version, .. }) = probed.description.clone() {
        node = HaNode { hostname, api_address, version, ..node };
    }

    NodeConnection {
        node: node.into(),
        node_id: Some(probed.member.node.id.clone()),
        voter: Some(probed.member.voter),
        ..NodeConnection::default()
    }
}

/// Checks the connection to a member, and its connections to the other members that respond.
fn check_connections(tested: &mut NodeConnection, probed: &Probed, all: &[Probed], tester: Tester) {
    let probe = match &probed.probe {
        Ok(probe) => probe,
        Err(error) => {
            if error.kind == ErrorKind::Conflict {
                // A member that has just joined learns the other members with its first entries.
                tested.add_transient(Fault::CONNECTION.because(&error.message));
            } else {
                tested.fail(connection_problem(
                    "the node does not respond",
                    &error.message,
                    tester,
                ));
            }
            return tested.mark_disconnected();
        }
    };
    tested.measure(probe.round_trip, probed.ahead);

    for (id, error) in &probe.unreachable {
        if all.iter().any(|other| other.member.node.id == *id && other.probe.is_ok()) {
            let cause = format!("the node cannot connect to the member {id:?}");
            tested.fail(connection_problem(&cause, error, tester));
            tested.mark_disconnected();
        }
    }
}

fn connection_problem(cause: &str, error: &str, tester: Tester) -> Finding {
    match tester {
        Tester::ActiveNode => Fault::CONNECTION.because(format!("{cause}: {error}")),
        // The error contains addresses, which a report without a token must not show.
        Tester::OtherNode => Fault::CONNECTION.because(cause),
    }
}

/// Adds a problem if a member still waits for its vote, or is a witness without a vote.
fn check_vote(tested: &mut NodeConnection, member: &Member) {
    match member.candidate {
        _ if member.voter => {}
        Candidate::Voter => tested.add_transient(Fault::NO_VOTE.finding()),
        Candidate::NonVoter if tested.role == NodeRole::Witness => tested
            .fail(Fault::NO_VOTE.because(
            "a witness without a vote has no effect; run \"strongroom operator raft promote\" with \
             its node ID",
        )),
        Candidate::NonVoter => {}
    }
}

/// Waits until the members that respond have the log that the leader had when the test began. So a
/// member is well only if it also knows the voters that the report shows.
async fn check_replication(
    clustered: &dyn ClusteredStorage,
    nodes: &mut [NodeConnection],
    all: &[Probed],
) -> Result<()> {
    let required = all.iter().filter_map(|probed| probed.member.last_index).max();
    let start = Instant::now();
    let members = loop {
        let members = clustered.members(op()).await.map_err(storage_error)?;
        if start.elapsed() >= SILENCE_MAX || !all.iter().any(|it| it.is_behind(&members, required))
        {
            break members;
        }
        sleep(LAG_PERIOD).await;
    };

    let newest = members.iter().filter_map(|member| member.last_index).max().unwrap_or_default();
    for (tested, probed) in nodes.iter_mut().zip(all) {
        let last_index = probed.find_in(&members).and_then(|member| member.last_index);
        tested.lag = last_index.map(|index| newest.saturating_sub(index));
        if probed.is_behind(&members, required) {
            tested.add_transient(Fault::LAG.finding());
            tested.mark_disconnected();
        }
    }
    Ok(())
}

/// Sets the lag from the descriptions, because only the leader knows what the members have stored.
fn compare_progress(nodes: &mut [NodeConnection], all: &[Probed]) {
    let applied = |probed: &Probed| probed.description.as_ref().map(|it| it.applied);
    let newest = all.iter().filter_map(applied).max().unwrap_or_default();
    for (tested, probed) in nodes.iter_mut().zip(all) {
        tested.lag = applied(probed).map(|index| newest.saturating_sub(index));
    }
}
