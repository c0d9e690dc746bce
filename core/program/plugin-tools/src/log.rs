//! Prints or records the log lines of plugins while a `plugin` command runs them.

use std::{
    io,
    sync::{Arc, OnceLock},
};

use conformance::Canaries;
use parking_lot::Mutex;
use tracing::Subscriber;
use tracing_subscriber::{
    Layer,
    filter::{LevelFilter, Targets},
    layer::SubscriberExt as _,
    registry::LookupSpan,
    util::SubscriberInitExt as _,
};

/// Maximum number of recorded log lines with a secret.
const LEAKS_MAX: usize = 10;

/// Starts to print the log of plugins, such as the traceback of an exception, on standard error.
pub(crate) fn print_plugin_log() {
    // Fails if this process already has a log, which then receives the lines.
    let _ = tracing_subscriber::registry().with(plugin_lines()).try_init();
}

/// Returns the layer that prints log lines from the level `INFO` on standard error.
fn plugin_lines<S>() -> impl Layer<S>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    // All targets are printed, because a linked provider logs under the name of its own crate. Only
    // the Raft library is off, because it logs errors in each normal shutdown.
    let levels = Targets::new().with_default(LevelFilter::INFO);
    tracing_subscriber::fmt::layer()
        .without_time()
        .with_target(false)
        .with_ansi(false)
        .with_writer(io::stderr)
        .with_filter(levels.with_target("openraft", LevelFilter::OFF))
}

/// The lines of a test run's log that contain a secret. Other lines are not kept, so that a
/// talkative plugin cannot push the evidence out.
#[derive(Clone, Default)]
pub(crate) struct Log {
    /// The secrets to search for.
    canaries: Arc<OnceLock<Canaries>>,
    leaks: Arc<Mutex<Vec<String>>>,
}

impl Log {
    /// Starts to search the log of this process, and to print the log of plugins.
    pub(crate) fn start() -> Self {
        let log = Self::default();
        let writer = log.clone();
        let levels = Targets::new().with_default(LevelFilter::DEBUG);
        let lines = tracing_subscriber::fmt::layer()
            .with_ansi(false)
            .with_writer(move || writer.clone())
            .with_filter(levels.with_target("plugin_host", LevelFilter::TRACE));
        // Fails if this process already has a log; the recorded log is then empty.
        let _ = tracing_subscriber::registry().with(lines).with(plugin_lines()).try_init();
        log
    }

    /// Names the secrets of the settings. Call this once, before the provider gets them.
    pub(crate) fn watch(&self, canaries: Canaries) {
        self.canaries.get_or_init(|| canaries);
    }

    /// Returns the first lines that have contained a secret.
    pub(crate) fn text(&self) -> String {
        self.leaks.lock().concat()
    }
}

impl io::Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        if self.canaries.get().is_some_and(|canaries| canaries.found_in(&text).is_some()) {
            let mut leaks = self.leaks.lock();
            if leaks.len() < LEAKS_MAX {
                leaks.push(text.into_owned());
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
