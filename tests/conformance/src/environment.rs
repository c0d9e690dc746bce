//! Optional access to the environment of a provider, such as its service and its log. Conformance
//! cases that need missing functions are skipped.

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use plugin_api::Result;

use crate::{
    Canaries, Lack,
    case::{Verdict, not_required, skip},
};

/// The conformance suite's access to the log, the service and the clock of the tested provider.
#[async_trait]
pub trait Environment: Send + Sync {
    /// Returns secrets in the provider's settings. They must not appear in errors and log lines.
    fn secrets(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the texts that must not leak. Override this to name the secrets in reports.
    fn canaries(&self) -> Canaries {
        Canaries::new(self.secrets())
    }

    /// Returns the log lines of the provider since the start of the run, or `None` if they are not
    /// recorded. Lines without a [canary](Canaries) may be left out.
    fn logs(&self) -> Option<String> {
        None
    }

    /// Stops the provider's service in an orderly way, and starts it again. Returns `false` if this
    /// is not possible.
    async fn restart(&self) -> Result<bool> {
        Ok(false)
    }

    /// Kills the provider's service, and starts it again. Returns `false` if this is not possible.
    async fn crash(&self) -> Result<bool> {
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

/// A way in which the provider's service ends before it starts again.
#[derive(Clone, Copy)]
pub(crate) enum Outage {
    Restart,
    Crash,
}

impl Outage {
    /// Ends the service and starts it again. Skips the case if the environment cannot do this.
    pub(crate) async fn cause(self, environment: &dyn Environment) -> Verdict {
        match self {
            // A crash tests the same data more severely.
            Self::Restart if !environment.restart().await? => not_required(
                "the service cannot be stopped; add -stop-command and -start-command, or \
                 implement Environment::restart",
            ),
            Self::Crash if !environment.crash().await? => skip(Lack::Crash.reason()),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Restart => "restart",
            Self::Crash => "crash",
        })
    }
}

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
