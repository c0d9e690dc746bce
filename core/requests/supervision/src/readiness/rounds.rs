//! Decides when a node runs its probes, and keeps their results.
//!
//! After a change of its mounts or KMS keys and on demand, the active node runs a deeper round, and
//! asks its standbys and secondaries to follow.
//! A server without standbys and replication runs no probes.
//!
//! A [`ProbeRequest`] has two counters, one for fresh rounds and one for scans. The active node
//! raises a counter in `asked`. A standby stores that request in `heard`, and reports it in
//! `answered` after its round.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::Duration,
};

use activation::Active;
use backup::Archives;
use base64::{Engine, engine::general_purpose::STANDARD};
use health_checks::{Next, repeat};
use logical::{Error, PeekView, Result, budget};
use replication::{
    Kind, Phase,
    link::{DifferenceKind, Failure, ProbeRequest, Profile},
};
use sys::HaNode;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use crate::{
    facts::{
        Facts,
        probes::{Depth, ProbeProgress},
    },
    probes::{Outcome, Probes, Verdict, accept_running_plugins},
    readiness,
};

/// Time between two looks for a due round. A look uses only the memory.
const TICK: Duration = Duration::from_millis(250);
/// Time between two routine rounds.
const PERIOD: Duration = Duration::from_secs(2);
/// Time for which a caller waits for a fresh round on all nodes.
const FRESH_MAX: Duration = Duration::from_secs(20);
/// Time for which other callers wait for results that are on their way.
const CURRENT_MAX: Duration = Duration::from_secs(4);
/// Time between two looks for the results of the standbys.
const POLL: Duration = Duration::from_millis(25);

/// Runs the probes of a node, and adds their results to its facts.
pub struct Rounds {
    facts: Arc<Facts>,
    archives: Arc<Archives>,
    /// Locked during a round.
    probes: tokio::sync::Mutex<Probes>,
    /// Signal that the results have changed.
    pub has_news: Arc<Notify>,
}

/// What a round must do.
struct Plan {
    depth: Depth,
    /// The request of the active node that the round answers.
    answered: ProbeRequest,
}

impl Rounds {
    /// Creates the rounds, none of which has run.
    pub fn new(facts: &Arc<Facts>, archives: &Arc<Archives>) -> Self {
        Self {
            facts: Arc::clone(facts),
            archives: Arc::clone(archives),
            probes: tokio::sync::Mutex::default(),
            has_news: Arc::default(),
        }
    }

    /// Fails while the probe of a plugin has no result, because the plugin may hang.
    pub fn check_plugins_started(&self) -> Result<()> {
        let Some(subject) = self.facts.probes.lock().starting_plugin.clone() else { return Ok(()) };
        Err(Error::invalid(format!(
            "the plugin {subject} is still starting; try again in a minute"
        )))
    }

    /// Drops the results, because the node is sealed or its data is being replaced. Waits for the
    /// end of a running round, which holds decrypted values.
    pub async fn forget(&self) {
        *self.facts.probes.lock() = ProbeProgress::default();
        *self.probes.lock().await = Probes::default();
    }

    /// Makes the next round notice a reloaded configuration.
    pub fn outdate(&self) {
        let owed = &mut self.facts.probes.lock().owed;
        *owed = Depth::Scan.max(*owed);
    }

    /// Plans a new round. An active node also updates its request to the other nodes.
    fn plan_round(&self, active: Option<&Active>, is_demanded: bool) -> Plan {
        let keys = self.facts.protection.wrapping_keys();
        let ProbeProgress { results, heard, owed, wrapping_keys, .. } =
            &mut *self.facts.probes.lock();
        let has_new_keys = *wrapping_keys != keys;
        *wrapping_keys = keys;

        let is_outdated = active.is_some_and(|it| it.health.begin_probes());
        if is_outdated {
            results.tried = None;
        }
        if active.is_some() {
            let asked = &mut results.asked;
            if *asked == ProbeRequest::NONE {
                *asked = first_request();
            }
            if is_demanded {
                asked.fresh_rounds += 1;
            } else if is_outdated || has_new_keys {
                asked.scans += 1;
            }
        }

        if is_demanded || heard.fresh_rounds != results.answered.fresh_rounds {
            *owed = Depth::Fresh;
        } else if is_outdated || *heard != results.answered {
            *owed = Depth::Scan.max(*owed);
        }
        Plan { depth: *owed, answered: *heard }
    }

