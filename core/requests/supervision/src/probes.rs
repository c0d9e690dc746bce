//! Tries what the stored data needs from this node: plugins, audit devices, databases and files.
//!
//! `scan` finds the probes in the storage, so they run on every unsealed node, in each role. A result
//! is kept until its inputs change or its period ends. The periods follow the clock, so all nodes
//! notice the outage of a database together, and it does not look like a difference between them.
//!
//! A *demand* is a call with [`Depth::Fresh`], which asks for new results although the present ones
//! are not outdated.

mod scan;
mod view;

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use activation::{Active, storage_calls::can_reuse_reads};
use backup::Archives;
use barrier::Barrier;
use futures_util::future::BoxFuture;
use logical::{ProbeKind, Result};
use replication::link::DifferenceKind;
use sys::one_line;
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use self::scan::Scanned;
use crate::{
    facts::{Facts, probes::Depth},
    runner,
};

/// Time for which a call waits for its probes. Slower ones continue.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// Time for one probe. It covers the start of a plugin, or the attempts with 16 hosts.
const PROBE_TIME_MAX: Duration = Duration::from_secs(90);
/// Maximum number of concurrent probes, besides the one plugin that may start.
const RUNNING_MAX: usize = 16;
/// Time after which a probe no longer counts for [`RUNNING_MAX`], because its server may hang.
const COUNTED_TIME: Duration = Duration::from_millis(250);
/// Shortest pause between two scans, and first pause after a failed probe.
const PAUSE_MIN: Duration = Duration::from_secs(4);
const PAUSE_MAX: Duration = Duration::from_secs(30 * 60);
/// Pause after a scan for each of its storage calls, so that many namespaces cause little load.
const PAUSE_PER_READ: Duration = Duration::from_millis(100);
/// Time for which a demand accepts the last start of a plugin. The fingerprint covers its files.
const PLUGIN_REUSE_TIME: Duration = Duration::from_secs(5 * 60);
/// Maximum number of rejected MySQL logins on demand in one period. More could get the node banned.
const LOGINS_MAX: u32 = 3;

/// The result of one probe.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The kind of difference that a failure causes in the readiness check.
    pub kind: DifferenceKind,
    /// Names the first mount or configuration that needs what was tried.
    pub subject: String,
    /// Digest of the stored settings. Empty for an audit device of this node's configuration.
    pub(crate) revision: String,
    /// The result of the probe.
    pub verdict: Verdict,
}

/// The result of a probe.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub enum Verdict {
    /// The probe has succeeded.
    Works,
    /// The probe has no result yet.
    Running,
    /// The cause and the remedy.
    Fails(String),
    /// The reason why there is no result.
    NotChecked(String),
}

/// The probes of a node, and their latest results. Dropping this value ends them.
pub struct Probes {
    permits: Arc<Semaphore>,
    /// Requests also try plugins out, and must not wait for a long queue of probes.
    plugin_permit: Arc<Semaphore>,
    entries: BTreeMap<Key, Entry>,
    next_scan: Option<Instant>,
    /// What the last scans have read, while the next one may reuse it.
    earlier: Option<view::EarlierReads>,
}

/// What identifies a probe.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
struct Key {
    kind: ProbeKind,
    /// A text that is equal for all mounts that can share the result.
    id: String,
}

/// A probe that a scan has found. It does nothing until `check` is awaited.
struct Probe {
    subject: String,
    revision: String,
    /// Hash of the inputs that belong to this node.
    fingerprint: u64,
    period_seconds: i64,
    check: BoxFuture<'static, Verdict>,
}

/// The state of one probe between the scans.
struct Entry {
    outcome: Outcome,
    /// The inputs at the last start.
    started_with: Option<Inputs>,
    /// The running check. The set has at most one task, and dropping it cancels that task.
    task: JoinSet<Verdict>,
    /// The next attempt, if the last one has failed.
    retry: Option<Retry>,
    finished: Instant,
    /// Number of MySQL logins that demands have caused in this period.
    logins: u32,
}

/// What a result depends on. A probe runs again when its inputs change.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
struct Inputs {
    fingerprint: u64,
    /// Number of the period, counted from 1970.
    period: i64,
}

/// The next attempt of a probe that has failed.
#[derive(Clone, Copy)]
struct Retry {
    at: Instant,
    /// Pause before that attempt. It doubles with each failure.
    pause: Duration,
}

// === impl Probes ===

