//! Waits for IAM, which is eventually consistent: a call can miss a recent change.

use std::time::Duration;

/// Sum of the pauses for a call that may have missed a change. The calls themselves do not count,
/// so throttling does not use up the repetitions.
const WAIT_MAX: Duration = Duration::from_secs(5);
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The pauses between the repetitions of such a call.
#[derive(Debug, Default)]
pub struct Propagation {
    waited: Duration,
}

impl Propagation {
    /// Waits before the next repetition. Returns false at once if the time is over. The first call
    /// always returns true.
    pub async fn wait(&mut self) -> bool {
        if self.waited >= WAIT_MAX {
            return false;
        }

        // Each pause is as long as all earlier ones together, within the limits.
        let pause = self.waited.clamp(PAUSE_MIN, PAUSE_MAX);
        self.waited += pause;
        tokio::time::sleep(pause).await;
        true
    }
}
