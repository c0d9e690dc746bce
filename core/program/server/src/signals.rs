//! Signals that reload or stop a server. `diagnostics` handles SIGUSR1 and SIGUSR2.

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::{
    error::{Error, Result},
    reload::Reload,
    startup::health::{After, StartCheck},
    systemd,
};

/// Handlers of the signals that reload or stop a server.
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
        Ok(Self {
            hangup: handler(SignalKind::hangup())?,
            stop: StopSignals {
                interrupt: handler(SignalKind::interrupt())?,
                terminate: handler(SignalKind::terminate())?,
            },
        })
    }

    /// Waits for a signal that stops the server, and reloads on each SIGHUP before it. The check
    /// pauses during a reload, because it must not open a provider that is being replaced.
    pub(crate) async fn wait_for_stop(mut self, reload: &Reload<'_>, check: &StartCheck) {
        let mut after = After::Start;
        loop {
            // The rehearsal of a start compares the files with the seals that are in use.
            let applied = reload.seal_config.lock().await.clone();
            tokio::select! {
                never = check.watch(after, applied) => match never {},
                _ = self.hangup.recv() => tokio::select! {
                    // A plugin that hangs in a reload must not delay the end of the process.
                    () = systemd::while_reloading(reload.run()) => after = After::Reload,
                    () = self.stop.received() => return,
                },
                () = self.stop.received() => return,
            }
        }
    }
}

/// Installs the handler of a signal. From then on, the signal no longer ends the process.
pub(crate) fn handler(kind: SignalKind) -> Result<Signal> {
    signal(kind).map_err(|error| Error::new(format!("cannot install a signal handler: {error}")))
}
