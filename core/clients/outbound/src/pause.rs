//! The pause that a service requests with the header `Retry-After`.

use std::{
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant, SystemTime},
};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::time::sleep_until;

#[cfg(test)]
mod tests;

/// Maximum length of a pause. A wrong header must not keep a server sealed for longer.
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// Headers with a pause in milliseconds, which Azure and AWS send.
const MILLISECOND_HEADERS: [&str; 3] =
    ["retry-after-ms", "x-ms-retry-after-ms", "x-amz-retry-after"];

/// The time in which a provider sends no requests to its service.
#[derive(Debug, Default)]
pub struct Pause {
    current: Mutex<Option<Requested>>,
    /// Maximum length of a pause, in place of [`PAUSE_MAX`].
    cap: Option<Duration>,
}

/// A pause that a response has requested.
#[derive(Clone, Copy, Debug)]
struct Requested {
    end: Instant,
    /// HTTP status of the response.
    status: u16,
}

impl Pause {
    /// Creates a pause that lasts at most `cap`, whatever the service asks for. Jitter lowers the cap
    /// by up to a half, so that the nodes of a cluster do not return together.
    pub fn capped(cap: Duration) -> Self {
        Self { cap: Some(cap), ..Self::default() }
    }

    /// Begins or extends the pause if an error response asks for this. `header` returns a header of
    /// the response by its name in lower case.
    pub fn note<'h>(&self, status: u16, header: impl Fn(&'static str) -> Option<&'h str>) {
        if !matches!(status, 400..) {
            return;
        }
        let Some(length) = requested_length(header) else { return };
        let length_max = self.cap.map_or(PAUSE_MAX, with_jitter);
        let end = Instant::now() + length.min(length_max);

        let mut current = self.current.lock();
        if current.is_none_or(|current| current.end < end) {
            *current = Some(Requested { end, status });
        }
    }

    /// Waits for the end of the pause. Fails at once if that is after the deadline. `service`
    /// begins the message.
    pub async fn wait(&self, op: Op, service: &str) -> Result<()> {
        loop {
            let current = *self.current.lock();
            let Some(Requested { end, status }) = current.filter(|it| it.end > Instant::now())
            else {
                return Ok(());
            };
            if end >= op.deadline {
                let message = format!(
                    "{service} has answered with status {status} and Retry-After; the server sends \
                     no requests until this time is over"
                );
                return Err(Error::new(ErrorKind::RateLimited, message));
            }
            sleep_until(end.into()).await;
        }
    }
}

/// Shortens a pause by up to a half, so that requests that were throttled together return apart.
pub(crate) fn with_jitter(pause: Duration) -> Duration {
    // A random byte is below 256, so `random / 512` is below a half.
    let [random, ..] = RandomState::new().hash_one(0_u8).to_le_bytes();
    pause.saturating_sub(pause / 512 * u32::from(random))
}

/// Returns the length of the pause in the headers. `Retry-After` contains seconds or a date.
pub(crate) fn requested_length<'h>(
    header: impl Fn(&'static str) -> Option<&'h str>,
) -> Option<Duration> {
    let number = |name| header(name)?.trim().parse().ok();
    if let Some(milliseconds) = MILLISECOND_HEADERS.into_iter().find_map(number) {
        return Some(Duration::from_millis(milliseconds));
    }
    number("retry-after").map(Duration::from_secs).or_else(|| {
        let date = |name| httpdate::parse_http_date(header(name)?).ok();
        // The clock of the service may differ from that of this machine.
        date("retry-after")?.duration_since(date("date").unwrap_or_else(SystemTime::now)).ok()
    })
}