    /// Reports whether a standby or another cluster could replace this node, so that probes are
    /// needed.
    fn has_candidates(&self, active: &Active) -> bool {
        active.roles.is_enabled()
            || self.facts.peers.lock().values().any(|it| self.facts.has_fresh_heartbeat(it))
    }

    /// Reports whether a round must run now. A standby runs none until the active node has asked
    /// for one.
    fn is_round_due(&self, is_period_over: bool) -> bool {
        if let Some(active) = self.facts.state.load().active() {
            return (is_period_over || active.health.are_probes_outdated())
                && self.has_candidates(active);
        }
        let progress = self.facts.probes.lock();
        progress.heard != ProbeRequest::NONE
            && (is_period_over || progress.heard != progress.results.answered)
    }

    /// Reports whether a standby newly fails to reach a server that this active node has reached.
    /// One of the two results may be older than the start or the end of an outage.
    fn has_new_dispute(&self) -> bool {
        let own = self.facts.probe_results();
        let mut disputed = BTreeSet::new();
        for standby in self.facts.current_standbys() {
            let Some(profile) = &standby.profile else { continue };
            for failure in profile.failures_beyond(&own) {
                if matches!(failure.kind, DifferenceKind::Database | DifferenceKind::Ldap) {
                    disputed.insert((standby.cluster_address.clone(), failure.subject.clone()));
                }
            }
        }

        let known = &mut self.facts.probes.lock().disputed;
        let is_new = !disputed.is_subset(known);
        *known = disputed;
        is_new
    }

    /// Runs the probes of this node. With `is_demanded`, the round is a fresh one.
    pub async fn run_round(&self, is_demanded: bool) {
        let mut probes = self.probes.lock().await;
        let state = self.facts.state.load_full();
        let Some(unsealed) = state.unsealed() else { return };
        let active = state.active().map(|active| &**active);
        if let Some(active) = active
            && !has_complete_data(active).await
        {
            drop(probes);
            return self.forget().await;
        }

        let is_disputed = active.is_some() && self.has_new_dispute();
        let Plan { depth, answered } = self.plan_round(active, is_demanded || is_disputed);
        if active.is_none() && depth > Depth::Routine {
            // Changed records make the proofs due, which also report records that cannot be read.
            drop(Box::pin(self.facts.protection.reload(self.facts.storage.as_ref())).await);
        }

        let before = self.facts.probe_results();
        let mut outcomes =
            Box::pin(probes.run(&self.facts, &self.archives, &unsealed.barrier, depth)).await;
        if let (Some(active), Ok(outcomes)) = (active, &mut outcomes)
            && active.roles.owns_shared_data()
        {
            accept_running_plugins(active, outcomes);
        }
        let default_issuer = match active {
            Some(active) if depth > Depth::Routine => Box::pin(default_issuer(active)).await,
            _ => before.default_issuer.clone(),
        };

        let found = outcomes.as_deref().map_or_else(profile_without_results, summarize);
        let results = Profile { default_issuer, asked: before.asked, answered, ..found }.bounded();
        let is_new = results != before;

        let mut progress = self.facts.probes.lock();
        progress.results = results;
        progress.starting_plugin = outcomes.as_deref().ok().and_then(starting_plugin);
        // If a deeper round was requested during this one, it stays due.
        if outcomes.is_ok() && progress.owed == depth {
            progress.owed = Depth::Routine;
        }
        if is_new {
            self.has_news.notify_one();
        }
    }

    /// Waits for a while until this active node and its standbys have results for the current mounts.
    /// With `is_fresh`, all of them repeat their probes. Returns `false` if some results are late.
    pub async fn await_readiness(&self, active: &Active, is_fresh: bool) -> bool {
        if !self.has_candidates(active) {
            return true;
        }

        let waiting = async {
            if is_fresh || readiness::profile(&self.facts).tried.is_none() {
                Box::pin(self.run_round(is_fresh)).await;
            }

            // A standby is late until it has answered the request `first` or a later one. Without
            // `is_fresh`, it is enough that the standby has probed the same settings as this node
            // (`tried`).
            let first = self.facts.probes.lock().results.asked;
            let is_late = |standby: &HaNode| {
                let own = self.facts.probe_results();
                standby.profile.as_ref().is_some_and(|it| {
                    (is_fresh || it.tried != own.tried)
                        && !(first..=own.asked).contains(&it.answered)
                })
            };
            while first != ProbeRequest::NONE && self.facts.current_standbys().iter().any(is_late) {
                sleep(POLL).await;
            }
        };
        timeout(if is_fresh { FRESH_MAX } else { CURRENT_MAX }, waiting).await.is_ok()
    }
}

