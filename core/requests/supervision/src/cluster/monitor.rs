//! Watches the members of a clustered storage on every node, sealed or not. Logs their changes
//! and detects a missing majority.

use std::{sync::Arc, time::Duration};

use activation::storage_calls::op;
use health_checks::{Next, repeat};
use plugin_api::Member;

use crate::{
    cluster::{lock_cluster, lock_outage, metrics, sharing::original, witness},
    facts::Facts,
    health,
};

#[cfg(test)]
mod tests;

/// Time between two checks of the members. A check sends nothing to other nodes.
const PERIOD: Duration = Duration::from_millis(500);
/// Time without contact after which a member counts as failed. It exceeds several heartbeats with
/// any `performance_multiplier`.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(5);
/// Number of checks in a row without a majority after which the node warns. An election needs fewer.
const CHECKS_WITHOUT_MAJORITY: u32 = 10;
/// Time after the start in which a missing majority is no outage. A StatefulSet may start the next
/// voter only after this one has passed a health check.
const START_GRACE: Duration = Duration::from_secs(10);

/// Whether this node could continue alone after the loss of a second voter.
#[derive(Clone, Copy)]
pub(super) enum TakeOver {
    Possible,
    AsWitness,
    Impossible,
}

/// Watches the members of a clustered storage until this node is removed from its cluster.
pub async fn run(facts: Arc<Facts>) {
    let start = tokio::time::Instant::now();
    let mut failed_checks = 0;

    repeat(Duration::ZERO, async move || {
        if facts.is_removed() {
            facts.members.store(Arc::default());
            return Next::Stop(());
        }
        let Some(clustered) = facts.cluster() else { return Next::After(PERIOD) };
        let Ok(members) = clustered.members(op()).await else { return Next::After(PERIOD) };

        let members = Arc::new(members);
        let before = facts.members.swap(Arc::clone(&members));
        for change in changes(&before, &members) {
            tracing::info!("{change}");
        }
        metrics::record_check(&before, &members, &clustered.this_node().id);

        failed_checks = log_majority(majority_problem(&facts), failed_checks);
        facts.checks.lock().lacks_majority =
            failed_checks > CHECKS_WITHOUT_MAJORITY && start.elapsed() >= START_GRACE;
        Next::After(PERIOD)
    })
    .await;
}

/// Explains that no node can be active because this node does not reach a majority of a
/// clustered storage.
pub fn majority_problem(facts: &Facts) -> Option<String> {
    let this = facts.cluster()?.this_node().id;
    missing_majority(&facts.members.load(), &this, TakeOver::of(facts))
}

impl TakeOver {
    pub(super) fn of(facts: &Facts) -> Self {
        match facts.lock_storage() {
            Some(_) => Self::Impossible,
            None if facts.is_witness() => Self::AsWitness,
            None => Self::Possible,
        }
    }

    /// Returns the advice for a working cluster of two voters.
    pub(super) fn advice_for_pair(self) -> &'static str {
        match self {
            Self::Possible | Self::AsWitness => {
                "Two nodes alone survive no failure by themselves. If one is lost, run \"strongroom \
                 operator raft take-over\" on the other. With a witness, failover is automatic."
            }
            Self::Impossible => {
                "Two nodes with a Raft lock survive no failure by themselves. If one is lost, \
                 recover the other with peers.json. With a third node, failover is automatic."
            }
        }
    }

    /// Returns the remedy for a missing majority on this node, which may be one of two voters.
    pub(super) fn remedy(self, is_one_of_two: bool) -> String {
        const START: &str = "start the other node or repair its connection";
        match self {
            Self::AsWitness if is_one_of_two => format!("{START}; {}", witness::TAKE_OVER),
            Self::Possible if is_one_of_two => format!(
                "{START}, or run \"strongroom operator raft take-over\" on this node if the other \
                 one is lost"
            ),
            _ => "start the other nodes or repair their connections, or recover the cluster with \
                  peers.json if they are lost"
                .to_owned(),
        }
    }
}

