//! Retries of requests that are safe to repeat, for callers such as engines whose calls the server
//! does not retry itself.

use std::time::{Duration, Instant};

use backoff::Backoff;
use bytes::Bytes;
use http::Response;
use plugin_api::Result;

use crate::pause::{requested_length, with_jitter};

/// Time after the first attempt at which no further one begins. A login gives up after 30 s, and its
/// client should get the error of the service before that.
const TIME_MAX: Duration = Duration::from_secs(20);

/// The rules for repeating a request after a network error, and after the statuses 408, 429 and 5xx.
#[derive(Clone, Copy, Debug)]
pub struct Retries {
    /// Maximum number of repetitions.
    pub count: u32,
    /// Delay before the first repetition. Each further delay is twice as long.
    pub delay: Duration,
    /// Maximum delay, unless the service asks for a longer one with `Retry-After`.
    pub delay_max: Duration,
    /// Recognizes the temporary errors that a service reports with other statuses.
    pub is_temporary: fn(&Response<Bytes>) -> bool,
    /// Recognizes a throttled request. It has had no effect, so even a write can be repeated.
    pub is_throttled: fn(&Response<Bytes>) -> bool,
    /// Maximum number of repetitions of such a request, besides `count`.
    pub throttled_count: u32,
}

impl Default for Retries {
    fn default() -> Self {
        Self {
            count: 2,
            delay: Duration::from_millis(100),
            delay_max: Duration::from_secs(2),
            is_temporary: |_| false,
            is_throttled: |_| false,
            throttled_count: 0,
        }
    }
}

impl Retries {
    /// Calls `send` until its result is final, and returns the last result.
    pub async fn run<F>(self, send: impl Fn() -> F) -> Result<Response<Bytes>>
    where
        F: Future<Output = Result<Response<Bytes>>>,
    {
        let start = Instant::now();
        let mut backoff = Backoff::new(self.delay, self.delay_max);
        let mut count = self.count;
        let mut throttled_count = self.throttled_count;

        loop {
            let attempt = Instant::now();
            let result = send().await;

            let pause = backoff.next_pause();
            // Throttled requests and other failures have separate counts of remaining retries.
            let (retries_left, pause) = match &result {
                Ok(response) if (self.is_throttled)(response) => {
                    (&mut throttled_count, with_jitter(pause))
                }
                Ok(response) if self.is_retryable(response) => (&mut count, pause),
                Err(error) if error.retryable => (&mut count, pause),
                _ => return result,
            };
            let pause = pause.max(requested_pause(&result).unwrap_or_default());

            if *retries_left == 0 || !has_time(start.elapsed(), pause, attempt.elapsed()) {
                return result;
            }
            *retries_left -= 1;
            tokio::time::sleep(pause).await;
        }
    }

    /// Reports whether a response is a temporary error.
    fn is_retryable(&self, response: &Response<Bytes>) -> bool {
        match response.status().as_u16() {
            ..400 => false,
            408 | 429 | 500.. => true,
            _ => (self.is_temporary)(response),
        }
    }
}

/// Returns the pause that the headers of a response ask for.
fn requested_pause(result: &Result<Response<Bytes>>) -> Option<Duration> {
    let headers = result.as_ref().ok()?.headers();
    requested_length(|name| headers.get(name)?.to_str().ok())
}

/// Reports whether a pause and another attempt, as long as the last one, end within [`TIME_MAX`].
/// So a login whose issuer is unreachable still has time to use the cached keys.
fn has_time(elapsed: Duration, pause: Duration, attempt: Duration) -> bool {
    elapsed.saturating_add(pause).saturating_add(attempt) <= TIME_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_quick_failure_leaves_time_for_a_retry() {
        let (timeout, delay) = (crate::Limits::default().connect_timeout, Retries::default().delay);
        assert!(has_time(timeout, delay, Duration::from_secs(1)));
        assert!(!has_time(timeout, delay, timeout));
        assert!(!has_time(delay, Duration::MAX, delay));
    }
}