/// Runs each round when it is due.
pub async fn watch(rounds: Weak<Rounds>) {
    let mut last_round = Instant::now();

    repeat(TICK, async move || {
        let Some(rounds) = rounds.upgrade() else { return Next::Stop(()) };
        if !rounds.is_round_due(last_round.elapsed() >= PERIOD) {
            return Next::After(TICK);
        }

        let start = Instant::now();
        // No caller has demanded this round.
        rounds.run_round(false).await;
        last_round = Instant::now();
        // The pause grows by four times the duration of the round, up to `PERIOD`. A series of new
        // mounts must not keep the node busy with probes.
        Next::After(TICK + (start.elapsed() * 4).min(PERIOD))
    })
    .await;
}

/// Returns the first request of an active node. The requests of two nodes must differ, so they begin
/// at random, far from an overflow.
fn first_request() -> ProbeRequest {
    // The value lies between 1 and 2^20.
    let random = || 1 + (u32::from_be_bytes(crypto::random::bytes()) >> 12);
    ProbeRequest { fresh_rounds: random(), scans: random() }
}

/// Returns the subject of the first plugin probe that has no result yet.
fn starting_plugin(outcomes: &[Outcome]) -> Option<String> {
    let mut plugins = outcomes.iter().filter(|it| it.kind == DifferenceKind::Plugin);
    plugins.find(|it| it.verdict == Verdict::Running).map(|it| it.subject.clone())
}

/// Reports whether the data is complete, which it is not during the copy to a secondary.
async fn has_complete_data(active: &Active) -> bool {
    for kind in Kind::ALL {
        let Some(status) = active.replication.receiver(kind).map(|it| it.progress().status())
        else {
            continue;
        };
        let stored = replication::stored_position(&active.barrier, kind);
        if status.phase == Phase::Copying
            || (status.position.is_none() && !matches!(stored.await, Ok(Some(_))))
        {
            return false;
        }
    }
    true
}

/// Returns the profile of a round that could not read the storage.
fn profile_without_results(error: &Error) -> Profile {
    let untried = Some(format!("the node cannot read its mounts: {error}"));
    Profile { untried, ..Profile::default() }
}

/// Converts the results of the probes into a profile. Its field `tried` is a digest of what was
/// probed, by which two nodes see whether they have probed the same things.
fn summarize(outcomes: &[Outcome]) -> Profile {
    let mut profile = Profile::default();
    let mut tried = Vec::new();
    for Outcome { kind, subject, revision, verdict } in outcomes {
        // An audit device without a revision comes from an `audit` stanza. The digest leaves it
        // out, because the stanzas of two nodes may differ.
        if *kind != DifferenceKind::Audit || !revision.is_empty() {
            tried.push(format!("{kind} {subject} {revision}"));
        }
        match verdict {
            Verdict::Works => {}
            Verdict::Fails(cause) => {
                profile.failures.push(Failure::new(kind.clone(), subject, cause))
            }
            Verdict::Running => {
                profile.untried = Some(format!("{kind} {subject}: the check is still running"))
            }
            Verdict::NotChecked(why) => profile.untried = Some(format!("{kind} {subject}: {why}")),
        }
    }

    // Only the first failures fit into a heartbeat.
    profile.failures.sort_by_key(|failure| !failure.kind.prevents_switch());
    profile.tried = Some(STANDARD.encode(crypto::sha256(tried.join("\n").as_bytes())));
    profile
}

/// Returns the API path of an object whose tokens have the `api_addr` of this node as their issuer.
async fn default_issuer(active: &Active) -> Option<String> {
    for owner in active.namespaces.loaded() {
        budget::spend(1).await;
        let Some(mount) = owner.mounts.at(mount::IDENTITY_PATH) else { continue };
        let transaction = active.begin();
        let namespace_view = owner.view(&transaction);
        let mount_view = mount.view(&namespace_view);
        // A record that cannot be read issues no tokens on any node.
        if let Ok(Some(path)) = identity::default_issuer_user(&PeekView(&mount_view)).await {
            return Some(format!("{}{}{path}", owner.namespace.path, mount.path()));
        }
    }
    None
}