/// Returns all known reasons why no node is active, or `None` if there is none.
pub fn outage_cause(facts: &Facts) -> Option<String> {
    if original::condition(facts).is_some() {
        return Some(sys::Fault::STORAGE_COPY.public.to_owned());
    }

    let causes = [
        storage_cause(facts),
        majority_problem(facts),
        super::sharing::release_outage(facts).map(|fault| fault.public.to_owned()),
        lock_outage::cause(facts).map(|fault| fault.public.to_owned()),
        lock_cluster::is_outside(facts).then(|| lock_cluster::NOT_JOINED.to_owned()),
    ];
    causes.into_iter().flatten().reduce(|first, second| format!("{first}; {second}"))
}

/// Returns the problem of this node's storage, in words that any client may see.
fn storage_cause(facts: &Facts) -> Option<String> {
    if let Some(problem) = facts.storage_problem() {
        return Some(format!("on this node, {problem}"));
    }
    let fails = health::own_conditions(facts).iter().any(|it| it.is(sys::Fault::STORAGE));
    fails.then(|| health::STORAGE_FAILS.to_owned())
}

/// Reports whether the leader has recently heard from a member.
pub(crate) fn responds(member: &Member) -> bool {
    member.last_contact.is_some_and(|time| time < SILENCE_MAX)
}

/// Explains why the member with the ID `this` sees no working majority, or returns `None` if it
/// sees one. Only the leader can count the voters that respond. A follower judges by its contact
/// with the leader.
fn missing_majority(members: &[Member], this: &str, take_over: TakeOver) -> Option<String> {
    let voters = || members.iter().filter(|member| member.voter);
    let all = voters().count();
    let reached = voters().filter(|member| responds(member)).count();
    let majority = all / 2 + 1;

    let finding = match members.iter().find(|member| member.leader) {
        _ if all == 0 => return None,
        Some(leader) if leader.node.id == this && reached >= majority => return None,
        Some(leader) if leader.node.id == this => format!("this node reaches only {reached}"),
        // A storage need not tell a follower when it has heard from the leader.
        Some(leader) if leader.last_contact.is_none() || responds(leader) => return None,
        Some(_) | None => "this node has no contact with a leader".to_owned(),
    };

    let is_one_of_two = all == 2 && voters().any(|member| member.node.id == this);
    let remedy = take_over.remedy(is_one_of_two);
    Some(format!(
        "the storage cluster needs a majority of {majority} of its {all} voters, and {finding}; \
         {remedy}"
    ))
}

/// Logs when the majority has been missing for a while, and when it is back. Takes and returns the
/// number of checks in a row without a majority.
fn log_majority(missing: Option<String>, failed_checks: u32) -> u32 {
    let Some(problem) = missing else {
        if failed_checks > CHECKS_WITHOUT_MAJORITY {
            tracing::info!("the storage cluster has a majority again");
        }
        return 0;
    };
    if failed_checks == CHECKS_WITHOUT_MAJORITY {
        tracing::warn!("this node cannot serve requests: {problem}");
    }
    failed_checks.saturating_add(1)
}

/// Returns a log line for each difference between two lists of members.
fn changes(before: &[Member], after: &[Member]) -> Vec<String> {
    let mut lines = Vec::new();
    for member in after {
        let id = &member.node.id;
        let address = &member.node.address;
        let role = if member.voter { "voter" } else { "non-voter" };

        let old = before.iter().find(|old| old.node.id == *id);
        match old {
            None if before.is_empty() => {
                lines.push(format!("the storage cluster has the {role} {id:?} at {address}"));
            }
            None => {
                lines.push(format!("the cluster member {id:?} has joined as a {role} at {address}"))
            }
            Some(old) => {
                if old.voter != member.voter {
                    lines.push(format!("the cluster member {id:?} is a {role} now"));
                }
                if old.node.address != *address {
                    lines.push(format!("the cluster member {id:?} has the address {address} now"));
                }
            }
        }
        if member.leader && !old.is_some_and(|old| old.leader) {
            lines.push(format!("the cluster member {id:?} is the leader now"));
        }
    }

    for old in before {
        if !after.iter().any(|member| member.node.id == old.node.id) {
            lines.push(format!("the cluster member {:?} was removed", old.node.id));
        }
    }
    lines
}
