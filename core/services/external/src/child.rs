//! The server's side of the launcher: starts it, sends it the deadlines, and learns why it has ended.
//!
//! A *deadline* is the time at which the node's leader lease lapses. The launcher freezes the
//! plugin after that time, because another node may then become active.

use std::{
    io,
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};

use logical::ProcessHost;
use tokio::{
    io::AsyncWriteExt,
    process::{ChildStderr, ChildStdin, ChildStdout, Command},
    sync::watch,
    time::{sleep, timeout},
};

use crate::{
    launcher::{self, LAUNCHER, LaunchOrder, OWN_PROGRAM},
    log::Log,
};

/// Time between two checks of the leader lease.
const PERIOD: Duration = Duration::from_millis(50);
/// Time that the launcher gets to end its plugin, and to report the cause.
const END_TIME_MAX: Duration = Duration::from_secs(5);
/// A deadline that has moved by at most this many nanoseconds is not sent again.
const DEADLINE_TOLERANCE_NANOS: u64 = 1_000_000;

/// The state of a process.
#[derive(Clone)]
enum State {
    Running,
    /// The process ends because of a fault, with this reason. If the reason is empty, the launcher
    /// reports the cause.
    Failing(String),
    /// The server ends the process on purpose, for this reason.
    Stopping(&'static str),
    Ended(End),
}

/// The end of a process.
#[derive(Clone)]
pub(crate) struct End {
    pub(crate) cause: String,
    pub(crate) time: Instant,
    /// Whether the server has ended the process without a fault of the plugin.
    pub(crate) is_intended: bool,
}

/// A handle for the state of a process.
#[derive(Clone)]
pub(crate) struct Lifecycle(watch::Sender<State>);

/// A running plugin with its launcher. Dropping this value ends both.
pub(crate) struct Child {
    pub(crate) life: Lifecycle,
    pub(crate) log: Arc<Log>,
}

/// The process of a launcher, with the pipes that its task uses.
struct Launcher {
    process: tokio::process::Child,
    input: ChildStdin,
    errors: ChildStderr,
    /// The first line of the input.
    order: String,
}

impl Lifecycle {
    pub(crate) fn is_running(&self) -> bool {
        matches!(*self.0.borrow(), State::Running)
    }

    /// Reports whether two handles belong to one process.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.0.same_channel(&other.0)
    }

    /// Returns the end of the process, if it has ended.
    pub(crate) fn known_end(&self) -> Option<End> {
        match &*self.0.borrow() {
            State::Ended(end) => Some(end.clone()),
            State::Running | State::Failing(_) | State::Stopping(_) => None,
        }
    }

    /// Ends the process because of a fault, unless it is ending already. With an empty `reason`,
    /// the launcher's report becomes the cause.
    pub(crate) fn end(&self, reason: &str) {
        self.leave_running(State::Failing(reason.to_owned()));
    }

    /// Changes the state only if it is `Running`, so the first reason for an end is kept.
    fn leave_running(&self, next: State) {
        self.0.send_if_modified(|state| {
            let is_running = matches!(state, State::Running);
            if is_running {
                *state = next;
            }
            is_running
        });
    }

    /// Waits until the process has ended.
    pub(crate) async fn ended(&self) -> End {
        let mut changes = self.0.subscribe();
        loop {
            if let State::Ended(end) = &*changes.borrow_and_update() {
                return end.clone();
            }
            // `self` is a sender, so this cannot fail.
            let _ = changes.changed().await;
        }
    }

    /// Waits until the process is ending or has ended.
    pub(crate) async fn ending(&self) {
        let _ = self.0.subscribe().wait_for(|state| !matches!(state, State::Running)).await.is_ok();
    }

