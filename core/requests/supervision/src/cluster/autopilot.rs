//! Autopilot: gives new members of a clustered storage a vote, and removes failed members.
//!
//! The storage works as long as the majority of the voters is healthy. So a new member usually must
//! be healthy for `server_stabilization_time` before it gets a vote. It gets the vote at once in
//! two cases:
//!
//! - The number of voters is even. One more voter then does not increase the majority, so the
//!   storage tolerates at least as many failures as before.
//! - There is one voter, and two new members are ready. This is the usual start of a cluster.
//!
//! In all cases, the member must have all writes that were committed at an earlier check. A member
//! with a full disk responds but stores nothing, so with a vote it could block all writes.
//!
//! A member is removed only if `cleanup_dead_servers` is set and `min_quorum` voters remain. The
//! storage refuses each change that would cost the quorum.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use activation::{
    Active,
    background::StepResult,
    storage_calls::{member_error, member_op, op, storage_error},
};
use jiff::Timestamp;
use logical::{Code, Result};
use mount::TransactionView;
use parking_lot::Mutex;
use plugin_api::{Candidate, Member};
use sys::{Finding, HaNode, ReadinessState};
use tokio::time::sleep;

use crate::{
    cluster::leader,
    cluster::members::{MemberChange, MemberState},
    cluster::peer_unseal,
    endpoints::{AutopilotConfig, forbid_rejoin},
    facts::Facts,
    health,
    proof::Admissions,
    readiness::standbys,
};

#[cfg(test)]
mod tests;

/// Time between two checks of the cluster members. A check reads one entry and sends nothing to
/// other nodes.
const PERIOD: Duration = Duration::from_secs(2);

/// Waits until the next autopilot check, and then promotes or removes cluster members as needed.
pub async fn run(active: Arc<Active>, facts: Weak<Facts>) -> Result<StepResult> {
    let progress = facts.upgrade().and_then(|facts| Some(facts.clustered().ok()?.progress()));
    let Some(previous) = progress else { return Ok(StepResult::Done) };
    loop {
        sleep(PERIOD).await;
        let Some(facts) = facts.upgrade() else { return Ok(StepResult::Done) };
        let members = make_changes(&facts, &active, previous.committed).await?;

        // The required index stays the same until all members that await a vote have reached it. On
        // a slow link, a member would never reach an index that rises with each check.
        let is_behind = |state: &MemberState| state.member.last_index < Some(previous.committed);
        if !members.iter().any(|state| awaits_vote(state) && is_behind(state)) {
            return Ok(StepResult::Repeat);
        }
    }
}

/// Makes all changes that are due, and returns the resulting members. If the storage refuses a
/// change, makes the other ones before it returns that error.
async fn make_changes(
    facts: &Facts,
    active: &Active,
    required_index: u64,
) -> Result<Vec<MemberState>> {
    let config = {
        let transaction = active.begin();
        AutopilotConfig::read(&TransactionView(&transaction)).await?
    };

    let mut refused = Vec::new();
    let mut refusal = None;
    loop {
        let members = member_states(facts, active, &config).await?;
        let next = next_change(&members, &refused, &config, active.clock.now(), required_index);
        let Some((id, change)) = next else {
            return match refusal {
                Some(error) => Err(error),
                None => Ok(members),
            };
        };

        match change_member(facts, active, id, change).await {
            Ok(()) => tracing::info!("autopilot has {} the cluster member {id:?}", change.verb()),
            Err(error) if error.code == Code::InvalidRequest => {
                refused.push(id.to_owned());
                refusal = Some(error);
            }
            Err(error) => return Err(error),
        }
    }
}

