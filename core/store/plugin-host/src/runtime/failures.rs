//! Rate-limited log lines about failed calls of a provider.
//!
//! While a storage is down, every request fails. The log then has one line per operation and
//! interval, with the number of failures that were not logged.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind};

use crate::{ProviderKind, runtime::seal::logins::is_stop};

/// The minimum time between two log lines about the same operation.
const INTERVAL: Duration = Duration::from_secs(10);
/// Maximum length of a provider's error message in a log line, in characters.
const MESSAGE_CHARS_MAX: usize = 500;

/// Whether a provider operation can change stored data.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Access {
    Reads,
    /// Decrypts a blob, which may belong to another seal. This changes no data.
    Unwraps,
    Writes,
}

/// Log of the failures of one operation of one provider.
pub(super) struct FailureLog {
    access: Access,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    last_line: Option<Instant>,
    /// Number of failed provider calls since the last log line.
    skipped: u64,
}

impl FailureLog {
    pub(super) fn new(access: Access) -> Self {
        Self { access, state: Mutex::default() }
    }

    /// Logs a failed provider call, unless this operation was logged within the last [`INTERVAL`].
    ///
    /// The line contains neither keys nor values. Providers must not put secrets into the message
    /// of a [`plugin_api::Error`].
    pub(super) fn add(&self, kind: ProviderKind, provider: &str, operation: &str, error: &Error) {
        if self.is_expected(error) {
            return;
        }

        let Some(skipped) = self.state.lock().admit(Instant::now()) else { return };
        let message: String = error.message.chars().take(MESSAGE_CHARS_MAX).collect();
        tracing::warn!(
            provider,
            operation,
            error = ?error.kind,
            message_of_provider = ?message,
            not_logged = skipped,
            "a call of the {kind} failed: {}",
            self.consequence(error),
        );
    }

    /// Reports whether an error needs no log line, because it is no fault or is logged elsewhere.
    fn is_expected(&self, error: &Error) -> bool {
        match error.kind {
            // `Rejections::stop` has already logged that the server makes no further calls.
            _ if is_stop(error) => true,
            // The server has closed the provider, or has cancelled the call.
            ErrorKind::Cancelled => true,
            ErrorKind::Unauthenticated => false,
            // The server also offers a seal the blobs of other seals, so a failed `unwrap` can be
            // normal. Only the caller knows whether it is a fault.
            _ => self.access == Access::Unwraps && !error.retryable,
        }
    }

    /// Marks the error of an abandoned write as possibly applied.
    pub(super) fn mark_abandoned(&self, error: Error) -> Error {
        match self.access {
            Access::Reads | Access::Unwraps => error,
            Access::Writes => error.maybe_applied(),
        }
    }

    /// Returns the part of the log line that says what the failure means for the data.
    const fn consequence(&self, error: &Error) -> &'static str {
        match self.access {
            Access::Writes if error.maybe_applied => {
                "it is unknown whether the write took effect; the server reads its state again"
            }
            Access::Writes => "nothing was written",
            Access::Reads | Access::Unwraps => "the request fails unless a retry succeeds",
        }
    }
}

impl State {
    /// Decides whether to log a provider failure. Returns the number of failures skipped since the
    /// last log line, or `None` to skip this one too.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        if self.last_line.is_some_and(|last| now.duration_since(last) < INTERVAL) {
            self.skipped += 1;
            return None;
        }

        self.last_line = Some(now);
        Some(std::mem::take(&mut self.skipped))
    }
}

#[cfg(test)]
mod tests;
