//! Access to the HA lock under test.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use plugin_api::{HaLock, Opened, Result};

use crate::{Environment, Network};

/// Opens the HA lock for the tests. All instances must use the same locks. Only
/// [`open`](Self::open) is mandatory.
#[async_trait]
pub trait Factory: Send + Sync {
    /// Opens the HA lock.
    async fn open(&self) -> Result<Arc<dyn HaLock>>;

    /// Opens a second lock instance, as another node does. Returns `None` if only one can be open.
    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        Ok(None)
    }

    /// Opens a second instance that the suite then closes, by closing its storage and dropping it.
    /// Implement this if the lock belongs to a storage. Keep no reference to the instance.
    async fn open_to_close(&self) -> Result<Option<Opened>> {
        Ok(self.second().await?.map(|lock| Opened { ha_lock: Some(lock), ..Opened::default() }))
    }

    /// Drops the HA lock instance as in a crash, and opens it again. Returns `None` if the lock's
    /// state is lost.
    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        Ok(None)
    }

    /// Returns the shortest time to live that the HA lock supports. The test cases wait for its
    /// expiry.
    fn ttl(&self) -> Duration {
        Duration::from_secs(2)
    }

    /// Returns network access to the HA lock's backend service, if the lock connects to it over
    /// TCP.
    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        None
    }

    /// Returns access to the tested provider's log, backend service and clock.
    fn environment(&self) -> &dyn Environment {
        &()
    }
}
