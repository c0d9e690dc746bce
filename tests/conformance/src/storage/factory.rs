//! Access to the storage under test.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use plugin_api::{Result, Storage, Write};

use crate::{Environment, Network};

/// Time within which the contract requires the health check to report an outage.
pub(super) const HEALTH_DELAY_MAX: Duration = Duration::from_secs(30);

/// Opens the storage for the tests.
///
/// All instances must use the same data. The storage may contain other data, because each case uses
/// only keys below its own prefix and deletes them. Only [`open`](Self::open) is mandatory.
#[async_trait]
pub trait Factory: Send + Sync {
    /// Opens the storage under test.
    async fn open(&self) -> Result<Arc<dyn Storage>>;

    /// Opens a second storage instance. Returns `None` if only one can be open.
    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        Ok(None)
    }

    /// Drops the instance without closing it, like a crash, and opens the storage again. Returns
    /// `None` if the data is lost.
    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        Ok(None)
    }

    /// Closes the instance, and lets a new process apply the writes one by one. That process ends
    /// with SIGKILL after the last acknowledgement. Returns the storage, opened again, or `None` if
    /// the factory cannot start a process.
    async fn write_and_kill(
        &self,
        storage: Arc<dyn Storage>,
        writes: &[Write],
    ) -> Result<Option<Arc<dyn Storage>>> {
        drop((storage, writes));
        Ok(None)
    }

    /// Opens the storage with an additional setting. Returns `None` if the storage has no settings.
    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        let _ = (name, value);
        None
    }

    /// Reports whether the provider declares
    /// [`own_key_checks`](plugin_api::Properties::own_key_checks).
    fn own_key_checks(&self) -> bool {
        false
    }

    /// Returns access to the service behind the tested storage, if the storage connects to it over
    /// TCP.
    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        None
    }

    /// Returns the time within which the health check notices the start and the end of an outage.
    /// The default and maximum is 30 seconds.
    fn health_delay(&self) -> Duration {
        HEALTH_DELAY_MAX
    }

    /// Returns access to the tested provider's log, backend service and clock.
    fn environment(&self) -> &dyn Environment {
        &()
    }
}
