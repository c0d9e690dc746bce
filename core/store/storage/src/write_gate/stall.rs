//! Detects a stalled gate, which passes no writes although its node is the only writer. Also tests
//! whether a standby reaches the storage quickly enough to do better.

use std::time::Duration;

use plugin_api::{Bytes, Op, Result, Storage};
use tokio::time::Instant;

use super::{DELAY_MAX, GateState, Phase, READ_PERIOD, WINDOW, WRITE_TIME_MIN, WriteGate};
use crate::HEARTBEAT_KEY;

/// Longest normal pause of the writes. One write in doubt causes up to [`WINDOW`] and [`DELAY_MAX`].
const PAUSE_MAX: Duration = Duration::from_secs(10);

impl WriteGate {
    /// Reports whether this node is the only writer, but has been unable to write for a long time.
    /// Either the reads of its ID are too slow, or one write after another ends in doubt.
    pub fn is_stalled(&self) -> bool {
        let state = self.state.borrow();
        let Phase::Open(start) = state.phase else { return false };

        // How long writes in doubt have held back other writes so far.
        let pause_end = state.settled_at.min(Instant::now());
        let in_doubt = state.doubt_start().map(|since| pause_end.duration_since(since));
        // A write may begin only in the first `WINDOW - WRITE_TIME_MIN` after `start`. This is the
        // time since the end of that period.
        let without_window = (start.elapsed() + WRITE_TIME_MIN).saturating_sub(WINDOW);
        without_window.max(in_doubt.unwrap_or_default()) > PAUSE_MAX
    }

    /// Reports whether a series of writes in doubt is going on.
    pub fn has_writes_in_doubt(&self) -> bool {
        self.state.borrow().doubt_start().is_some()
    }
}

impl GateState {
    /// Returns the start of the current series of writes in doubt. The series ends with a
    /// successful write, or [`DELAY_MAX`] after writes are allowed again.
    pub(super) fn doubt_start(&self) -> Option<Instant> {
        self.in_doubt_since.filter(|_| Instant::now() < self.settled_at + DELAY_MAX)
    }
}

/// Fails unless the storage answers this standby quickly enough for a write gate. Stores `heartbeat`.
/// The limits are stricter than those of the gate, so a node that passes does not stall at once.
pub async fn test_gate_timing(storage: &dyn Storage, heartbeat: Bytes) -> Result<()> {
    storage.get(Op::within(READ_PERIOD), HEARTBEAT_KEY).await?;
    storage.put(Op::within(WRITE_TIME_MIN), HEARTBEAT_KEY, heartbeat).await.map(drop)
}