/// Returns the cluster members with their health.
pub(crate) async fn member_states(
    facts: &Facts,
    active: &Active,
    config: &AutopilotConfig,
) -> Result<Vec<MemberState>> {
    let clustered = facts.clustered()?;
    let members = clustered.members(op()).await.map_err(storage_error)?;
    let check = MemberCheck {
        facts,
        config,
        now: active.clock.now(),
        committed: clustered.progress().committed,
        nodes: leader::cluster_nodes(facts),
        witnesses: clustered.witnesses(),
        has_outage: !health::outages(facts).is_empty(),
    };

    let mut known = MemberHealth::of(active).lock();
    known.stalls.update(&members, check.committed, Instant::now());
    let states: Vec<_> = members.into_iter().map(|member| check.state_of(member, &known)).collect();
    known.states.clone_from(&states);
    Ok(states)
}

/// What the active node knows during one check of the members.
struct MemberCheck<'a> {
    facts: &'a Facts,
    config: &'a AutopilotConfig,
    now: Timestamp,
    /// Index of the last committed write.
    committed: u64,
    /// This node, and the standbys that have sent a heartbeat.
    nodes: Vec<HaNode>,
    /// IDs of the witnesses.
    witnesses: Vec<String>,
    /// Whether this node has an outage.
    has_outage: bool,
}

impl MemberCheck<'_> {
    /// Judges the health of a member. `known` has the results of the earlier checks.
    fn state_of(&self, member: Member, known: &MemberHealth) -> MemberState {
        let node = self.node_at(&member.node.address);
        let live_node = node.filter(|node| member.leader || self.facts.has_fresh_heartbeat(node));

        let is_disabled = (member.leader && self.has_outage)
            || live_node.is_some_and(|node| node.conditions.iter().any(Finding::disables_node));
        let healthy = !is_disabled
            && is_healthy(&member, self.committed, self.config)
            && known.stalls.duration(&member, Instant::now()) < self.config.last_contact_threshold;
        let since = match known.states.iter().find(|it| it.member.node.id == member.node.id) {
            Some(before) if before.healthy == healthy => before.since.min(self.now),
            _ => self.now,
        };

        MemberState {
            healthy,
            since,
            version: node.map(|node| node.version.clone()).unwrap_or_default(),
            is_unsealed: member.leader || live_node.is_some(),
            is_witness: !member.leader && self.witnesses.contains(&member.node.id),
            is_unready: live_node.is_some_and(|node| self.is_unready(node)),
            member,
        }
    }

    fn node_at(&self, address: &str) -> Option<&HaNode> {
        self.nodes
            .iter()
            .find(|node| node.cluster_address.strip_prefix("https://") == Some(address))
    }

    /// Reports whether a node is a standby on which some requests would fail.
    fn is_unready(&self, node: &HaNode) -> bool {
        !node.active && standbys::readiness_of(self.facts, node).state == ReadinessState::NotReady
    }
}

/// Promotes, demotes or removes a member of a clustered storage.
pub(crate) async fn change_member(
    facts: &Facts,
    active: &Active,
    id: &str,
    change: MemberChange,
) -> Result<()> {
    let clustered = facts.clustered()?;
    let changed = match change {
        MemberChange::Promote => clustered.promote(member_op(), id).await,
        MemberChange::Demote => clustered.demote(member_op(), id).await,
        MemberChange::Remove => return remove_member(facts, active, id).await,
    };
    changed.map_err(member_error)
}

/// Removes a member. Waits for the running admissions and check-ins, so that none of them undoes
/// the removal.
async fn remove_member(facts: &Facts, active: &Active, id: &str) -> Result<()> {
    let _removing = Admissions::of(active).running.write().await;

    // This comes first, because a failover may interrupt the removal.
    if facts.lock_storage().is_some() {
        forbid_rejoin(active, id).await?;
    } else {
        peer_unseal::records::forget(active, id).await?;
    }
    facts.clustered()?.remove(member_op(), id).await.map_err(member_error)
}

/// What the active node remembers between two checks of the members.
#[derive(Default)]
pub(crate) struct MemberHealth {
    pub(crate) states: Vec<MemberState>,
    stalls: Stalls,
}

