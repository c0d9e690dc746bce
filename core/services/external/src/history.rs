//! The starts and failures of one mount's plugin, for health and `sys/plugins/runtime`.

use std::time::{Duration, Instant};

use logical::{PluginId, PluginState};
use parking_lot::Mutex;

use crate::{child::Lifecycle, link::Link};

/// Maximum time between two crashes that count as repeated, and the time for which they are
/// reported. An idle mount restarts its plugin only once a minute, so a shorter time would miss
/// them.
const CRASH_TIME: Duration = Duration::from_secs(120);
/// Maximum length of a cause. It may quote the plugin.
const CAUSE_CHARS_MAX: usize = 500;

/// The starts and failures of a plugin. `Restarts` is locked during a start, but this value can be
/// read at any time.
#[derive(Default)]
pub(crate) struct History(Mutex<Events>);

#[derive(Default)]
struct Events {
    /// The processes whose end is not counted yet.
    processes: Vec<Lifecycle>,
    sha256: String,
    starts: u64,
    failures: u64,
    last_failure: Option<(Instant, String)>,
    /// Why the last lookup in the catalog has found no program.
    missing: Option<String>,
    has_start_failed: bool,
    last_crash: Option<Crash>,
}

#[derive(Clone, Copy)]
struct Crash {
    time: Instant,
    /// Whether the crash followed another within [`CRASH_TIME`].
    is_repeated: bool,
}

impl History {
    /// Notes the result of a lookup in the catalog: `None`, or why the program is missing.
    pub(crate) fn set_missing(&self, missing: Option<String>) {
        self.0.lock().missing = missing;
    }

    /// Records a successful start. A further link to a known process does not count as a start.
    pub(crate) fn started(&self, link: &Link) {
        let mut events = self.0.lock();
        events.count_crashes();
        events.has_start_failed = false;

        let life = link.process.life();
        if !events.processes.iter().any(|known| known.is_same(life)) {
            events.processes.push(life.clone());
            events.sha256.clone_from(&link.launch.program.sha256);
            events.starts += 1;
        }
    }

    pub(crate) fn start_failed(&self, cause: &str) {
        let mut events = self.0.lock();
        events.count_crashes();
        events.has_start_failed = true;
        events.starts += 1;
        events.count_failure(Instant::now(), cause);
    }

    /// Stops reporting failed starts and crashes, because the program was replaced or reloaded. The
    /// counts stay.
    pub(crate) fn clear_problem(&self) {
        let mut events = self.0.lock();
        events.count_crashes();
        events.has_start_failed = false;
        events.last_crash = None;
    }

    pub(crate) fn is_running(&self) -> bool {
        self.0.lock().processes.iter().any(Lifecycle::is_running)
    }

    pub(crate) fn state(&self, plugin: PluginId) -> PluginState {
        let mut events = self.0.lock();
        events.count_crashes();
        PluginState {
            problem: events.problem(&plugin.name),
            plugin,
            sha256: events.sha256.clone(),
            processes: events.processes.len(),
            starts: events.starts,
            failures: events.failures,
            last_failure: events.last_failure.clone(),
        }
    }
}

impl Events {
    /// Removes the processes that have ended, and counts those that have crashed.
    fn count_crashes(&mut self) {
        for life in std::mem::take(&mut self.processes) {
            match life.known_end() {
                None => self.processes.push(life),
                Some(end) if end.is_intended => {}
                Some(end) => {
                    let is_recent = |time| end.time.saturating_duration_since(time) < CRASH_TIME;
                    let is_repeated = self.last_crash.is_some_and(|last| is_recent(last.time));
                    self.last_crash = Some(Crash { time: end.time, is_repeated });
                    self.count_failure(end.time, &end.cause);
                }
            }
        }
    }

    fn count_failure(&mut self, time: Instant, cause: &str) {
        self.failures += 1;
        self.last_failure = Some((time, cause.chars().take(CAUSE_CHARS_MAX).collect()));
    }

    /// Returns the text for the health report: a missing program, a failed start, or repeated
    /// crashes. A single crash is no problem.
    fn problem(&self, name: &str) -> Option<String> {
        if self.missing.is_some() {
            return self.missing.clone();
        }

        let (_, cause) = self.last_failure.as_ref()?;
        if self.has_start_failed {
            return Some(format!(
                "the plugin {name} does not start: {cause}; check its file and its stanza"
            ));
        }

        let Crash { time, is_repeated } = self.last_crash?;
        (is_repeated && time.elapsed() < CRASH_TIME).then(|| {
            format!("the plugin {name} keeps crashing: {cause}; check its limits, or update it")
        })
    }
}
