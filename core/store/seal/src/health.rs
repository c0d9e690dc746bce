//! The health of one seal. It works only if it passes two checks: the test of its provider with a
//! new secret (`monitor.rs`), and the proof that it opens the stored keys (`protection/proof.rs`).

use std::time::{Duration, Instant};

use jiff::Timestamp;
use metrics::gauge;
use parking_lot::Mutex;

/// What an operator must know while a seal of an unsealed node fails.
pub const RESCUE: &str = "do not restart or seal any node; repair the access to the key, or create a \
     new key if it is lost; after a new key or corruption, run \"strongroom operator seals rewrap\"";
/// Maximum time between a failed proof and the next one.
const RETRY: Duration = Duration::from_secs(60);

/// The results of the last checks of a seal.
pub(crate) struct Health {
    /// Name of the seal, for log lines and metrics.
    pub(crate) name: String,
    state: Mutex<State>,
}

#[derive(Clone, Default)]
struct State {
    failed_test: Option<String>,
    failed_proof: Option<String>,
    /// The time of the last proof. `None` while the node is sealed.
    proved: Option<Instant>,
    wants_proof: bool,
    failing_since: Option<Timestamp>,
    logged: Option<String>,
}

impl Health {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), state: Mutex::default() }
    }

    /// Returns since when the seal fails, and why.
    pub(crate) fn failure(&self) -> Option<(Timestamp, String)> {
        let state = self.state.lock();
        state.failing_since.zip(state.cause().cloned())
    }

    /// Records the test of the provider. On an unsealed node only a proof ends a failure, because
    /// the provider may be back with another key.
    pub(crate) fn note_test(&self, failure: Option<String>) {
        let mut state = self.state.lock();
        if failure.is_some() && state.proved.is_some() {
            state.failed_proof.clone_from(&failure);
        }
        state.wants_proof |= failure.is_none();
        state.failed_test = failure;
        self.publish(&mut state);
    }

    pub(crate) fn note_proof(&self, failure: Option<String>) {
        let mut state = self.state.lock();
        (state.failed_proof, state.proved) = (failure, Some(Instant::now()));
        self.publish(&mut state);
    }

    /// Records whether the provider has refused the stored key in an unseal, which logs this itself.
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
        self.state.lock().proved.is_some()
    }

    /// Asks for a proof.
    pub(crate) fn request_proof(&self) {
        self.state.lock().wants_proof = true;
    }

    /// Reports whether a proof must begin now. `period` is for a seal whose provider has no tests.
    pub(crate) fn take_due(&self, period: Duration) -> bool {
        let mut state = self.state.lock();
        let period = if state.failed_proof.is_some() { RETRY } else { period };
        let is_old = state.proved.is_none_or(|time| time.elapsed() > period);
        std::mem::take(&mut state.wants_proof) || is_old
    }

    /// Leaves the health to the tests, because the node is sealed.
    pub(crate) fn end_proofs(&self) {
        let mut state = self.state.lock();
        state.proved = None;
        if state.failed_proof == state.failed_test {
            state.failed_proof = None;
        }
    }

    /// Takes over a failed proof from the same seal in the previous configuration.
    pub(crate) fn inherit(&self, previous: &Self) {
        let previous = previous.state.lock().clone();
        if previous.proved.is_some() && previous.failed_proof.is_some() {
            let mut state = self.state.lock();
            *state = State { failed_test: state.failed_test.take(), wants_proof: true, ..previous };
        }
    }

    /// Sets the metric, and logs what has changed.
    fn publish(&self, state: &mut State) {
        let (name, now, cause) = (&self.name, Timestamp::now(), state.cause().cloned());
        let since = state.failing_since.unwrap_or(now);
        let duration = now.duration_since(since);
        match &cause {
            _ if cause == state.logged => {}
            None => {
                tracing::info!("the seal \"{name}\" works again after {} s", duration.as_secs());
            }
            Some(cause) => {
                let rescue = state.proved.map(|_| format!("; {RESCUE}")).unwrap_or_default();
                tracing::warn!(
                    "the seal \"{name}\" does not work, so no server can unseal itself with it: \
                     {cause}{rescue}"
                );
            }
        }
        let time = if cause.is_some() { (duration.as_secs_f64() * 1000.0).max(1.0) } else { 0.0 };
        gauge!("vault.seal.unreachable.time", "seal" => name.clone()).set(time);
        state.failing_since = cause.is_some().then_some(since);
        state.logged = cause;
    }
}

impl State {
    fn cause(&self) -> Option<&String> {
        self.failed_test.as_ref().or(self.failed_proof.as_ref())
    }
}
