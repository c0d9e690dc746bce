//! Retries of failed calls to a seal provider.

use std::time::Duration;

use backoff::Backoff;
use crypto::random;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::time::sleep;

/// Maximum number of attempts for one call. The SDKs of AWS and Azure for Go make as many.
pub(super) const ATTEMPTS_MAX: u32 = 4;
/// Pause before the first retry after the service has answered with an error. Each further pause
/// is twice as long.
const ERROR_PAUSE: Duration = Duration::from_millis(200);
/// Pause before the first retry after a connection has failed. It is short, because the service
/// has no work with such a call, and because the next seal waits for the result.
const CONNECTION_PAUSE: Duration = Duration::from_millis(15);

/// Runs a call, and repeats it after retryable errors while its deadline leaves enough time.
pub async fn with_retries<T, F>(op: Op, call: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    for retry in 0..ATTEMPTS_MAX - 1 {
        let error = match call().await {
            Err(error) if error.retryable => error,
            result => return result,
        };

        let pause = pause_after(&error, retry);
        if op.remaining() < pause * 2 {
            return Err(error);
        }
        tracing::debug!(%error, "a call to a seal failed, retrying in {} ms", pause.as_millis());
        sleep(pause).await;
    }

    call().await
}

/// Returns the pause before a retry. The first retry has the number 0.
fn pause_after(error: &Error, retry: u32) -> Duration {
    let first = if is_connection_failure(error) { CONNECTION_PAUSE } else { ERROR_PAUSE };
    // The random part keeps the nodes of a cluster from retrying at the same time.
    let percent = 100 + random::index(25) as u32;
    Backoff::new(first, Duration::MAX).after(retry) * percent / 100
}

/// Reports whether a call failed because the provider did not reach its service. A provider sets
/// `maybe_applied` if the service has received the request and answered with an error.
pub(super) fn is_connection_failure(error: &Error) -> bool {
    matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Timeout)
        && error.retryable
        && !error.maybe_applied
}
