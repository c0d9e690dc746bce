//! Optional access to the environment of a provider, such as its service and its log. Conformance
//! cases that need missing functions are skipped.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::Result;

/// The conformance suite's access to the log, the service and the clock of the tested provider.
#[async_trait]
pub trait Environment: Send + Sync {
    /// Returns secrets in the provider's settings. They must not appear in errors and log lines.
    fn secrets(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns all log lines of the provider since the start of the run, or `None` if they are not
    /// recorded.
    fn logs(&self) -> Option<String> {
        None
    }

    /// Restarts the provider's service. Returns `false` if this is not possible.
    async fn restart(&self) -> Result<bool> {
        Ok(false)
    }

    /// Moves the provider's clock forward, or backward if `seconds` is negative. Returns `false` if
    /// this is not possible.
    async fn shift_clock(&self, seconds: i64) -> Result<bool> {
        let _ = seconds;
        Ok(false)
    }
}

/// A test environment without access to the provider's log, service or clock.
impl Environment for () {}

/// Access to the TCP service of a provider. `T` is `dyn Storage`, `dyn HaLock` or `dyn Seal`.
///
/// The suite places a [`Proxy`](crate::Proxy) between the provider and the service to cause network
/// errors.
#[async_trait]
pub trait Network<T: ?Sized + Send + Sync>: Send + Sync {
    /// Returns the address of the provider's backend service, as `host:port`.
    fn upstream(&self) -> String;

    /// Opens the tested provider so that it connects to its backend service at `address`.
    async fn open_at(&self, address: &str) -> Result<Arc<T>>;

    /// Opens the provider with a wrong password. Returns `None` if the service needs no password.
    async fn open_denied(&self, address: &str, password: &str) -> Option<Result<Arc<T>>> {
        let _ = (address, password);
        None
    }

    /// Opens the provider so that the name in the service's certificate does not match. Returns
    /// `None` if the connection does not use TLS.
    async fn open_misnamed(&self, address: &str) -> Option<Result<Arc<T>>> {
        let _ = address;
        None
    }

    /// Returns the maximum number of connections of one open provider, or `None` if it has no
    /// limit.
    fn connections_max(&self) -> Option<usize> {
        None
    }
}
