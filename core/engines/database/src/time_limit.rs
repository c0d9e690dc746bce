//! The time limit for each call of a database or an external plugin.

use std::time::Duration;

use sdk::Result;
use tokio::time::timeout;

use crate::failure::{Answer, Failure};

/// Maximum duration of a call, including the wait for a session. The SDK cancels calls after 30 s.
const CALL_TIME_MAX: Duration = Duration::from_secs(25);

/// Limits the call of a plugin to [`CALL_TIME_MAX`]. `context` begins the error of a timeout, and
/// the plugin's own errors stay as they are.
pub(crate) async fn plugin_in_time<T>(
    call: impl Future<Output = Result<T>>,
    context: &str,
) -> Result<T> {
    in_time(async { Ok(call.await) }).await.map_err(|failure| failure.into_error(context))?
}

/// Limits a call of a database to [`CALL_TIME_MAX`].
pub(crate) async fn in_time<T>(call: impl Future<Output = Answer<T>>) -> Answer<T> {
    timeout(CALL_TIME_MAX, Box::pin(call)).await.unwrap_or_else(|_| {
        Err(Failure::unavailable(format!(
            "the database did not answer within {} s; check its load and its locks",
            CALL_TIME_MAX.as_secs()
        )))
    })
}
