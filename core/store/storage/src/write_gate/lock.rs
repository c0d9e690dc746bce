//! Ties the write gate to the HA lock, so that a node gives up both together.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{HaLock, Op, Result, key::LOCK_KEY};

use super::{Phase, WriteGate};

/// An HA lock whose release closes the write gate, and which is lost together with the gate. Test
/// locks have other keys, and are not tied to the gate.
pub(super) struct TiedLock {
    gate: Arc<WriteGate>,
    lock: Arc<dyn HaLock>,
    /// The owner that has acquired the lock last. Only its release closes the gate, so that a late
    /// release by an earlier owner does not stop the current one.
    owner: Mutex<String>,
}

impl TiedLock {
    pub(super) fn new(gate: Arc<WriteGate>, lock: Arc<dyn HaLock>) -> Self {
        Self { gate, lock, owner: Mutex::default() }
    }
}

#[async_trait]
impl HaLock for TiedLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let granted = self.lock.acquire(op, key, owner, ttl).await?;
        if granted.is_some() && key == LOCK_KEY {
            owner.clone_into(&mut self.owner.lock());
        }
        Ok(granted)
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        // A node that has lost the gate must step down even if it still has the lock.
        if key == LOCK_KEY && matches!(self.gate.state.borrow().phase, Phase::Lost) {
            return Ok(None);
        }
        self.lock.renew(op, key, owner, ttl).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        // The gate is freed before the lock, so that the next owner of the lock need not wait.
        // Freeing the gate may use half of the time, which leaves the other half for the lock.
        let is_last_owner = *self.owner.lock() == owner;
        if is_last_owner
            && let Err(error) = self.gate.close_gate(Op::within(op.remaining() / 2)).await
        {
            tracing::debug!(%error, "cannot free the write gate, so the next node waits");
        }

        self.lock.release(op, key, owner).await
    }

    fn renews_in_any_order(&self) -> bool {
        self.lock.renews_in_any_order()
    }
}