impl MemberHealth {
    /// Returns the members of a clustered storage with their health, as of the last check.
    pub(crate) fn of(active: &Active) -> &Mutex<Self> {
        active.attached()
    }
}

/// The members that lack committed writes, by their IDs. A member with a full disk responds, and
/// under a low load it is never far behind.
#[derive(Default)]
struct Stalls(BTreeMap<String, Stall>);

/// The last index of a member, and the time since which the member has had this index.
#[derive(Clone, Copy)]
struct Stall {
    last_index: Option<u64>,
    since: Instant,
}

impl Stalls {
    /// Keeps the members that lack committed writes. The time of a member starts again whenever its
    /// last index changes.
    fn update(&mut self, members: &[Member], committed: u64, now: Instant) {
        let mut stalls = BTreeMap::new();
        for member in members.iter().filter(|it| !it.leader && it.last_index < Some(committed)) {
            let stall = match self.0.get(&member.node.id) {
                Some(known) if known.last_index == member.last_index => *known,
                _ => Stall { last_index: member.last_index, since: now },
            };
            stalls.insert(member.node.id.clone(), stall);
        }
        self.0 = stalls;
    }

    /// Returns for how long a member has stored none of the writes that it lacks.
    fn duration(&self, member: &Member, now: Instant) -> Duration {
        self.0.get(&member.node.id).map_or(Duration::ZERO, |stall| now.duration_since(stall.since))
    }
}

/// Reports whether the leader is in contact with a member, and the member has nearly all writes.
fn is_healthy(member: &Member, committed: u64, config: &AutopilotConfig) -> bool {
    let is_reached = member.last_contact.is_some_and(|time| time < config.last_contact_threshold);
    let missing = committed.saturating_sub(member.last_index.unwrap_or_default());
    member.leader || (is_reached && missing <= config.max_trailing_logs)
}

/// Reports whether a member is healthy and may be promoted automatically.
fn awaits_vote(state: &MemberState) -> bool {
    state.healthy && !state.member.voter && state.member.candidate == Candidate::Voter
}

/// Returns the next cluster member that autopilot must change. Promotions come first, and need the
/// log up to `required_index`. Skips the members with the IDs in `refused`.
fn next_change<'m>(
    members: &'m [MemberState],
    refused: &[String],
    config: &AutopilotConfig,
    now: Timestamp,
    required_index: u64,
) -> Option<(&'m str, MemberChange)> {
    let voters = members.iter().filter(|state| state.member.voter).count();
    let changeable = || members.iter().filter(|state| !refused.contains(&state.member.node.id));

    let ready: Vec<_> = changeable()
        .filter(|state| awaits_vote(state) && state.member.last_index >= Some(required_index))
        .collect();
    // The comment of this module explains why these two cases need no stabilization time.
    let at_once = voters.is_multiple_of(2) || (voters == 1 && ready.len() >= 2);
    for state in ready {
        if at_once || stable_time(state, now) >= config.server_stabilization_time {
            return Some((state.member.node.id.as_str(), MemberChange::Promote));
        }
    }

    if !config.cleanup_dead_servers {
        return None;
    }
    let may_remove_voter = voters as u64 > config.min_quorum;
    let removed = changeable()
        .find(|state| is_dead(state, config, now) && (!state.member.voter || may_remove_voter))?;
    Some((removed.member.node.id.as_str(), MemberChange::Remove))
}

/// Reports whether a member has been silent for so long that autopilot may remove it.
fn is_dead(state: &MemberState, config: &AutopilotConfig, now: Timestamp) -> bool {
    // A leader that was elected after the failure had no contact with the member at all.
    let silence = state.member.last_contact.unwrap_or_else(|| stable_time(state, now));
    !state.healthy && !state.member.leader && silence >= config.dead_server_last_contact_threshold
}

/// Returns the time since a member last became healthy or unhealthy.
fn stable_time(state: &MemberState, now: Timestamp) -> Duration {
    Duration::try_from(now.duration_since(state.since)).unwrap_or_default()
}
