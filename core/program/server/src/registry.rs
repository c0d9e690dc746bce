//! The interface to the services that `service_registration` can name: Consul and Kubernetes.

use std::time::Duration;

use node::HealthState;
use plugin_api::{Result, async_trait};

/// A service through which clients find the nodes.
#[async_trait]
pub(crate) trait Registry: Send + 'static {
    /// Log line for a registry that does not answer when the server stops.
    const STOP_TIMEOUT_MESSAGE: &'static str;

    /// Returns the time after which an unchanged state is sent again.
    fn refresh_interval(&self) -> Duration;

    /// Sends the state of the node. `is_dr_secondary` is false for a cluster that has moved,
    /// because its nodes still serve clients.
    async fn update(&mut self, state: HealthState, is_dr_secondary: bool) -> Result<()>;

    /// Tells the service that the node stops. `last` is the state in which the node ends.
    async fn leave(&mut self, last: HealthState) -> Result<()>;

    /// Logs a new kind of failure, or the first success after a failure.
    fn log(&self, error: Option<&str>);
}
