//! Where a slow load reports its progress.

use std::sync::atomic::{AtomicBool, Ordering};

static HAS_LOG: AtomicBool = AtomicBool::new(false);

/// Sends the progress of later loads to the log instead of standard error.
pub fn log_progress() {
    HAS_LOG.store(true, Ordering::Relaxed);
}

#[cfg(feature = "wasm")]
pub(crate) fn report(line: &str) {
    use std::io::{Write as _, stderr};

    if HAS_LOG.load(Ordering::Relaxed) {
        tracing::info!("{line}");
    } else {
        // The load continues without a reader.
        drop(writeln!(stderr(), "{line}"));
    }
}
