//! Lets a standby take over from an active node with an outage, and ranks the standbys.
//!
//! An outage may hit all nodes, and failovers would then only interrupt what still works. So the
//! heartbeats of the standbys report on their storage, and during an audit outage on their devices.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use audit::Broker;
use sys::{Condition, Fault, HaNode, ReadinessState};
use tokio::time::{Instant, sleep};

use crate::{
    active::served_view,
    facts::{Facts, state::State},
    readiness::standbys::readiness_of,
};

/// Time between two looks for an outage. A look uses only the memory.
const PERIOD: Duration = Duration::from_secs(1);
/// Time for which an outage must spare a standby. Nodes notice the start and the end of a shared
/// outage at different times.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
/// Minimum time between two step-downs of a node, in case a standby shares an outage unknowingly.
const PAUSE: Duration = Duration::from_mins(1);

/// How well a standby would replace the active node, from worst to best.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
enum Fitness {
    Unable,
    /// Some requests would fail.
    NotReady,
    Ready,
}

/// An outage of the active node, with the reason for the log.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Outage {
    Own(&'static str),
    Shared(&'static str),
}

/// Makes an active node step down for a lasting outage that a standby does not share.
pub(crate) async fn watch(facts: Weak<Facts>, step_down: impl Fn(&str)) {
    let mut known = None;
    let mut since = Instant::now();
    let mut stepped_down = None;
    let mut warned = None;
    loop {
        sleep(PERIOD).await;
        let Some(facts) = facts.upgrade().filter(|it| it.has_ha()) else { return };
        let found = outage(&facts);
        if found != known {
            known = found;
            since = Instant::now();
        }

        match known.filter(|_| since.elapsed() >= OUTAGE_MAX) {
            Some(Outage::Own(why)) if is_due(&mut stepped_down) => step_down(&format!("it {why}")),
            Some(Outage::Shared(why)) if is_due(&mut warned) => {
                tracing::warn!("this node {why}, and no standby can take over");
            }
            _ => {}
        }
    }
}

/// Returns the outage of an active node, unless its cause lies in the data or in another cluster.
fn outage(facts: &Facts) -> Option<Outage> {
    facts.state.load().active()?;
    let faults = super::outages(facts);
    let lacks_storage = faults.contains(&Fault::STORAGE_UNREACHABLE);
    let why = if lacks_storage {
        "cannot reach the storage"
    } else if faults.contains(&Fault::AUDIT) {
        "cannot write the audit log"
    } else if faults.contains(&Fault::STATE_NOT_LOADED) && facts.checks.lock().has_failed_reload {
        "cannot load its state"
    } else {
        return None;
    };

    // Standbys may exist although no heartbeat arrives. A node without storage can safely leave the
    // lock to them: no node with that outage can become active, so the role does not go back and forth.
    let is_own = best_standby(facts).map_or(lacks_storage, |best| best > Fitness::Unable);
    Some(if is_own { Outage::Own(why) } else { Outage::Shared(why) })
}

/// Reports whether another standby would replace this active node better than `standby`.
pub(crate) fn is_outranked(facts: &Facts, standby: &HaNode) -> bool {
    let own = fitness(facts, standby);
    // The answer for a non-voter would outlast its promotion.
    own < Fitness::Ready && facts.may_become_active(standby) && best_standby(facts) > Some(own)
}

fn best_standby(facts: &Facts) -> Option<Fitness> {
    facts.current_standbys().iter().map(|standby| fitness(facts, standby)).max()
}

fn fitness(facts: &Facts, standby: &HaNode) -> Fitness {
    let disables = |it: &Condition| it.disables_node() || it.is(Fault::AUDIT_DEVICE);
    if !facts.may_become_active(standby) || standby.conditions.iter().any(disables) {
        return Fitness::Unable;
    }

    match readiness_of(facts, standby).state {
        ReadinessState::NotReady => Fitness::NotReady,
        _ => Fitness::Ready,
    }
}

/// Starts a test of this standby's audit devices, if those of the active node fail.
pub(super) fn follow_audit_outage(facts: &Arc<Facts>, has_outage: bool) {
    let succession = &mut facts.checks.lock().succession;
    succession.would_log = has_outage.then(|| succession.would_log.unwrap_or(false));
    if !has_outage || succession.is_testing {
        return;
    }
    let facts = Arc::clone(facts);
    succession.is_testing = true;
    tokio::spawn(async move {
        let would_log = would_log(&facts).await;
        let succession = &mut facts.checks.lock().succession;
        succession.is_testing = false;
        succession.would_log = succession.would_log.map(|_| would_log);
    });
}

async fn would_log(facts: &Facts) -> bool {
    let state = facts.state.load_full();
    let State::Standby(unsealed) = &*state else { return false };
    let (transaction, roles) = (unsealed.barrier.begin(), *unsealed.roles.lock());
    let broker = Broker::new(facts.clock.clone(), facts.settings.audit_restrictions.clone());
    let (view, declared) = (served_view(&transaction, roles), facts.declared_audit.load_full());
    broker.would_log(&view, &declared).await.unwrap_or(false)
}

/// Returns the condition of a standby that has not passed the test.
pub(super) fn standby_audit_condition(facts: &Facts) -> Option<Condition> {
    let has_failed = facts.checks.lock().succession.would_log == Some(false);
    let message = "no audit device of this standby has accepted a test entry; repair one";
    has_failed.then(|| Fault::AUDIT_DEVICE.because(message))
}

/// Reports whether the last active node had an outage of the audit log, and forgets that.
pub(super) fn take_audit_doubt(facts: &Facts) -> bool {
    facts.checks.lock().succession.would_log.take().is_some()
}

/// Reports whether [`PAUSE`] has passed since the `last` time, and then starts it again.
fn is_due(last: &mut Option<Instant>) -> bool {
    let is_due = last.is_none_or(|time| time.elapsed() > PAUSE);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}
