//! The health of one seal. It works only if it passes two checks: the test of its provider with a
//! new secret (`monitor.rs`), and the proof that it opens the stored keys (`protection/proof.rs`).

use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use metrics::gauge;
use parking_lot::Mutex;

/// What an operator must know while a seal of an unsealed node fails.
pub const RESCUE: &str = "do not restart or seal any node; repair the access to the key, or create a \
     new key if it is lost; after a new key or corruption, run \"strongroom operator seals rewrap\"";
/// Maximum time between a failed proof and the next one.
const PROOF_RETRY_PERIOD: Duration = Duration::from_secs(60);

/// The results of the last checks of a seal.
pub(crate) struct Health {
    /// Name of the seal, for log lines and metrics.
    pub(crate) name: String,
    state: Mutex<State>,
}

/// The present failure of a seal.
pub(crate) struct Failure {
    /// Time at which the checks began to fail.
    pub(crate) since: Timestamp,
    /// Error of the last check.
    pub(crate) cause: String,
}

#[derive(Clone, Default)]
struct State {
    /// Error of the last test, if it has failed.
    failed_test: Option<String>,
    /// Error of the last proof or unseal, or of a test that has failed on an unsealed node since.
    failed_proof: Option<String>,
    /// The time of the last proof. `None` while the node is sealed.
    last_proof: Option<Instant>,
    /// The time at which the keys of the last proof were read.
    keys_read_at: Option<Instant>,
    /// Whether a proof is due before its period has passed.
    wants_proof: bool,
    failing_since: Option<Timestamp>,
    /// The cause that the log has reported last. An unchanged cause is not logged again.
    logged: Option<String>,
}

impl Health {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), state: Mutex::default() }
    }

    /// Returns since when the seal fails, and why.
    pub(crate) fn failure(&self) -> Option<Failure> {
        let state = self.state.lock();
        Some(Failure { since: state.failing_since?, cause: state.cause()?.clone() })
    }

    /// Records the test of the provider. A passed test requests a proof. On an unsealed node only a
    /// proof ends a failure, because the provider may be back with another key.
    pub(crate) fn note_test(&self, failure: Option<String>) {
        let mut state = self.state.lock();
        if failure.is_some() && state.last_proof.is_some() {
            state.failed_proof.clone_from(&failure);
        }
        state.wants_proof |= failure.is_none();
        state.failed_test = failure;
        self.publish(&mut state);
    }

    /// Records the result of a proof, unless that of newer keys is known. Proofs can overlap, and a
    /// rewrap may have replaced the keys of the slower one.
    pub(crate) fn note_proof(&self, failure: Option<String>, keys_read_at: Option<Instant>) {
        let mut state = self.state.lock();
        if keys_read_at < state.keys_read_at {
            return;
        }

        state.keys_read_at = keys_read_at;
        state.failed_proof = failure;
        state.last_proof = Some(Instant::now());
        self.publish(&mut state);
    }

    /// Records whether the provider has rejected the stored key in an unseal. Logs nothing, because
    /// the unseal logs its own error.
    pub(crate) fn note_unseal(&self, refusal: Option<String>) {
        let mut state = self.state.lock();
        state.failed_proof = refusal;
        state.failing_since =
            state.cause().map(|_| state.failing_since.unwrap_or_else(Timestamp::now));
    }

    /// Reports whether the running instance has failed its last test.
    pub(crate) fn has_failed_test(&self) -> bool {
        self.state.lock().failed_test.is_some()
    }

    /// Reports whether a proof follows each test, because the node is unsealed.
    pub(crate) fn has_proofs(&self) -> bool {
        self.state.lock().last_proof.is_some()
    }

    /// Asks for a proof.
    pub(crate) fn request_proof(&self) {
        self.state.lock().wants_proof = true;
    }

    /// Reports whether a proof must begin now, and clears the request for it. `period` is the
    /// maximum time between two successful proofs.
    pub(crate) fn take_due(&self, period: Duration) -> bool {
        let mut state = self.state.lock();
        let period = if state.failed_proof.is_some() { PROOF_RETRY_PERIOD } else { period };
        let is_old = state.last_proof.is_none_or(|time| time.elapsed() > period);
        std::mem::take(&mut state.wants_proof) || is_old
    }

    /// Notes that the node is sealed, so no proofs follow. A failure that came from the last test
    /// now ends with the next successful test.
    pub(crate) fn end_proofs(&self) {
        let mut state = self.state.lock();
        state.last_proof = None;
        if state.failed_proof == state.failed_test {
            state.failed_proof = None;
        }
    }

    /// Takes over a failed proof from the same seal in the previous configuration.
    pub(crate) fn inherit(&self, previous: &Self) {
        let previous = previous.state.lock().clone();
        if previous.last_proof.is_some() && previous.failed_proof.is_some() {
            let mut state = self.state.lock();
            *state = State { failed_test: state.failed_test.take(), wants_proof: true, ..previous };
        }
    }

    /// Sets the metric, and logs what has changed.
    fn publish(&self, state: &mut State) {
        let now = Timestamp::now();
        let cause = state.cause().cloned();
        let since = state.failing_since.unwrap_or(now);
        let duration = now.duration_since(since);

        if cause != state.logged {
            self.log_change(state, duration);
        }

        // The value 0 means that the seal works, so a new failure counts as 1 ms.
        let millis = if cause.is_some() { (duration.as_secs_f64() * 1000.0).max(1.0) } else { 0.0 };
        gauge!("vault.seal.unreachable.time", "seal" => self.name.clone()).set(millis);

        state.failing_since = cause.is_some().then_some(since);
        state.logged = cause;
    }

    /// Logs the new cause of a failure, or the end of a failure that has lasted for `duration`.
    fn log_change(&self, state: &State, duration: SignedDuration) {
        let name = &self.name;
        match state.cause() {
            None => {
                tracing::info!("the seal \"{name}\" works again after {} s", duration.as_secs());
            }
            Some(cause) => {
                let rescue = state.last_proof.map(|_| format!("; {RESCUE}")).unwrap_or_default();
                tracing::warn!(
                    "the seal \"{name}\" does not work, so a restarted server may stay sealed: \
                     {cause}{rescue}"
                );
            }
        }
    }
}

impl State {
    fn cause(&self) -> Option<&String> {
        self.failed_test.as_ref().or(self.failed_proof.as_ref())
    }
}
