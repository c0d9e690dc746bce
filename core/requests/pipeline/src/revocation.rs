//! Delays a response until the background workers have revoked the leases below a prefix.
//!
//! The commit of the request revokes only the first leases, and stores an intent for the others.
//! The request only watches that work, so it continues if the client leaves or this node fails.

use std::time::Duration;

use access::UnfinishedLeases;
use activation::{Active, NamespaceState};
use backoff::Backoff;
use logical::{AwaitedRevocation, Error, Reason, Response, Result};
use tokio::time::{Instant, sleep};

/// Time after which remaining leases cause an error. Clients give up after 60 s by default.
const ERROR_AFTER: Duration = Duration::from_secs(45);

/// Whether a hold keeps the background workers from revoking leases.
#[derive(Clone, Copy, PartialEq)]
enum Workers {
    Running,
    Held,
}

/// The reason why leases remain when the request stops waiting.
#[derive(Clone, Copy)]
enum Delay {
    /// Each remaining lease has had an attempt.
    Failed,
    Held,
    Continuing,
}

/// Waits for the revocation that the handler of a committed request has started.
/// Names the remaining leases in an error, or in a warning of the response.
pub(super) async fn finish(
    active: &Active,
    namespace: &NamespaceState,
    awaited: &AwaitedRevocation,
    response: &mut Response,
) -> Result<()> {
    let limit = if awaited.must_finish { ERROR_AFTER } else { active.waits().revocation_warning };
    // The time since the start of the revocation counts against the limit. But the wait lasts at
    // least a fifth of the limit, so that the remaining leases are found after a slow first commit.
    let time = limit.saturating_sub(awaited.started.elapsed()).max(limit / 5);
    let is_held = active.hold().reasons().holds_work_for_long();
    let workers = if is_held { Workers::Held } else { Workers::Running };

    let prefix = awaited.prefix.as_str();
    let mut remaining = None;
    tokio::select! {
        biased;
        () = watch(active, namespace, prefix, workers, &mut remaining) => {}
        () = active.ended() => {}
        () = sleep(time) => {}
    }

    let abandoned = namespace.access.leases.abandoned(awaited);
    if !abandoned.is_empty() {
        response.warn(describe_abandoned(&abandoned));
    }

    let delay = match &remaining {
        Some(UnfinishedLeases { pending: 0, failed: 0, .. }) => return Ok(()),
        Some(UnfinishedLeases { pending: 0, .. }) => Delay::Failed,
        _ if workers == Workers::Held => Delay::Held,
        _ => Delay::Continuing,
    };
    let text = format!(
        "The revocation of the leases below {prefix} {}. Read \
         sys/leases/revoke-prefix/{prefix} for its progress.{}",
        delay.predicate(),
        remaining.as_ref().map(describe).unwrap_or_default()
    );

    if awaited.must_finish {
        let text = format!("{text}{}", describe_first_error(remaining));
        return Err(Error::unconfirmed(text, "revoked leases remain").with_reason(delay.reason()));
    }
    response.warn(text);
    Ok(())
}

impl Delay {
    /// Returns the end of a sentence that begins with "The revocation".
    const fn predicate(self) -> &'static str {
        match self {
            Self::Failed => "has failed, and the server will retry it",
            Self::Held => "waits until the hold on background work is released",
            Self::Continuing => "continues in the background",
        }
    }

    const fn reason(self) -> Reason {
        match self {
            Self::Failed | Self::Held => Reason::Other,
            Self::Continuing => Reason::RevocationContinues,
        }
    }
}

/// Keeps `remaining` up to date until each lease has had an attempt. A hold allows no attempts.
async fn watch(
    active: &Active,
    namespace: &NamespaceState,
    prefix: &str,
    workers: Workers,
    remaining: &mut Option<UnfinishedLeases>,
) {
    let mut backoff = Backoff::new(Duration::from_millis(10), Duration::from_millis(500));
    loop {
        let start = Instant::now();
        let transaction = active.begin();
        let view = namespace.view(&transaction);
        let now = active.clock.now();

        // The storage layers already log storage failures.
        if let Ok(found) = namespace.access.leases.unfinished(&view, prefix, now).await {
            let is_final = found.pending == 0 || workers == Workers::Held;
            *remaining = Some(found);
            if is_final {
                return;
            }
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

/// Returns a sentence with the first error of the named leases, or an empty text.
fn describe_first_error(remaining: Option<UnfinishedLeases>) -> String {
    let error =
        remaining.into_iter().flat_map(|remaining| remaining.named).find_map(|(_, error)| error);
    error.map(|error| format!(" The first error is: {error}")).unwrap_or_default()
}

/// Returns a sentence that counts and names the remaining leases.
fn describe(remaining: &UnfinishedLeases) -> String {
    let UnfinishedLeases { pending, failed, named } = remaining;
    let ids: Vec<&str> = named.iter().map(|(id, _)| id.as_str()).collect();
    let more = if pending + failed > ids.len() { " and others" } else { "" };
    format!(" Leases left ({pending} pending, {failed} failed): {}{more}.", ids.join(", "))
}
