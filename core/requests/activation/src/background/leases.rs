//! Background work for the leases of one namespace: loads their timers, and revokes
//! expired ones.
//!
//! Expired leases wait in one queue for each destination of a mount, and tokens have a queue of their
//! own. So a database that hangs delays only its own leases.

use std::{collections::BTreeSet, mem, sync::Arc, time::Duration};

use access::LeaseId;
use backoff::Backoff;
use futures_util::{FutureExt, StreamExt, stream};
use logical::Result;
use mount::view::is_store_failure;
use tokio::time::sleep;

use crate::{
    active::{Active, hold::undo_window::delays_expiry, namespaces::NamespaceState},
    background::{
        scheduler::Scheduler,
        work::Work,
        workers::{PAUSE_MAX, PAUSE_MIN, StepResult, catch_panic, repeat},
    },
};

/// Maximum number of leases that one step queues.
const BATCH_MAX: usize = 256;

/// Maximum number of leases that a namespace loads before the next namespace has its turn.
const LOADED_MAX: usize = 960;

/// Maximum number of records of expired leases that are read at the same time.
const READS_MAX: usize = 32;

/// Pause before the next attempt to revoke a lease whose record cannot be changed.
const DAMAGED_PAUSE: Duration = Duration::from_secs(600);

/// Maximum time that the lease expiry worker sleeps when no lease expires.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Result of the job that revokes a lease which is due.
enum Expiry {
    /// The lease has ended, has a new timer, or is left to the next activation.
    Handled,
    /// The lease waits for the end of the undo window, and has no timer.
    Delayed(LeaseId),
}

/// An expired lease, with the name of its queue in the scheduler.
struct QueuedLease {
    queue: String,
    id: LeaseId,
}