    /// Records that the process has ended, and returns the cause. A reason of the server takes
    /// precedence over the launcher's report in `log`.
    fn finish(&self, log: &Log, is_intended: bool) -> String {
        let cause = match (&*self.0.borrow(), log.cause()) {
            (State::Failing(reason), _) if !reason.is_empty() => reason.clone(),
            (State::Stopping(reason), _) => (*reason).to_owned(),
            (_, cause) if cause.is_empty() => "its launcher has ended".to_owned(),
            (_, cause) => cause,
        };
        self.0.send_replace(State::Ended(End {
            cause: cause.clone(),
            time: Instant::now(),
            is_intended,
        }));
        cause
    }
}

impl Child {
    /// Starts a plugin, and returns it with its standard output. `held` is a resource, such as the
    /// plugin's folder, that is dropped after the process has ended.
    pub(crate) fn start(
        order: &LaunchOrder,
        name: String,
        log: Arc<Log>,
        host: Arc<dyn ProcessHost>,
        held: impl Send + 'static,
    ) -> io::Result<(Self, ChildStdout)> {
        let order = format!("{}\n", serde_json::to_string(order)?);

        let mut command = Command::new(OWN_PROGRAM);
        // In its own group, the launcher outlives a Ctrl-C, and can clean up.
        command.arg0("strongroom").arg(LAUNCHER).env_clear().process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn()?;

        let pipes = (process.stdin.take(), process.stdout.take(), process.stderr.take());
        let (Some(input), Some(output), Some(errors)) = pipes else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        let launcher = Launcher { process, input, errors, order };

        let life = Lifecycle(watch::Sender::new(State::Running));
        tokio::spawn(launcher.supervise(name, life.clone(), Arc::clone(&log), host, held));
        Ok((Self { life, log }, output))
    }
}

impl Launcher {
    /// Sends the deadlines until the plugin must end. Then waits for the end, and reports its cause.
    async fn supervise(
        self,
        name: String,
        life: Lifecycle,
        log: Arc<Log>,
        host: Arc<dyn ProcessHost>,
        held: impl Send,
    ) {
        let Self { mut process, input, errors, order } = self;
        let reader = Arc::clone(&log);
        let mut copying = tokio::spawn(async move { reader.copy(errors).await });

        tokio::select! {
            _ = send_deadlines(input, order, &*host) => life.end(""),
            _ = process.wait() => life.end(""),
            () = host.must_end() => {
                life.leave_running(State::Stopping("this node has stopped running plugins"));
            }
            () = life.ending() => {}
        }
        let is_intended = matches!(&*life.0.borrow(), State::Stopping(_));

        // The input is closed now, so the launcher kills the plugin.
        if timeout(END_TIME_MAX, process.wait()).await.is_err() {
            let _ = process.start_kill();
        }
        let _ = timeout(END_TIME_MAX, &mut copying).await;
        copying.abort();
        drop(held);

        let cause = life.finish(&log, is_intended);
        if is_intended {
            tracing::debug!(plugin = name, cause, "plugin ended");
        } else {
            tracing::error!(plugin = name, cause, "a plugin has ended unexpectedly");
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.life.leave_running(State::Stopping("no mount uses it"));
    }
}

/// Sends the order, and then each new deadline in nanoseconds on the launcher's clock. Returns only
/// if a write fails.
async fn send_deadlines(
    mut input: ChildStdin,
    order: String,
    host: &dyn ProcessHost,
) -> io::Result<()> {
    input.write_all(order.as_bytes()).await?;

    let mut sent = 0;
    loop {
        // If the clock were read afterwards, a pause in between would prolong the lease.
        let now = launcher::now();
        let deadline =
            host.time_left().and_then(|left| u64::try_from((now + left).as_nanos()).ok());
        // Without a limit on the lease, the deadline is never reached.
        let deadline = deadline.unwrap_or(u64::MAX);

        if deadline.abs_diff(sent) > DEADLINE_TOLERANCE_NANOS {
            input.write_all(format!("{deadline}\n").as_bytes()).await?;
            sent = deadline;
        }
        sleep(PERIOD).await;
    }
}
