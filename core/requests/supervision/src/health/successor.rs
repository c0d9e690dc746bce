//! Lets a standby take over from an active node with an outage, and ranks the standbys.
//!
//! An outage may hit all nodes, and failovers would then only interrupt what still works. So the
//! heartbeats of a standby say whether it shares the outage. A standby tests its storage and its
//! audit devices. It learns of other outages by taking over, and then remembers them.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use activation::{
    background::presence::{HEARTBEAT_KEY, standby_value},
    served_view,
};
use audit::DeviceTrial;
use health_checks::{Next, repeat};
use logical::{Result, View};
use plugin_api::Op;
use storage::WriteGate;
use sys::{Fault, Finding, HaNode, ReadinessState};
use tokio::time::{Instant, sleep};

use crate::{
    facts::{
        Facts,
        checks::{StandbyTest, Succession},
        state::State,
    },
    readiness::standbys::{readiness_of, release_problem},
};

/// Time between two looks for an outage. A look uses only the memory.
const PERIOD: Duration = Duration::from_secs(1);
/// Time for which an outage must last, while a standby does not report it, before the active node
/// steps down. Nodes notice the start and the end of a shared outage at different times.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
/// Replaces [`OUTAGE_MAX`] for the storage, whose checks can be 11 s apart.
const STORAGE_OUTAGE_MAX: Duration = Duration::from_secs(15);
/// Time limit of the read that confirms the loss of the storage.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before a test for the write gate is repeated. GCS takes one write of an object per second.
const GATE_TEST_PAUSE: Duration = Duration::from_secs(3);
/// Time for which a node remembers an outage that it cannot test. It may be repaired by then.
const OUTAGE_MEMORY: Duration = Duration::from_mins(10);
/// The faults for which a standby has a test.
const TESTED_FAULTS: [Fault; 3] = [Fault::STORAGE_UNREACHABLE, Fault::STORAGE, Fault::AUDIT];
/// Minimum time between two step-downs of a node, in case a standby shares an outage unknowingly.
const STEP_DOWN_PAUSE: Duration = Duration::from_mins(1);

/// How well a standby would replace the active node, from worst to best.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Fitness {
    Unable,
    /// Some requests would fail.
    NotReady,
    Ready,
}

/// What an active node knows about the extent of its outage.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Extent {
    /// A standby does not report the outage.
    Own,
    /// Only a node that sends no heartbeats could take over.
    Unknown,
    /// All known nodes send heartbeats, and none of them could take over.
    Shared,
}

/// Makes an active node step down for a lasting outage that a standby does not share.
pub async fn watch(facts: Weak<Facts>) {
    let mut last_seen = None;
    let mut since = Instant::now();
    let mut stepped_down = None;
    let mut warned = None;

    repeat(PERIOD, async move || {
        let Some(facts) = facts.upgrade() else { return Next::Stop(()) };
        let found = outage(&facts).map(|fault| (fault, extent(&facts)));
        if found != last_seen {
            last_seen = found;
            since = Instant::now();
        }
        let lasting =
            last_seen.filter(|(fault, _)| since.elapsed() >= wait_before_step_down(*fault));
        let Some((fault, extent)) = lasting else { return Next::After(PERIOD) };

        let should_yield = match extent {
            Extent::Own => true,
            // Without a known successor, the node steps down only if it cannot read the storage.
            // Such a node cannot become active again, so the role does not go back and forth.
            Extent::Unknown => fault == Fault::STORAGE_UNREACHABLE && !can_read(&facts).await,
            Extent::Shared => false,
        };
        if should_yield && restart_pause_if_over(&mut stepped_down) {
            step_down_for(&facts, fault);
        } else if !should_yield && restart_pause_if_over(&mut warned) {
            tracing::warn!("this node {}, and no standby can take over", describe(fault));
        }
        Next::After(PERIOD)
    })
    .await;
}

/// Steps down, and remembers the outage if this node cannot test it as a standby.
fn step_down_for(facts: &Facts, fault: Fault) {
    // A standby tests the gate with a small write, but large ones may be too slow for all nodes. So
    // a stalled gate with unanswered writes (*in doubt*) counts as an outage without a test.
    let is_tested = TESTED_FAULTS.contains(&fault)
        && !(needs_gate_test(facts)
            && facts.store.gate().is_some_and(WriteGate::has_writes_in_doubt));
    let untested = if is_tested { None } else { Some((fault, Instant::now())) };
    facts.checks.lock().succession.last_outage = untested;

    facts.step_down(&format!("it {}", describe(fault)));
}

