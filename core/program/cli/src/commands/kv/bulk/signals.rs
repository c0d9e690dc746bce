//! Delays SIGINT, SIGTERM and SIGHUP until a bulk command has reported its position.

use std::{
    fs, io,
    os::unix::process::CommandExt,
    process::{self, Command},
    sync::{Mutex, Once, OnceLock, PoisonError},
    thread,
    time::Duration,
};

use terminal::{out, warnings};
use tokio::signal::unix::{SignalKind, signal};

/// Time for the current step after a signal.
const STEP_WAIT_MAX: Duration = Duration::from_secs(3);
/// Time for printing the report, because standard error can be a full pipe.
const REPORT_WAIT_MAX: Duration = Duration::from_secs(2);

/// Number of the first signal that has arrived.
static SIGNAL: OnceLock<i32> = OnceLock::new();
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

    if let Some(&number) = SIGNAL.get() {
        warnings::print();
        out::error(&format!("Interrupted. {latest}"));
        end_by_signal(number);
    }
}

fn listen() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new().spawn(move || runtime.block_on(std::future::pending::<()>()))?;

    let _context = handle.enter();
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()] {
        if is_ignored(kind).unwrap_or(kind == SignalKind::hangup()) {
            continue;
        }

        let mut arrivals = signal(kind)?;
        handle.spawn(async move {
            arrivals.recv().await;
            end_after_wait(*SIGNAL.get_or_init(|| kind.as_raw_value())).await;
        });
    }
    Ok(())
}

/// Reports whether the process ignores a signal, as under `nohup`. Returns `None` without `/proc`.
fn is_ignored(kind: SignalKind) -> Option<bool> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    let mask = u64::from_str_radix(mask.trim(), 16).ok()?;
    Some(mask & (1 << (kind.as_raw_value() - 1)) != 0)
}

/// Ends a process that does not reach its next checkpoint in time.
async fn end_after_wait(number: i32) {
    tokio::time::sleep(STEP_WAIT_MAX).await;

    let printing = tokio::task::spawn_blocking(move || {
        let latest = REPORT.lock().unwrap_or_else(PoisonError::into_inner);
        out::error(&format!("Interrupted during a step, whose result is unknown. {latest}"));
        end_by_signal(number);
    });
    drop(tokio::time::timeout(REPORT_WAIT_MAX, printing).await);
    end_by_signal(number);
}

/// Lets the signal kill the process. After an ordinary exit, Bash would continue its script.
#[expect(clippy::exit, reason = "the main thread may be blocked")]
fn end_by_signal(number: i32) -> ! {
    // Safe Rust can remove a signal handler only with `exec`, which returns if there is no shell.
    drop(Command::new("/bin/sh").env_clear().args(["-c", &format!("kill -{number} $$")]).exec());
    process::exit(128 + number)
}