impl Default for Probes {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            next_scan: None,
            earlier: None,
            permits: Arc::new(Semaphore::new(RUNNING_MAX)),
            plugin_permit: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Probes {
    /// Runs the probes that `depth` asks for, and returns all results. Fails if the
    /// storage cannot be read. The call may be cancelled.
    pub async fn run(
        &mut self,
        facts: &Facts,
        archives: &Archives,
        barrier: &Barrier,
        depth: Depth,
    ) -> Result<Vec<Outcome>> {
        let is_due = self.next_scan.is_none_or(|time| time <= Instant::now());
        let is_outdated = depth > Depth::Routine;

        let mut deadline = None;
        if is_outdated || is_due {
            let is_current = |it: &view::EarlierReads| can_reuse_reads(&facts.store, it.since);
            let earlier = self.earlier.take().filter(|it| !is_outdated && is_current(it));
            let earlier = parking_lot::Mutex::new(earlier.unwrap_or_default());

            self.next_scan = None;
            let Scanned { probes, reads } = scan::scan(facts, archives, barrier, &earlier).await?;
            // The values are decrypted, so they stay only if the next scan may use them.
            self.earlier = Some(earlier.into_inner()).filter(is_current);

            self.start_due(probes, facts.clock.now().as_second(), depth);
            let pause = (PAUSE_PER_READ * reads).clamp(PAUSE_MIN, PAUSE_MAX);
            self.next_scan = Some(Instant::now() + pause);
            deadline = Some(Instant::now() + WAIT_MAX);
        }

        let mut outcomes = Vec::new();
        for entry in self.entries.values_mut() {
            // Only a call that has scanned waits for results. All probes share its deadline.
            if let Some(deadline) = deadline
                && (depth == Depth::Fresh || entry.lacks_result())
                && let Ok(Some(Ok(verdict))) = timeout_at(deadline, entry.task.join_next()).await
            {
                entry.finish(verdict);
            }
            entry.collect_result();
            outcomes.push(entry.outcome.clone());
        }
        Ok(outcomes)
    }

    /// Replaces the probes by those that a scan has found, and starts the due ones. `now` is in seconds
    /// since 1970.
    fn start_due(&mut self, found: BTreeMap<Key, Probe>, now: i64, depth: Depth) {
        self.entries.retain(|key, _| found.contains_key(key));

        for (key, probe) in found {
            let kind = key.kind;
            let inputs =
                Inputs { fingerprint: probe.fingerprint, period: now / probe.period_seconds };
            let entry = self.entries.entry(key).or_insert_with(|| Entry::new(kind));
            entry.collect_result();
            entry.forget_outdated(kind, inputs);
            if depth == Depth::Fresh {
                entry.demand(kind);
            }
            entry.outcome.subject = one_line(&probe.subject);
            entry.outcome.revision = probe.revision;

            if entry.is_due(inputs) {
                let (permits, counted) = match kind {
                    ProbeKind::Plugin => (&self.plugin_permit, PROBE_TIME_MAX),
                    _ => (&self.permits, COUNTED_TIME),
                };
                entry.task.spawn(run_limited(probe.check, Arc::clone(permits), counted));
                entry.started_with = Some(inputs);
            }
        }
    }
}

/// Counts the plugins that run on the active node as working. A process outlives the loss of its file,
/// but a successor must start a new one.
pub(crate) fn accept_running_plugins(active: &Active, outcomes: &mut [Outcome]) {
    let has_failed_plugin = outcomes
        .iter()
        .any(|it| it.kind == DifferenceKind::Plugin && matches!(it.verdict, Verdict::Fails(_)));
    if !has_failed_plugin {
        return;
    }

    let mut running = BTreeSet::new();
    for owner in active.namespaces.loaded() {
        let routes = owner.mounts.routes();
        for state in routes.all().iter().flat_map(|mount| mount.backend.plugin_states()) {
            if state.processes > 0 && state.problem.is_none() {
                running.insert(scan::plugin_revision(&state.plugin, &owner.namespace));
            }
        }
    }

    for outcome in outcomes.iter_mut().filter(|it| running.contains(&it.revision)) {
        outcome.verdict = Verdict::Works;
    }
}

/// Runs a probe, which holds a permit for at most the time `counted`.
async fn run_limited(
    check: BoxFuture<'static, Verdict>,
    permits: Arc<Semaphore>,
    counted: Duration,
) -> Verdict {
    let permit = permits.acquire().await;
    let mut running = pin!(async {
        let result = runner::run("the probe", PROBE_TIME_MAX, check).await;
        result.unwrap_or_else(|finding| Verdict::Fails(finding.message()))
    });
    if let Ok(verdict) = timeout(counted, &mut running).await {
        return verdict;
    }

    drop(permit);
    running.await
}

// === impl Entry ===

impl Entry {
    fn new(kind: ProbeKind) -> Self {
        let kind = match kind {
            ProbeKind::Audit => DifferenceKind::Audit,
            ProbeKind::Database | ProbeKind::Mysql => DifferenceKind::Database,
            ProbeKind::File => DifferenceKind::File,
            ProbeKind::Ldap => DifferenceKind::Ldap,
            ProbeKind::Mount => DifferenceKind::Mount,
            ProbeKind::Plugin => DifferenceKind::Plugin,
        };
        let outcome = Outcome {
            kind,
            subject: String::new(),
            revision: String::new(),
            verdict: Verdict::Running,
        };

        Self {
            outcome,
            started_with: None,
            task: JoinSet::new(),
            retry: None,
            finished: Instant::now(),
            logins: 0,
        }
    }

    /// Drops the result if the fingerprint has changed, and the count of logins in a new period.
    fn forget_outdated(&mut self, kind: ProbeKind, inputs: Inputs) {
        if self.started_with.is_some_and(|last| last.fingerprint != inputs.fingerprint) {
            *self = Self::new(kind);
        } else if self.started_with != Some(inputs) {
            self.logins = 0;
        }
    }

