//! Runs the conformance suite on the in-memory HA lock.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use conformance::ha_lock;
use plugin_api::{HaLock, Result};
use storage::InmemLock;

#[async_trait]
impl ha_lock::Factory for Service {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        Ok(Arc::new(self.0.clone()))
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        Ok(Some(Arc::new(self.0.clone())))
    }

    fn ttl(&self) -> Duration {
        Duration::from_millis(400)
    }
}

struct Service(InmemLock);

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_conforms() {
    testkit::manual::assert_row("inmem", &ha_lock::all(&Service(InmemLock::new())).await);
}
