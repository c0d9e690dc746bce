//! Delays SIGINT, SIGTERM and SIGHUP until a bulk command has reported its position.
//!
//! A signal handler only stores the signal's number. The main thread reads it at its next
//! [`checkpoint`], prints the report, and ends the process. If the current step hangs, a second
//! thread ends the process after [`STEP_WAIT_MAX`].

use std::{
    fs, io, process,
    sync::{
        Arc, LazyLock, Mutex, Once, PoisonError,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::Duration,
};

use signal_hook::{
    consts::{SIGHUP, SIGINT, SIGTERM},
    flag,
    iterator::Signals,
    low_level::emulate_default_handler,
};
use terminal::{out, warnings};

/// Time for the current step after a signal.
const STEP_WAIT_MAX: Duration = Duration::from_secs(3);
/// Time for printing the report, because standard error can be a full pipe.
const REPORT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Number of the latest signal, or 0.
static SIGNAL: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);
/// Report of the latest checkpoint.
static REPORT: Mutex<String> = Mutex::new(String::new());

/// Handles the signals for the rest of the process.
pub(super) fn watch() {
    static STARTED: Once = Once::new();

    STARTED.call_once(|| {
        if let Err(error) = listen() {
            out::warning(&format!("WARNING! Cannot handle signals: {error}"));
        }
    });
}

/// Ends the process with this report if a signal has arrived. Otherwise, keeps it for a later signal.
pub(super) fn checkpoint(report: String) {
    let mut latest = REPORT.lock().unwrap_or_else(PoisonError::into_inner);
    *latest = report;

    if let Ok(number @ 1..) = i32::try_from(SIGNAL.load(SeqCst)) {
        warnings::print();
        out::error(&format!("Interrupted. {latest}"));
        end_by_signal(number);
    }
}

/// Installs the handlers, and starts the thread that ends a hanging process.
fn listen() -> io::Result<()> {
    let mut numbers = vec![SIGINT, SIGTERM, SIGHUP];
    // An ignored signal stays ignored. If that is unknown, only SIGHUP is left alone, for `nohup`.
    numbers.retain(|&number| !is_ignored(number).unwrap_or(number == SIGHUP));

    for &number in &numbers {
        flag::register_usize(number, SIGNAL.clone(), number.unsigned_abs() as usize)?;
    }

    let mut arrivals = Signals::new(numbers)?;
    thread::Builder::new().spawn(move || arrivals.forever().for_each(end_after_wait))?;
    Ok(())
}

/// Reports whether the process ignores a signal, as under `nohup`. Returns `None` without `/proc`.
pub(in crate::commands::kv) fn is_ignored(number: i32) -> Option<bool> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    let mask = u64::from_str_radix(mask.trim(), 16).ok()?;
    Some(mask & (1 << (number - 1)) != 0)
}

/// Ends a process that does not reach its next checkpoint in time.
fn end_after_wait(number: i32) {
    thread::sleep(STEP_WAIT_MAX);

    // Printing can block, so another thread does it.
    let _printing = thread::Builder::new().spawn(move || {
        let latest = REPORT.lock().unwrap_or_else(PoisonError::into_inner);
        out::error(&format!("Interrupted during a step, whose result is unknown. {latest}"));
        end_by_signal(number);
    });

    thread::sleep(REPORT_WAIT_MAX);
    end_by_signal(number);
}

/// Lets the signal kill the process. After an ordinary exit, Bash would continue its script.
#[expect(clippy::exit, reason = "the main thread may be blocked")]
pub(in crate::commands::kv) fn end_by_signal(number: i32) -> ! {
    // The first process of a container ignores its own signal, and the call would then abort.
    if process::id() != 1 {
        drop(emulate_default_handler(number));
    }
    process::exit(128 + number)
}