/// Returns the outage of an active node, unless its cause lies in the data or in another cluster.
fn outage(facts: &Facts) -> Option<Fault> {
    let state = facts.state.load();
    let active = state.active()?;
    let mut faults = super::outages(facts);
    if active.health.only_standby_writes() || is_gate_stalled(facts) {
        faults.push(Fault::STORAGE);
    }

    faults.retain(|fault| match *fault {
        Fault::DAMAGED_RATE_LIMIT | Fault::SECONDARY_INCOMPLETE | Fault::SUPERSEDED => false,
        Fault::NEW_CLUSTER | Fault::STORAGE_COPY => false,
        Fault::STATE_NOT_LOADED => facts.checks.lock().has_failed_reload,
        // A promotion is replacing the state, and may end the outage.
        Fault::RELAY => active.gate.invalidation().is_none(),
        _ => true,
    });
    // A failing storage also causes other outages.
    TESTED_FAULTS.into_iter().find(|it| faults.contains(it)).or(faults.first().copied())
}

fn is_gate_stalled(facts: &Facts) -> bool {
    facts.store.gate().is_some_and(WriteGate::is_stalled)
}

/// Reports whether this active node reaches the storage, but too slowly for its write gate. Its
/// standbys must then test their own connections.
pub fn needs_gate_test(facts: &Facts) -> bool {
    is_gate_stalled(facts) && outage(facts) == Some(Fault::STORAGE)
}

/// Finds out from the heartbeats of the standbys whether a failover would end the outage.
fn extent(facts: &Facts) -> Extent {
    let known_nodes = facts.checks.lock().succession.known_nodes;
    match best_standby(facts) {
        Some(Fitness::NotReady | Fitness::Ready) => Extent::Own,
        // `known_nodes` includes this node, so the sum does too.
        Some(Fitness::Unable) if facts.current_standbys().len() + 1 >= known_nodes => {
            Extent::Shared
        }
        _ => Extent::Unknown,
    }
}

fn wait_before_step_down(fault: Fault) -> Duration {
    match fault {
        Fault::STORAGE_UNREACHABLE | Fault::STORAGE => STORAGE_OUTAGE_MAX,
        _ => OUTAGE_MAX,
    }
}

fn describe(fault: Fault) -> String {
    match fault {
        Fault::STORAGE_UNREACHABLE => "cannot reach the storage".to_owned(),
        Fault::STORAGE => "cannot write to the storage".to_owned(),
        Fault::AUDIT => "cannot write the audit log".to_owned(),
        _ => format!("has the outage {}", fault.code),
    }
}

async fn can_read(facts: &Facts) -> bool {
    facts.storage.get(Op::within(READ_TIMEOUT), HEARTBEAT_KEY).await.is_ok()
}

/// Returns the warning of a standby that has stepped down for an outage which it cannot test. The
/// subject is the code of the outage.
pub(super) fn last_outage_condition(facts: &Facts) -> Option<Finding> {
    facts.as_standby()?;
    let last_outage = facts.checks.lock().succession.last_outage;
    let (fault, _) = last_outage.filter(|(_, since)| since.elapsed() < OUTAGE_MEMORY)?;
    let message = "this standby had that outage while it was active; correct what its log names";
    Some(Fault::STANDBY_DIFFERS.about(fault.code, message))
}

/// Reports whether another standby would replace this active node better than `standby`.
pub fn is_outranked(facts: &Facts, standby: &HaNode) -> bool {
    let own = fitness(facts, standby);
    // A non-voter is never outranked, because it would still remember that after its promotion.
    own < Fitness::Ready && facts.may_become_active(standby) && best_standby(facts) > Some(own)
}

fn best_standby(facts: &Facts) -> Option<Fitness> {
    facts.current_standbys().iter().map(|standby| fitness(facts, standby)).max()
}

/// Judges from its last heartbeat how well a standby would replace this active node.
fn fitness(facts: &Facts, standby: &HaNode) -> Fitness {
    let outage = outage(facts);
    if !facts.may_become_active(standby)
        || release_problem(facts, standby).is_some()
        || standby.conditions.iter().any(|it| prevents_succession(it, outage))
    {
        return Fitness::Unable;
    }

    match readiness_of(facts, standby).state {
        ReadinessState::NotReady => Fitness::NotReady,
        _ => Fitness::Ready,
    }
}

