//! Lets a standby take over from an active node that cannot write its audit log.
//!
//! The log may fail on all nodes, and failovers would then only interrupt the background work. So
//! during such an outage the standbys test their own devices, and report the result.

use std::{sync::Arc, time::Duration};

use audit::Broker;
use sys::{Condition, Fault};
use tokio::time::Instant;

use crate::{
    active::served_view,
    facts::{Facts, state::State},
};

/// Minimum time between two step-downs of a node. Older versions report no tests.
const PAUSE: Duration = Duration::from_mins(1);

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

/// Steps down if a standby could serve, unless this node has done so recently.
pub(super) fn make_way(facts: &Facts, step_down: impl Fn(&str)) {
    let is_unfit = |it: &Condition| it.disables_node() || it.is(Fault::AUDIT_DEVICE);
    let has_successor = facts.current_standbys().iter().any(|standby| {
        facts.may_become_active(standby) && !standby.conditions.iter().any(is_unfit)
    });
    if has_successor {
        if is_due(&mut facts.checks.lock().succession.stepped_down) {
            step_down("it cannot write the audit log");
        }
    } else if facts.has_ha() && is_due(&mut facts.checks.lock().succession.warned) {
        tracing::warn!("this node cannot write the audit log, and no standby can take over");
    }
}

/// Reports whether [`PAUSE`] has passed since the `last` time, and then starts it again.
fn is_due(last: &mut Option<Instant>) -> bool {
    let is_due = last.is_none_or(|time| time.elapsed() > PAUSE);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}
