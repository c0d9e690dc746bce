//! Progress messages of a slow plugin load, on standard error or in the log.

use std::sync::atomic::{AtomicBool, Ordering};

/// Whether [`log_progress`] has been called.
static HAS_LOG: AtomicBool = AtomicBool::new(false);

/// Sends the progress of later loads to the log instead of standard error.
pub fn log_progress() {
    HAS_LOG.store(true, Ordering::Relaxed);
}

/// Writes one line about the progress of a load.
#[cfg(feature = "wasm")]
pub(crate) fn report(line: &str) {
    use std::io::{Write as _, stderr};

    if HAS_LOG.load(Ordering::Relaxed) {
        tracing::info!("{line}");
    } else {
        // A closed standard error must not stop the load.
        drop(writeln!(stderr(), "{line}"));
    }
}