/// Reports whether a standby with this condition cannot replace an active node with this `outage`.
fn prevents_succession(condition: &Finding, outage: Option<Fault>) -> bool {
    let had_outage = condition.is(Fault::STANDBY_DIFFERS)
        && outage.is_some_and(|own| own.code == condition.subject);
    had_outage || condition.disables_node() || condition.is(Fault::AUDIT_DEVICE)
}

/// Starts a test of this standby's audit devices, if those of the active node fail.
pub fn follow_audit_outage(facts: &Arc<Facts>, has_outage: bool) {
    let test = async |facts: Arc<Facts>| can_write_audit_log(&facts).await;
    repeat_test(facts, has_outage, |it| &mut it.audit, test, Duration::ZERO);
}

/// Starts a test of this standby's connection to the storage, if the active node asks for one.
pub fn follow_stalled_gate(facts: &Arc<Facts>, is_stalled: bool) {
    let test = async |facts: Arc<Facts>| {
        storage::test_gate_timing(facts.storage.as_ref(), standby_value().into()).await.is_ok()
    };
    repeat_test(facts, is_stalled, |it| &mut it.gate, test, GATE_TEST_PAUSE);
}

/// Starts a test, unless it is running or has ended less than `pause` ago. Drops the result of a
/// test that is no longer needed. `select` returns the state of this test.
fn repeat_test<F: Future<Output = bool> + Send + 'static>(
    facts: &Arc<Facts>,
    is_needed: bool,
    select: fn(&mut Succession) -> &mut StandbyTest,
    test: impl FnOnce(Arc<Facts>) -> F,
    pause: Duration,
) {
    let mut checks = facts.checks.lock();
    let state = select(&mut checks.succession);
    state.has_passed = is_needed.then(|| state.has_passed.unwrap_or(false));
    if !is_needed || state.is_running {
        return;
    }
    state.is_running = true;

    let facts = Arc::clone(facts);
    let test = test(Arc::clone(&facts));
    tokio::spawn(async move {
        let has_passed = test.await;
        if let Some(result) = &mut select(&mut facts.checks.lock().succession).has_passed {
            *result = has_passed;
        }

        sleep(pause).await;
        select(&mut facts.checks.lock().succession).is_running = false;
    });
}

/// Returns why the write gate of this active node passes no writes, or that of this standby would not.
pub(super) fn gate_problem(facts: &Facts) -> Option<String> {
    let has_failed = facts.checks.lock().succession.gate.has_passed == Some(false);
    let is_slow = is_gate_stalled(facts) || (has_failed && facts.as_standby().is_some());

    let cause = "the storage answers too slowly for the write gate, so this node cannot write";
    is_slow.then(|| format!("{cause}; {}", Fault::STORAGE.remedy))
}

/// Reports whether this standby has no audit devices, or one of them accepts a test entry.
async fn can_write_audit_log(facts: &Facts) -> bool {
    let state = facts.state.load_full();
    let State::Standby(unsealed) = &*state else { return false };
    let transaction = unsealed.barrier.begin();
    let view = served_view(&transaction, *unsealed.roles.lock());
    let tested = test_audit_devices(facts, &view).await;
    tested.is_ok_and(|results| results.is_empty() || results.iter().any(Result::is_ok))
}

/// Writes a test entry to each audit device that this node would use with a view, and returns the
/// results. The devices in use do not change.
pub async fn test_audit_devices(facts: &Facts, view: &dyn View) -> Result<Vec<Result<()>>> {
    let declared = facts.declared_audit.load_full();
    let mut results = Vec::new();
    for device in DeviceTrial::all(view, &declared, &facts.settings.audit_restrictions).await? {
        results.push(device.write_entry(facts.clock.now()).await);
    }
    Ok(results)
}

/// Returns the condition of a standby that has not passed the test.
pub(super) fn standby_audit_condition(facts: &Facts) -> Option<Finding> {
    let has_failed = facts.checks.lock().succession.audit.has_passed == Some(false);
    let message = "no audit device of this standby has accepted a test entry; repair one";
    has_failed.then(|| Fault::AUDIT_DEVICE.because(message))
}

/// Reports whether the last active node had an outage of the audit log, and forgets that.
pub fn take_audit_outage(facts: &Facts) -> bool {
    facts.checks.lock().succession.audit.has_passed.take().is_some()
}

/// Reports whether [`STEP_DOWN_PAUSE`] has passed since the `last` time, and then starts it again.
fn restart_pause_if_over(last: &mut Option<Instant>) -> bool {
    let is_due = last.is_none_or(|time| time.elapsed() > STEP_DOWN_PAUSE);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}
