//! Runs a check on its own thread, so that a hanging disk or library cannot block the caller.

use std::{
    fmt::{self, Write},
    sync::{Arc, LazyLock, Mutex, mpsc},
    thread,
    time::Duration,
};

use node::runner;
use plugin_api::{Op, settings};
use tokio::runtime::{Builder, Runtime};
use tracing::{Event, Level, Subscriber, field::Field};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
};

use super::{Checked, Finding, Severity, failure, warning, with_warnings};

/// Default time limit of a check.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// Time after the deadline in which a provider can still report its own, more exact error.
const GRACE: Duration = Duration::from_secs(2);
/// Maximum number of logged warnings in the outcome of a check.
const WARNINGS_MAX: usize = 8;

/// The runtime of all checks. A plugin that one check has loaded needs it in the next check.
static RUNTIME: LazyLock<std::io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(2).enable_all().build());

/// Runs a check within a time limit. `subject` names what did not answer. Warnings that a provider
/// logs meanwhile become part of the outcome, and turn a success into a warning.
pub(super) fn run<F>(
    subject: &str,
    limit: Duration,
    check: impl FnOnce(Op) -> F + Send + 'static,
) -> Finding
where
    F: Future<Output = Checked>,
{
    let warnings = Warnings::default();
    let collector = tracing_subscriber::registry().with(warnings.clone());
    let outcome = within(subject, limit, move |op| async move {
        let _collecting = tracing::subscriber::set_default(collector);
        check(op).await
    });

    let mut logged = warnings.0.lock().map(|all| all.clone()).unwrap_or_default();
    match outcome.unwrap_or_else(|problem| problem) {
        outcome if outcome.severity == Severity::Note && !logged.is_empty() => {
            warning(format!("{}, but {}", outcome.message(), logged.join("; ")))
        }
        outcome if outcome.is_failure() => {
            // Only warnings about settings stay, because a misspelled setting may be the cause.
            // Other warnings only repeat the failure.
            logged.retain(|text| settings::has_message(text));
            with_warnings(outcome, &logged)
        }
        outcome => with_warnings(outcome, &logged),
    }
}

/// Runs a step on a new thread, and returns its result, or a failure after the time limit. A thread
/// that hangs is left behind.
pub(super) fn within<T, F>(
    subject: &str,
    limit: Duration,
    step: impl FnOnce(Op) -> F + Send + 'static,
) -> Checked<T>
where
    T: Send + 'static,
    F: Future<Output = Checked<T>>,
{
    let runtime = runtime()?;

    let (sender, receiver) = mpsc::channel();
    let name = subject.to_owned();
    let work = move || {
        let check = async { step(Op::within(limit)).await };
        drop(sender.send(runtime.block_on(runner::run(&name, limit + GRACE * 2, check))));
    };
    thread::Builder::new().spawn(work).map_err(|error| no_thread(&error))?;

    // The runner cannot cancel a step that blocks its thread. So the caller has its own, shorter
    // timeout.
    receiver.recv_timeout(limit + GRACE).map_err(|_| runner::late(subject, limit))??
}

/// Returns the runtime of all checks.
pub(super) fn runtime() -> Checked<&'static Runtime> {
    RUNTIME.as_ref().map_err(no_thread)
}

fn no_thread(error: &std::io::Error) -> Finding {
    failure(format!("cannot start a thread: {error}; raise the limit of processes"))
}

/// A log layer that collects the distinct warnings and errors of one check.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() > Level::WARN {
            return;
        }

        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            // Writing to a string cannot fail.
            let _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });

        if let Ok(mut all) = self.0.lock()
            && all.len() < WARNINGS_MAX
            && !all.contains(&text)
        {
            all.push(text);
        }
    }
}
