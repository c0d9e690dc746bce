//! Signals that a server handles.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{
    error::{Error, Result},
    reload::Reload,
};

/// Handlers of all Unix signals that the server reacts to.
pub(crate) struct Signals {
    hangup: Signal,
    pub(crate) stop: StopSignals,
}

/// Handlers of the signals that stop a server.
pub(crate) struct StopSignals {
    interrupt: Signal,
    terminate: Signal,
}

impl StopSignals {
    /// Waits for SIGINT or SIGTERM.
    pub(crate) async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => (),
            _ = self.terminate.recv() => (),
        }
    }
}

impl Signals {
    /// Installs the server's signal handlers.
    pub(crate) fn listen() -> Result<Self> {
        let on = |kind| {
            signal(kind)
                .map_err(|error| Error::new(format!("cannot install a signal handler: {error}")))
        };
        Ok(Self {
            hangup: on(SignalKind::hangup())?,
            stop: StopSignals {
                interrupt: on(SignalKind::interrupt())?,
                terminate: on(SignalKind::terminate())?,
            },
        })
    }

    /// Waits for a signal that stops the server, and reloads on each SIGHUP before it.
    pub(crate) async fn wait_for_stop(mut self, reload: &Reload<'_>) {
        loop {
            tokio::select! {
                _ = self.hangup.recv() => tokio::select! {
                    // A plugin that hangs in a reload must not delay the end of the process.
                    () = reload.run() => (),
                    () = self.stop.received() => return,
                },
                () = self.stop.received() => return,
            }
        }
    }
}
