//! The growing pauses between the starts of a program that keeps failing.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use backoff::Backoff;
use logical::ProcessHost;

use crate::{
    child::Lifecycle, history::History, launch_spec::LaunchSpec, link::Link,
    shared_state::SharedState, start_error::StartError,
};

/// The pauses before further starts. The first start after a crash has none.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(32));
/// Time for which a program must run, so that earlier failures no longer count.
const STEADY_TIME: Duration = Duration::from_secs(60);

/// What is known about the earlier starts of one program.
#[derive(Default)]
pub(crate) struct Restarts {
    history: Arc<History>,
    /// The program to which the following members refer. They are reset when it changes.
    launch: Option<LaunchSpec>,
    /// The latest process whose end is not counted yet, and since when it is in use.
    latest: Option<(Lifecycle, Instant)>,
    failures: u32,
    pause: Option<Pause>,
}

/// The pause after a failure.
struct Pause {
    next_start: Instant,
    /// The cause of the failure.
    cause: String,
}

impl Restarts {
    /// Returns a value that also notes each start and each failure in `history`.
    pub(crate) fn new(history: Arc<History>) -> Self {
        Self { history, ..Self::default() }
    }

    /// Forgets the program and its failures, so that the next start has no pause.
    pub(crate) fn clear(&mut self) {
        self.history.clear_problem();
        *self = Self::new(Arc::clone(&self.history));
    }

    /// Fails with the cause of the last failure if the program must not start yet. First counts the
    /// end of the latest process as a failure, unless the server has stopped it on purpose.
    pub(crate) async fn check(&mut self, launch: &LaunchSpec) -> Result<(), String> {
        if self.launch.as_ref() != Some(launch) {
            self.clear();
            self.launch = Some(launch.clone());
        }

        if let Some((life, started)) = self.latest.take_if(|(life, _)| !life.is_running()) {
            let end = life.ended().await;
            // After a long run, the earlier failures are forgotten. A crash then counts as the
            // first.
            if end.is_intended || end.time.duration_since(started) >= STEADY_TIME {
                self.reset();
            }
            if !end.is_intended {
                self.count_failure(end.time, end.cause);
            }
        }

        let Some(Pause { next_start, cause }) =
            self.pause.as_ref().filter(|it| it.next_start > Instant::now())
        else {
            return Ok(());
        };
        let seconds = next_start.duration_since(Instant::now()).as_secs() + 1;
        Err(format!("{cause}; the next start is in {seconds} s"))
    }

    /// Notes a successful start.
    pub(crate) fn started(&mut self, link: &Link) {
        self.history.started(link);
        self.latest = Some((link.process.life().clone(), link.started));
    }

    /// Notes and logs a failed start. It always causes a pause.
    pub(crate) fn failed(&mut self, launch: &LaunchSpec, cause: &str) {
        tracing::error!(plugin = launch.program.name, cause, "cannot start a plugin");
        self.history.start_failed(cause);
        // This failure must not count as the first one, which has no pause.
        self.failures = self.failures.max(1);
        self.count_failure(Instant::now(), cause.to_owned());
    }

    /// Forgets the earlier failures.
    pub(crate) fn reset(&mut self) {
        self.failures = 0;
        self.pause = None;
    }

    /// Opens a link to a program, unless that must not start yet. The error is the cause.
    pub(crate) async fn open(
        &mut self,
        shared: &SharedState,
        launch: LaunchSpec,
        host: Arc<dyn ProcessHost>,
    ) -> Result<Link, String> {
        self.check(&launch).await?;
        let opened = Link::open(shared, launch.clone(), host).await.map_err(StartError::into_cause);
        opened.inspect(|link| self.started(link)).inspect_err(|cause| self.failed(&launch, cause))
    }

    /// Counts a failure at `time`, and sets the pause after it. The first failure has no pause.
    fn count_failure(&mut self, time: Instant, cause: String) {
        let pause = self.failures.checked_sub(1).map_or(Duration::ZERO, |it| PAUSES.after(it));
        self.failures = self.failures.saturating_add(1);
        self.pause = Some(Pause { next_start: time + pause, cause });
    }
}