/// Finds the leases that existed when the namespace was loaded, and sets their timers.
pub async fn find_leases(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Result<StepResult> {
    let permit = active.namespaces.readers.acquire().await;
    namespace.access.leases.load(&namespace.view(&active.begin())).await?;
    drop(permit);

    let step = move || read_leases(Arc::clone(&active), Arc::clone(&namespace)).boxed();
    repeat("reading leases", Box::new(step)).await;
    Ok(StepResult::Done)
}

/// Reads one batch of the records of the leases that [`find_leases`] has found.
pub async fn read_leases(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Result<StepResult> {
    let _permit = active.namespaces.readers.acquire().await;
    let transaction = active.begin();
    let view = namespace.view(&transaction);

    let has_more = namespace.access.leases.load_timers(&view, LOADED_MAX).await?;
    Ok(if has_more { StepResult::Repeat } else { StepResult::Done })
}

/// Revokes leases as they expire, until all expired ones are done. Waits if there are none.
pub async fn expire_leases(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Result<StepResult> {
    // Tokens wait too, because their leases end with them.
    active.hold().work_released().await;

    let mut scheduler = expiry_scheduler(Arc::clone(&active), Arc::clone(&namespace));
    let leases = &namespace.access.leases;
    let mut delayed = BTreeSet::new();

    loop {
        let due = leases.due(active.clock.now(), BATCH_MAX);
        // A revocation gives a delayed lease a new timer.
        for id in &due {
            delayed.remove(id);
        }
        queue_expired(&active, &namespace, &mut scheduler, due).await;
        leases.set_waiting(scheduler.waiting() + delayed.len());

        tokio::select! {
            ended = scheduler.advance() => {
                if let Some(Expiry::Delayed(id)) = ended {
                    delayed.insert(id);
                }
            }
            () = active.hold().undo_window_closed(), if !delayed.is_empty() => {
                for id in mem::take(&mut delayed) {
                    leases.retry_at(&id, active.clock.now());
                }
            }
            () = wait(&active, &namespace) => {}
        }
        if scheduler.is_idle() && delayed.is_empty() {
            return Ok(StepResult::Repeat);
        }
    }
}

fn expiry_scheduler(
    active: Arc<Active>,
    namespace: Arc<NamespaceState>,
) -> Scheduler<LeaseId, Expiry> {
    Scheduler::new(move |id| expire(Arc::clone(&active), Arc::clone(&namespace), id))
}

/// Adds expired leases to the queues of their destinations.
async fn queue_expired(
    active: &Active,
    namespace: &NamespaceState,
    scheduler: &mut Scheduler<LeaseId, Expiry>,
    due: Vec<LeaseId>,
) {
    let reads: Vec<_> = due.into_iter().map(|id| find_queue(active, namespace, id)).collect();
    let mut reads = stream::iter(reads).buffered(READS_MAX);
    while let Some(QueuedLease { queue, id }) = reads.next().await {
        scheduler.add(&queue, id);
    }
}

/// Reads which queue an expired lease needs. Its ID does not tell the mount, because another mount
/// may have its path by now.
async fn find_queue(active: &Active, namespace: &NamespaceState, id: LeaseId) -> QueuedLease {
    let transaction = active.begin();
    let view = namespace.view(&transaction);
    let queue = catch_panic(namespace.access.leases.revocation_queue(&view, &id)).await;

    // The revocation reads the record again, and handles the error.
    QueuedLease { queue: queue.unwrap_or_else(|_| "unreadable".to_owned()), id }
}

/// Revokes a lease, unless the activation ends first. While the storage fails, the lease keeps its
/// place among the running ones, so that the others wait.
async fn expire(active: Arc<Active>, namespace: Arc<NamespaceState>, id: LeaseId) -> Expiry {
    let attempts = async {
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        loop {
            // This primary may have been superseded since the lease was queued.
            active.hold().work_released().await;

            let error = match expire_unless_delayed(&active, &namespace, &id).await {
                Ok(expiry) => return expiry,
                Err(error) => error.with_cause(),
            };
            // The storage layers already log storage failures.
            tracing::debug!(lease = %id, error, "cannot revoke a lease, because the storage fails");
            sleep(backoff.next_pause()).await;
        }
    };
    // The next activation revokes the lease if this one ends.
    active.while_leading(attempts).await.unwrap_or(Expiry::Handled)
}

/// Revokes a lease, unless the undo window delays it. Only storage failures are returned as errors.
async fn expire_unless_delayed(
    active: &Active,
    namespace: &NamespaceState,
    id: &LeaseId,
) -> Result<Expiry> {
    match catch_panic(delays_expiry(active, namespace, id)).await {
        Ok(false) => expire_lease(active, namespace, id).await.map(|()| Expiry::Handled),
        Err(error) if is_store_failure(&error) => Err(error),
        // After the window, the revocation reports a damaged record.
        Ok(true) | Err(_) => Ok(Expiry::Delayed(LeaseId::clone(id))),
    }
}

/// Revokes a lease. If the backend fails, this schedules another attempt and returns `Ok`. Only
/// storage failures are returned as errors.
async fn expire_lease(active: &Active, namespace: &NamespaceState, id: &LeaseId) -> Result<()> {
    let refused = match Work::Expire(id).run(active, namespace, active.clock.now()).await {
        Err(error) if !is_store_failure(&error) => error,
        result => return result,
    };

    let error = refused.with_cause();
    let path = &*namespace.namespace.path;
    tracing::warn!(namespace = path, lease = %id, error, "cannot revoke a lease, retrying later");

    // The pause before the next attempt counts from the end of this one.
    let now = active.clock.now();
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
    let most = match namespace.access.leases.next_due() {
        // The wait is negative, and becomes zero, if the lease has expired in the meantime.
        Some(at) => Duration::try_from(at.duration_since(active.clock.now())).unwrap_or_default(),
        None => IDLE_MAX,
    };

    tokio::select! {
        () = sleep(most.min(IDLE_MAX)) => {}
        () = namespace.access.leases.changed() => {}
    }
}
