//! Background work for the leases of one namespace: loads them after the activation, and revokes
//! expired ones.

use std::{sync::Arc, time::Duration};

use access::LeaseId;
use jiff::Timestamp;
use logical::Result;
use mount::view::is_store_failure;
use tokio::time::sleep;

use crate::{
    active::{Active, namespaces::NamespaceState},
    background::{work::Work, workers::StepResult},
};

/// Maximum number of leases that one step revokes or reads.
const BATCH_MAX: usize = 256;

/// Pause before the next attempt to revoke a lease whose record cannot be changed.
const DAMAGED_PAUSE: Duration = Duration::from_secs(600);

/// Maximum time that the lease expiry worker sleeps when no lease expires.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Reads the records of the leases that existed at activation, one batch at a time.
pub(crate) async fn read_leases(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Result<StepResult> {
    let transaction = active.begin();
    match namespace.access.leases.load_timers(&namespace.view(&transaction), BATCH_MAX).await? {
        true => Ok(StepResult::Repeat),
        false => Ok(StepResult::Done),
    }
}

/// Revokes the expired leases, or waits if there are none.
pub(crate) async fn expire_leases(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Result<StepResult> {
    let (now, leases) = (active.clock.now(), &namespace.access.leases);
    let due = leases.due(now, BATCH_MAX);
    for (ended, id) in due.iter().enumerate() {
        if let Err(error) = expire_lease(&active, &namespace, id, now).await {
            due.iter().skip(ended).for_each(|id| leases.retry_at(id, now));
            return Err(error);
        }
    }
    if due.is_empty() {
        wait(&active, &namespace).await;
    }
    Ok(StepResult::Repeat)
}

/// Revokes a lease. If the backend fails, this schedules another attempt and returns `Ok`. Only
/// storage failures are returned as errors.
async fn expire_lease(
    active: &Active,
    namespace: &NamespaceState,
    id: &LeaseId,
    now: Timestamp,
) -> Result<()> {
    let refused = match Work::Expire(id).run(active, namespace, now).await {
        Err(error) if !is_store_failure(&error) => error,
        result => return result,
    };
    let error = refused.with_cause();
    tracing::warn!(lease = %id, error, "cannot revoke a lease, retrying later");
    match Work::Failed(id, &refused).run(active, namespace, now).await {
        Err(error) if !is_store_failure(&error) => {
            let error = error.with_cause();
            tracing::error!(
                lease = %id,
                error,
                "cannot record the failed revocation of a lease, retrying in 10 min"
            );
            namespace.access.leases.retry_at(id, now.saturating_add(DAMAGED_PAUSE).unwrap_or(now));
            Ok(())
        }
        recorded => recorded,
    }
}

/// Waits until the next lease expires or the set of leases changes.
async fn wait(active: &Active, namespace: &NamespaceState) {
    let next = namespace.access.leases.next_due();
    let until = next.map(|at| at.duration_since(active.clock.now()));
    // The wait is negative, and becomes zero, if the lease has expired in the meantime.
    let most = until.map_or(IDLE_MAX, |wait| Duration::try_from(wait).unwrap_or_default());
    tokio::select! {
        () = sleep(most.min(IDLE_MAX)) => {}
        () = namespace.access.leases.changed() => {}
    }
}
