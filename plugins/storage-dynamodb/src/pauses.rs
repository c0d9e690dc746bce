//! Pauses between the attempts of a call.

use std::{
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use backoff::Backoff;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::time::sleep;

/// First pause. A transaction of DynamoDB takes about this long.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Growing pauses with a random part, so that two nodes do not collide again and again.
pub(crate) struct Pauses(Backoff);

impl Pauses {
    pub(crate) const fn new() -> Self {
        Self(Backoff::new(PAUSE_FIRST, PAUSE_MAX))
    }

    /// Waits before the next attempt. Fails at once if the pause would end after the deadline.
    pub(crate) async fn wait(&mut self, op: Op) -> Result<()> {
        // The pause is a random 50 to 99 percent of the backoff time.
        let percent = 50 + RandomState::new().hash_one(()) % 50;
        let pause = self.0.next_pause() * percent as u32 / 100;
        if pause >= op.remaining() {
            return Err(busy());
        }

        sleep(pause).await;
        Ok(())
    }
}

/// Returns the error of a call that other calls have delayed until its deadline.
pub(crate) fn busy() -> Error {
    let text = "other requests to DynamoDB have delayed the call until its deadline; check the \
                network and the capacity of the table";
    Error::new(ErrorKind::Timeout, text)
}
