//! Ctrl-C and SIGTERM: the wizard says what remains, and ends.

use std::{
    io::{IsTerminal, stderr},
    process,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use terminal::{Failure, Outcome, out};
use tokio::signal::unix::{SignalKind, signal};

/// Exit code of a cancelled run, as shells report Ctrl-C.
pub(super) const EXIT_CODE: u8 = 130;
/// A prompt hides the cursor while it is open.
const SHOW_CURSOR: &str = "\u{1b}[?25h";

static HAS_CHANGES: AtomicBool = AtomicBool::new(false);
/// Held during work that a signal must not interrupt.
static BUSY: Mutex<()> = Mutex::new(());

/// Starts the thread that ends the process after a signal.
pub(super) fn watch() -> Outcome {
    let failed = |error| Failure::Local(format!("cannot listen for signals: {error}"));
    let runtime = super::new_runtime()?;
    let listen = |kind| runtime.block_on(async { signal(kind) }).map_err(failed);
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;

    let wait = move || {
        runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
        });
        end();
    };
    thread::Builder::new().spawn(wait).map(drop).map_err(failed)
}

/// Ends the process, after any [`uninterrupted`] work has finished.
#[expect(clippy::exit, reason = "the main thread is blocked, and a later run finishes each step")]
fn end() {
    let _busy = BUSY.lock().unwrap_or_else(PoisonError::into_inner);
    if stderr().is_terminal() {
        out::note(SHOW_CURSOR);
    }
    out::note(consequence());
    process::exit(EXIT_CODE.into());
}

/// Runs work to its end, even if a signal arrives.
pub(super) fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    let _busy = BUSY.lock().unwrap_or_else(PoisonError::into_inner);
    work()
}

/// Records that the wizard now changes this machine.
pub(super) fn changes_begin() {
    HAS_CHANGES.store(true, Ordering::SeqCst);
}

/// Returns the sentence that says what an end of the wizard means now.
pub(super) fn consequence() -> &'static str {
    if HAS_CHANGES.load(Ordering::SeqCst) {
        "The setup is not finished; run the same command again to finish it."
    } else {
        "Nothing was changed."
    }
}
