//! Waits for the revocation of a lease prefix, and shows its progress.

use std::{
    convert::Infallible,
    io::{IsTerminal, stderr},
    time::{Duration, Instant},
};

use client::{ApiRequest, Reason, Reply};
use serde_json::Value;
use terminal::{Failure, Outcome};
use tokio::time::sleep;

use crate::{progress::Progress, session::Session};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time without progress after which the command stops waiting.
const STALL_MAX: Duration = Duration::from_secs(60);

/// The leases whose revocation has not ended.
struct Remaining {
    pending: u64,
    failed: u64,
    /// One line for each of the first leases.
    lines: Vec<String>,
}

/// Sends a request that revokes the leases below `prefix`.
///
/// After its time limit, the server responds with an error, but continues the revocation. This
/// function then polls until the revocation ends, if the token may read the progress.
pub(super) fn revoke(
    session: &Session,
    context: &str,
    request: &ApiRequest,
    prefix: &str,
) -> Outcome {
    let show = show_progress(session, prefix);

    let Err(error) = session.send_during(request, show)?.and_then(Reply::check) else {
        return Ok(());
    };

    if error.reason() != Reason::RevocationContinues {
        return Err(Failure::request(context, &error));
    }

    match session.block_on(wait(session, prefix)) {
        None => Err(Failure::request(context, &error)),
        Some(Remaining { pending: 0, failed: 0, .. }) => Ok(()),
        Some(Remaining { pending, failed, lines }) => Err(Failure::Remote(format!(
            "{context}: leases are left ({pending} pending, {failed} failed), and their secrets \
             may still work. The server keeps trying. The first leases are:\n{}",
            lines.join("\n")
        ))),
    }
}

/// Shows the progress in a terminal, until the caller drops the future.
async fn show_progress(session: &Session, prefix: &str) -> Infallible {
    if !stderr().is_terminal() {
        return std::future::pending().await;
    }

    let progress = Progress::spinner("Revoking leases");
    while poll(session, prefix, &progress).await.is_some() {}

    // The spinner stays until the response arrives.
    std::future::pending().await
}

/// Waits until no lease is pending, or until their number stops falling. Returns `None` if the
/// server does not report the progress.
async fn wait(session: &Session, prefix: &str) -> Option<Remaining> {
    let progress = Progress::spinner("Revoking leases");
    let mut fewest = u64::MAX;
    let mut since = Instant::now();

    loop {
        let left = poll(session, prefix, &progress).await?;
        if left.pending < fewest {
            fewest = left.pending;
            since = Instant::now();
        }

        if left.pending == 0 || since.elapsed() > STALL_MAX {
            return Some(left);
        }
    }
}

/// Reads and shows the progress after a pause. Returns `None` if the server does not report it.
async fn poll(session: &Session, prefix: &str, progress: &Progress) -> Option<Remaining> {
    sleep(POLL_INTERVAL).await;
    let path = terminal::api_path::clean(&format!("sys/leases/revoke-prefix/{prefix}")).ok()?;
    let reply = session.client().with_wrap_ttl("").send(&ApiRequest::get(path)).await.ok()?;
    let data = reply.data()?;
    let pending = data.get("pending")?.as_u64()?;
    let failed = data.get("failed")?.as_u64()?;

    if pending > 0 {
        progress.say(&format!("Revoking leases: {pending} left, {failed} failed"));
    }

    let lines = data.get("leases")?.as_array()?.iter().filter_map(lease_line).collect();
    Some(Remaining { pending, failed, lines })
}

fn lease_line(lease: &Value) -> Option<String> {
    let state = lease.get("error").and_then(Value::as_str).unwrap_or("pending");
    Some(format!("  {}: {state}", lease.get("lease_id")?.as_str()?))
}
