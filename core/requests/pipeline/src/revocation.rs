//! Delays a response until the background workers have revoked the leases below a prefix.
//!
//! The commit of the request revokes only the first leases, and stores an intent for the others.
//! The request only watches that work, so it continues if the client leaves or this node fails.

use std::time::Duration;

use access::UnfinishedLeases;
use activation::active::{Active, namespaces::NamespaceState};
use backoff::Backoff;
use logical::{AwaitedRevocation, Error, Reason, Response, Result};
use tokio::time::{Instant, sleep};

/// Time after which remaining leases cause an error. Clients give up after 60 s by default.
const ERROR_AFTER: Duration = Duration::from_secs(45);

/// Waits for the revocation that the handler of a committed request has started.
/// Names the remaining leases in an error, or in a warning of the response.
pub(super) async fn finish(
    active: &Active,
    namespace: &NamespaceState,
    awaited: &AwaitedRevocation,
    response: &mut Response,
) -> Result<()> {
    let limit = if awaited.must_finish { ERROR_AFTER } else { active.waits().revocation_warning };
    // After a slow first commit, there must still be time to find the remaining leases.
    let time = limit.saturating_sub(awaited.started.elapsed()).max(limit / 5);
    let is_held = active.hold().0.borrow().holds_work_for_long();
    let (prefix, mut left) = (awaited.prefix.as_str(), None);
    tokio::select! {
        biased;
        () = watch(active, namespace, prefix, is_held, &mut left) => {}
        () = active.ended() => {}
        () = sleep(time) => {}
    }
    let abandoned = namespace.access.leases.abandoned(awaited);
    if !abandoned.is_empty() {
        response.warn(describe_abandoned(&abandoned));
    }
    let (state, reason) = match &left {
        Some(UnfinishedLeases { pending: 0, failed: 0, .. }) => return Ok(()),
        Some(UnfinishedLeases { pending: 0, .. }) => {
            ("has failed, and the server will retry it", Reason::Other)
        }
        _ if is_held => ("waits until the hold on background work is released", Reason::Other),
        _ => ("continues in the background", Reason::RevocationContinues),
    };
    let text = format!(
        "The revocation of the leases below {prefix} {state}. Read \
         sys/leases/revoke-prefix/{prefix} for its progress.{}",
        left.as_ref().map(describe).unwrap_or_default()
    );
    if awaited.must_finish {
        let error = left.into_iter().flat_map(|it| it.named).find_map(|(_, error)| error);
        let error = error.map(|it| format!(" The first error is: {it}")).unwrap_or_default();
        return Err(Error::unconfirmed(format!("{text}{error}"), "revoked leases remain")
            .with_reason(reason));
    }
    response.warn(text);
    Ok(())
}

/// Keeps `left` up to date until each lease has had an attempt. A hold allows no attempts.
async fn watch(
    active: &Active,
    namespace: &NamespaceState,
    prefix: &str,
    is_held: bool,
    left: &mut Option<UnfinishedLeases>,
) {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(500));
    loop {
        let (start, transaction) = (Instant::now(), active.begin());
        let (view, now) = (namespace.view(&transaction), active.clock.now());
        // The storage layers already log storage failures.
        if let Ok(found) = namespace.access.leases.unfinished(&view, prefix, now).await
            && (left.insert(found).pending == 0 || is_held)
        {
            return;
        }
        // On a slow storage, the reads must leave time for the revocations.
        sleep(backoff.next_pause().max(start.elapsed())).await;
    }
}

/// Returns the warning about leases that were deleted by force after their revocation had failed.
fn describe_abandoned(ids: &[String]) -> String {
    const NAMED_MAX: usize = 5;
    let named: Vec<&str> = ids.iter().take(NAMED_MAX).map(String::as_str).collect();
    let more = if ids.len() > NAMED_MAX { " and others" } else { "" };
    format!(
        "The revocation has failed for these deleted leases, so remove their secrets in the other \
         system: {}{more}.",
        named.join(", ")
    )
}

/// Returns a sentence that counts and names the remaining leases.
fn describe(left: &UnfinishedLeases) -> String {
    let UnfinishedLeases { pending, failed, named } = left;
    let ids: Vec<&str> = named.iter().map(|(id, _)| id.as_str()).collect();
    let more = if pending + failed > ids.len() { " and others" } else { "" };
    format!(" Leases left ({pending} pending, {failed} failed): {}{more}.", ids.join(", "))
}
