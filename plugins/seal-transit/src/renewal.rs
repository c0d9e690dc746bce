//! Renewal of the seal's token, and warnings about a token that will expire.
//!
//! A running server rarely needs its seal. Without the warnings, an expired token would be noticed
//! only at the next restart.

use std::{sync::Arc, time::Duration};

use backoff::Backoff;
use codes::Reason;
use http::{HeaderValue, Response};
use plugin_api::{Error, ErrorKind, Op, Result};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::{api::Api, token::Token};

/// Time limit of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Minimum time between two renewals.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// Maximum time between two renewals, and so between two warnings about an expiring token.
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);
/// Maximum time until a failed renewal is repeated.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Time between two checks whether the token's file has another token.
const FILE_PERIOD: Duration = Duration::from_secs(1);

/// What the last attempts have shown about one token.
#[derive(Default)]
struct RenewalHistory {
    /// Time to live after the last renewal.
    granted: Option<Duration>,
    /// Number of failures in a row.
    failures: u32,
    /// Message of the last failure.
    cause: Option<String>,
}

/// Renews the token until the task is aborted.
pub(crate) async fn run(api: Arc<Api>) {
    let Some(source) = &api.config.token else { return };
    // A health check opens a short-lived instance of the seal. This pause outlasts that instance,
    // so it sends no renewal and repeats no warning.
    sleep(PAUSE_MIN).await;

    // Each pass of the outer loop serves one token, until the token's file has another one.
    loop {
        let token = source.get();
        let mut history = RenewalHistory::default();
        loop {
            let pause = history.attempt(&api).await.clamp(PAUSE_MIN, PAUSE_MAX);
            if timeout(pause, wait_for_other_token(source, &token)).await.is_ok() {
                break;
            }
        }
    }
}

/// Waits until the token's file has another token. Never returns for a token without a file.
async fn wait_for_other_token(source: &Token, token: &HeaderValue) {
    if source.is_fixed() {
        return std::future::pending().await;
    }
    while *source.get() == *token {
        sleep(FILE_PERIOD).await;
    }
}

impl RenewalHistory {
    /// Tries to renew the token. Returns the time until the next attempt.
    async fn attempt(&mut self, api: &Api) -> Duration {
        match self.renew(api).await {
            Ok(time_to_live) => self.note_success(api, time_to_live),
            Err(error) => self.note_failure(error.message),
        }
    }

    /// Logs the end of a series of failures. Returns the time until the next renewal.
    fn note_success(&mut self, api: &Api, time_to_live: Duration) -> Duration {
        self.failures = 0;
        if self.cause.take().is_some() {
            let address = api.config.address.name();
            tracing::info!("seal \"transit\": the token for {address} works again");
        }

        // The renewal comes after a third of the time to live. The rest leaves time for an outage
        // of the transit server. Zero means that the token never expires.
        if time_to_live.is_zero() { PAUSE_MAX } else { time_to_live / 3 }
    }

    /// Logs a failure, unless it repeats the last one. Returns the time until the retry.
    fn note_failure(&mut self, message: String) -> Duration {
        if self.cause.as_ref() != Some(&message) {
            tracing::warn!(
                "seal \"transit\": no server can unseal itself with the token once it has \
                 expired, and its renewal failed, retrying: {message}"
            );
        }
        self.cause = Some(message);
        self.failures = self.failures.saturating_add(1);

        // Several retries must fit into the time to live of the token.
        let pause = Backoff::new(PAUSE_MIN, RETRY_PAUSE_MAX).after(self.failures);
        let granted = self.granted.unwrap_or(PAUSE_MAX);
        pause.min(granted / 10)
    }

    /// Renews the token, and warns if it will expire nevertheless. Returns its time to live, which
    /// is zero if it never expires.
    async fn renew(&mut self, api: &Api) -> Result<Duration> {
        let op = Op::within(CALL_TIMEOUT);
        let body = Some(json!({}));
        let response = match api.call(op, "renew its token", "auth/token/renew-self", body).await {
            Ok(response) => response,
            Err(error) if error.retryable => return Err(error),
            Err(refusal) => return look_up_time_to_live(api, refusal).await,
        };

        let granted = seconds(&response, "/auth/lease_duration")?;
        if is_capped(&response) || self.granted.is_some_and(|before| granted < before) {
            warn_of_expiry(api, granted, "it has reached its maximum time to live");
        }
        self.granted = Some(granted);
        Ok(granted)
    }
}

/// Reports whether the maximum TTL of the token has shortened a renewal.
fn is_capped(response: &Response<Value>) -> bool {
    let codes = response.headers().get(codes::WARNING_CODES_HEADER).and_then(|it| it.to_str().ok());
    let warnings = response.body().get("warnings").and_then(Value::as_array).into_iter().flatten();
    let mut texts = warnings.filter_map(Value::as_str).enumerate();
    texts.any(|(position, text)| Reason::of_warning(codes, position, text) == Reason::TtlCapped)
}

/// Returns the time to live of a token whose renewal was refused, and warns if it expires.
async fn look_up_time_to_live(api: &Api, refusal: Error) -> Result<Duration> {
    let op = Op::within(CALL_TIMEOUT);
    let Ok(response) = api.call(op, "look up its token", "auth/token/lookup-self", None).await
    else {
        return Err(refusal);
    };

    let remaining = seconds(&response, "/data/ttl")?;
    if response.body().pointer("/data/expire_time").is_some_and(Value::is_string) {
        warn_of_expiry(api, remaining, &refusal.message);
        // In the last second of a token, the time to live is zero.
        return Ok(remaining.max(PAUSE_MIN));
    }
    Ok(remaining)
}

/// Returns the number of seconds at a JSON pointer of the response.
fn seconds(response: &Response<Value>, pointer: &str) -> Result<Duration> {
    let seconds = response.body().pointer(pointer).and_then(Value::as_u64);
    let missing = || Error::new(ErrorKind::Internal, "the response has no time to live");
    seconds.map(Duration::from_secs).ok_or_else(missing)
}

fn warn_of_expiry(api: &Api, remaining: Duration, cause: &str) {
    let remaining = match remaining.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} minutes", seconds / 60),
        seconds @ ..172_800 => format!("{} hours", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    };
    tracing::warn!(
        "seal \"transit\": the token for {} expires in {remaining}, and no server can unseal itself \
         with it afterwards; replace it with a periodic token: {cause}",
        api.config.address.name()
    );
}
