//! Log lines and metrics of a plugin, limited in size and number.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use metrics::Label;
use parking_lot::Mutex;
use tracing::Level;

use crate::declared::SECRETS;

/// Number of bytes of a plugin's text that are searched for secrets. This is more than is ever
/// shown, so that a secret is also found if the truncation would cut through it.
pub(crate) const SEARCHED_BYTES_MAX: usize = 16 << 10;
/// The maximum length of a plugin's log line in bytes. Longer lines are truncated.
const LINE_BYTES_MAX: usize = 4 << 10;
/// The maximum number of metric series of one plugin.
const SERIES_MAX: usize = 200;
/// The maximum length of a metric's name, a label or its value, in bytes.
const METRIC_BYTES_MAX: usize = 128;
/// The maximum number of labels of one metric that a plugin reports.
pub(crate) const LABELS_MAX: usize = 8;

/// Writes the log lines and metrics of one plugin.
pub(crate) struct PluginTelemetry {
    plugin: String,
    lines_per_second: u32,
    lines: Mutex<LineCount>,
    /// The combinations of metric name and labels that the plugin has used so far.
    series: Mutex<BTreeSet<String>>,
}

/// Count of a plugin's log lines in the current second, for the rate limit.
struct LineCount {
    since: Instant,
    written: u32,
    dropped: u64,
}

/// A change of a metric that a plugin reports.
pub(crate) enum MetricUpdate {
    /// Adds to a plugin's counter metric.
    Add(u64),
    /// Sets a plugin's gauge metric.
    Set(f64),
    /// Adds a value to a plugin's histogram metric.
    Observe(f64),
}

impl PluginTelemetry {
    pub(crate) fn new(plugin: &str, lines_per_second: u32) -> Self {
        let lines = LineCount { since: Instant::now(), written: 0, dropped: 0 };
        Self {
            plugin: plugin.to_owned(),
            lines_per_second,
            lines: Mutex::new(lines),
            series: Mutex::default(),
        }
    }

    /// Writes a line to the server's log, unless the plugin has reached its limit for this second.
    pub(crate) fn log(&self, level: Level, message: &str, fields: &[(String, String)]) {
        let Some(dropped) = self.lines.lock().admit(self.lines_per_second) else { return };
        if dropped > 0 {
            let plugin = &self.plugin;
            tracing::warn!(
                plugin,
                dropped,
                "dropped log lines of the plugin: it exceeded log_lines_per_second"
            );
        }

        let line = format_line(message, fields);
        let line = truncated(&line, LINE_BYTES_MAX);
        let plugin = &self.plugin;
        match level {
            Level::ERROR => tracing::error!(plugin, "{line}"),
            Level::WARN => tracing::warn!(plugin, "{line}"),
            Level::INFO => tracing::info!(plugin, "{line}"),
            Level::DEBUG => tracing::debug!(plugin, "{line}"),
            _ => tracing::trace!(plugin, "{line}"),
        }
    }

    /// Updates the metric `plugin.<plugin>.<name>`, unless a limit on metrics is exceeded.
    pub(crate) fn metric(&self, name: &str, labels: &[(String, String)], update: &MetricUpdate) {
        if !is_within_limits(name, labels) {
            self.log(
                Level::WARN,
                "dropped a metric: its name or a label is too long, or it has too many labels",
                &[],
            );
            return;
        }
        if !self.admit_series(format!("{name}{labels:?}")) {
            self.log(Level::WARN, "dropped a metric: the plugin has too many series", &[]);
            return;
        }

        let name = format!("plugin.{}.{name}", self.plugin);
        let label = |(name, value): &(String, String)| Label::new(name.clone(), value.clone());
        let labels: Vec<Label> = labels.iter().map(label).collect();
        match *update {
            MetricUpdate::Add(delta) => metrics::counter!(name, labels).increment(delta),
            MetricUpdate::Set(value) => metrics::gauge!(name, labels).set(value),
            MetricUpdate::Observe(value) => metrics::histogram!(name, labels).record(value),
        }
    }

    /// Registers a metric series of the plugin. Returns `false` if the series is new and the plugin
    /// has reached its limit.
    fn admit_series(&self, key: String) -> bool {
        let mut series = self.series.lock();
        series.contains(&key) || (series.len() < SERIES_MAX && series.insert(key))
    }
}

impl LineCount {
    /// Counts a plugin's log line against the rate limit. Returns the number of lines dropped
    /// before it, or `None` to drop this one too.
    fn admit(&mut self, limit: u32) -> Option<u64> {
        if self.since.elapsed() >= Duration::from_secs(1) {
            self.since = Instant::now();
            self.written = 0;
        }

        if self.written >= limit {
            self.dropped += 1;
            return None;
        }

        self.written += 1;
        Some(std::mem::take(&mut self.dropped))
    }
}

/// Joins a plugin's message and its fields. The last field may exceed [`LINE_BYTES_MAX`].
fn format_line(message: &str, fields: &[(String, String)]) -> String {
    let mut line = printable(message, LINE_BYTES_MAX);
    for (name, value) in fields {
        if line.len() >= LINE_BYTES_MAX {
            break;
        }
        let name = printable(name, LINE_BYTES_MAX);
        let value = printable(value, LINE_BYTES_MAX);
        line.push_str(&format!(" {name}={value:?}"));
    }
    line
}

/// Reports whether a metric has few enough labels, and only short names and values.
fn is_within_limits(name: &str, labels: &[(String, String)]) -> bool {
    let fits = |text: &str| text.len() <= METRIC_BYTES_MAX;
    labels.len() <= LABELS_MAX
        && fits(name)
        && labels.iter().all(|(name, value)| fits(name) && fits(value))
}

/// Returns a plugin's text as one line of limited length, without the values of secret settings.
pub(crate) fn printable(text: &str, bytes_max: usize) -> String {
    let redacted = SECRETS.read().apply(truncated(text, SEARCHED_BYTES_MAX));
    without_control_characters(truncated(&redacted, bytes_max))
}

/// Replaces control characters, so that a plugin cannot forge log lines or send terminal sequences.
pub(crate) fn without_control_characters(text: &str) -> String {
    text.chars().map(|it| if it.is_control() { ' ' } else { it }).collect()
}

/// Returns the longest prefix of a text that has at most `bytes_max` bytes.
pub(crate) fn truncated(text: &str, bytes_max: usize) -> &str {
    text.get(..text.floor_char_boundary(bytes_max)).unwrap_or_default()
}