    fn is_due(&self, inputs: Inputs) -> bool {
        let is_retry_due = self.retry.is_some_and(|retry| retry.at <= Instant::now());
        self.task.is_empty() && (is_retry_due || self.started_with != Some(inputs))
    }

    fn lacks_result(&self) -> bool {
        matches!(self.outcome.verdict, Verdict::Running | Verdict::NotChecked(_))
    }

    /// Asks for a new result. A failure counts until then, because a probe that hangs ends only after
    /// the caller has stopped waiting.
    ///
    /// Two kinds of probe may ignore the demand: a plugin that has worked recently keeps its
    /// result, and a MySQL probe that has reached `LOGINS_MAX` becomes `NotChecked`.
    fn demand(&mut self, kind: ProbeKind) {
        match (kind, &self.outcome.verdict) {
            (_, Verdict::Fails(_)) => {}
            (ProbeKind::Plugin, Verdict::Works) if self.finished.elapsed() < PLUGIN_REUSE_TIME => {
                return;
            }
            (ProbeKind::Mysql, _) if self.logins >= LOGINS_MAX => {
                let reason = "more test logins could get the node banned; try again in 10 minutes";
                self.outcome.verdict = Verdict::NotChecked(reason.to_owned());
                return;
            }
            _ => {
                if kind == ProbeKind::Mysql && self.outcome.verdict == Verdict::Works {
                    self.logins += 1;
                }
                self.outcome.verdict = Verdict::Running;
            }
        }

        // A slow probe would never finish if each demand started it again.
        if self.task.is_empty() {
            self.started_with = None;
            self.retry = None;
        }
    }

    /// Records the result of the running check if it has ended. Does not wait.
    fn collect_result(&mut self) {
        if let Some(Ok(verdict)) = self.task.try_join_next() {
            self.finish(verdict);
        }
    }

    /// Records a result, and schedules another attempt after a failure.
    fn finish(&mut self, verdict: Verdict) {
        self.outcome.verdict = verdict;
        self.finished = Instant::now();

        let pause = self.retry.map_or(PAUSE_MIN, |last| (last.pause * 2).min(PAUSE_MAX));
        let has_failed = matches!(self.outcome.verdict, Verdict::Fails(_));
        self.retry = has_failed.then(|| Retry { at: Instant::now() + pause, pause });
    }
}

// === impl Verdict ===

impl Verdict {
    fn of(result: Result<()>) -> Self {
        match result {
            Ok(()) => Self::Works,
            Err(error) => Self::Fails(error.to_string()),
        }
    }

    fn held() -> Self {
        Self::NotChecked(
            "a cluster on hold starts no plugin and contacts no other system".to_owned(),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    const INPUTS: Inputs = Inputs { fingerprint: 1, period: 1 };

    #[tokio::test]
    async fn a_hanging_probe_lets_the_next_one_start() {
        let permits = Arc::new(Semaphore::new(1));
        let hanging = run_limited(Box::pin(pending()), Arc::clone(&permits), COUNTED_TIME);
        let next = run_limited(Box::pin(ready(Verdict::Works)), permits, COUNTED_TIME);
        tokio::select! {
            biased;
            verdict = hanging => panic!("the hanging probe has ended first: {verdict:?}"),
            verdict = next => assert_eq!(verdict, Verdict::Works),
        }
    }

    /// Reports whether a demand repeats a probe that has just succeeded.
    fn repeats(entry: &mut Entry, kind: ProbeKind) -> bool {
        entry.started_with = Some(INPUTS);
        entry.finish(Verdict::Works);
        entry.demand(kind);
        entry.started_with.is_none()
    }

    #[test]
    fn frequent_demands_cause_few_logins_and_plugin_starts() {
        let mut entry = Entry::new(ProbeKind::Mysql);
        assert!((0..LOGINS_MAX).all(|_| repeats(&mut entry, ProbeKind::Mysql)));
        assert!(!repeats(&mut entry, ProbeKind::Mysql));
        assert!(matches!(entry.outcome.verdict, Verdict::NotChecked(_)));

        let mut entry = Entry::new(ProbeKind::Plugin);
        assert!(!repeats(&mut entry, ProbeKind::Plugin));
        assert_eq!(entry.outcome.verdict, Verdict::Works);
        entry.finished -= PLUGIN_REUSE_TIME;
        entry.demand(ProbeKind::Plugin);
        assert_eq!(entry.started_with, None);
    }

    #[test]
    fn a_demand_outdates_a_success_and_keeps_a_failure() {
        let failure = Verdict::Fails("no answer".to_owned());
        for (before, after) in [(Verdict::Works, Verdict::Running), (failure.clone(), failure)] {
            let mut entry = Entry { started_with: Some(INPUTS), ..Entry::new(ProbeKind::Ldap) };
            entry.finish(before);
            entry.demand(ProbeKind::Ldap);
            assert_eq!((entry.outcome.verdict, entry.started_with), (after, None));
        }
    }
}
