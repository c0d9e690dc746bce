//! Copies the output of a plugin to the server's log, within a limit.

use std::time::{Duration, Instant};

use config::ProgramRights;
use logical::Data;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader},
    time::sleep,
};
use tracing::Level;

use crate::{denial, launcher::CAUSE};

/// Maximum length of a line. A longer one is split or cut.
const LINE_BYTES_MAX: u64 = 8 << 10;
/// Number of bytes after which the reader pauses, so that a flood slows down the plugin itself.
const BYTES_PER_PAUSE: usize = 8 << 10;
/// Bytes that each line adds towards [`BYTES_PER_PAUSE`], so that a flood of empty lines pauses
/// too.
const LINE_COST: usize = 128;
const PAUSE: Duration = Duration::from_millis(1);
/// Maximum length of a line that an error quotes.
const QUOTE_CHARS_MAX: usize = 300;

/// The log of one process.
pub(crate) struct Log {
    plugin: String,
    lines_per_second: u64,
    is_confined: bool,
    state: Mutex<State>,
}

struct State {
    /// Start of the second for which `lines` counts.
    second_began: Instant,
    /// Number of lines that were logged in this second.
    lines: u64,
    /// Whether the plugin has printed the start of a crash report of Go.
    has_crashed: bool,
    /// The first line that was not JSON.
    first_text: String,
    /// The last message that the plugin has logged at the level `error`.
    last_error: String,
    /// The launcher's report about the end of the plugin.
    cause: String,
    /// The remedies for the denials that the plugin has reported. Each is logged once.
    remedies: Vec<&'static str>,
}

impl Log {
    pub(crate) fn new(plugin: String, rights: &ProgramRights) -> Self {
        let state = State {
            second_began: Instant::now(),
            lines: 0,
            has_crashed: false,
            first_text: String::new(),
            last_error: String::new(),
            cause: String::new(),
            remedies: Vec::new(),
        };
        Self {
            plugin,
            lines_per_second: rights.log_lines_per_second,
            is_confined: !rights.is_trusted,
            state: Mutex::new(state),
        }
    }

    /// Returns the launcher's sentence about the end of the plugin, or an empty text.
    pub(crate) fn cause(&self) -> String {
        self.state.lock().cause.clone()
    }

    /// Returns the first line that was no JSON, and the last logged error. They often tell why a
    /// start has failed.
    pub(crate) fn quote(&self) -> String {
        let state = self.state.lock();
        format!("{} {}", state.first_text, state.last_error).trim().to_owned()
    }

    /// Logs and returns the remedy, if an error of the plugin reports a denial by the confinement.
    pub(crate) fn note_denial(&self, text: &str) -> Option<&'static str> {
        self.add_denial(&mut self.state.lock(), text)
    }

    /// Adds the remedy for a reported denial to the cause of a failed start.
    pub(crate) fn append_remedy(&self, cause: String) -> String {
        let remedy = self.note_denial(&cause);
        let remedy = remedy.or_else(|| self.state.lock().remedies.last().copied());
        match remedy.filter(|remedy| !cause.contains(remedy)) {
            Some(remedy) => format!("{cause}; {remedy}"),
            None => cause,
        }
    }

    fn add_denial(&self, state: &mut State, text: &str) -> Option<&'static str> {
        let remedy = denial::remedy(text).filter(|_| self.is_confined)?;
        if !state.remedies.contains(&remedy) {
            state.remedies.push(remedy);
            // The text may contain a secret.
            let plugin = self.plugin.as_str();
            tracing::warn!(plugin, "an error of a plugin names a denied access: {remedy}");
        }
        Some(remedy)
    }

    /// Logs the lines of a stream until it ends.
    pub(crate) async fn copy(&self, stream: impl AsyncRead + Unpin) {
        let mut reader = BufReader::new(stream);
        let mut line = Vec::new();
        let mut cost = 0;

        while let Ok(1..) = (&mut reader).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
            self.add(String::from_utf8_lossy(&line).trim_end());
            cost += LINE_COST + line.len();
            if cost >= BYTES_PER_PAUSE {
                cost = 0;
                sleep(PAUSE).await;
            }
            line.clear();
        }
    }

    /// Handles one line of output: the launcher's report, a log record in JSON, or plain text.
    pub(crate) fn add(&self, line: &str) {
        let line =
            line.get(..line.floor_char_boundary(LINE_BYTES_MAX as usize)).unwrap_or_default();

        let mut state = self.state.lock();
        if state.second_began.elapsed() >= Duration::from_secs(1) {
            state.second_began = Instant::now();
            state.lines = 0;
        }

        if let Some(cause) = line.strip_prefix(CAUSE) {
            cause.clone_into(&mut state.cause);
        } else if state.lines > self.lines_per_second {
            // The line is dropped unread.
        } else if let Ok(record) = serde_json::from_str::<Data>(line) {
            self.add_record(&mut state, record);
        } else if !line.is_empty() {
            self.add_text(&mut state, line);
        }
    }

    /// Logs a line in JSON at the level that it names.
    fn add_record(&self, state: &mut State, mut record: Data) {
        let level = record.remove("@level").as_ref().and_then(Value::as_str).map(parse_level);
        record.remove("@timestamp");

        if level == Some(Level::ERROR) {
            let parts = ["@message", "error", "err"].into_iter();
            let parts: Vec<&str> = parts.filter_map(|key| record.get(key)?.as_str()).collect();
            state.last_error = parts.join(": ").chars().take(QUOTE_CHARS_MAX).collect();
        }
        self.write(state, level.unwrap_or(Level::INFO), &Value::Object(record).to_string());
    }

    /// Logs a line of plain text. From the report of a crash on, such lines are errors.
    fn add_text(&self, state: &mut State, line: &str) {
        state.has_crashed |= line.starts_with("panic:") || line.starts_with("fatal error:");
        if state.first_text.is_empty() {
            state.first_text = line.chars().take(QUOTE_CHARS_MAX).collect();
        }

        let level = if state.has_crashed { Level::ERROR } else { Level::INFO };
        self.write(state, level, line);
    }

    /// Logs a line, or else a warning if this line is the first that exceeds the limit of its
    /// second.
    fn write(&self, state: &mut State, level: Level, line: &str) {
        self.add_denial(state, line);
        if level > tracing::level_filters::LevelFilter::current() {
            return;
        }

        state.lines += 1;
        let plugin = self.plugin.as_str();
        let limit = self.lines_per_second;
        match level {
            _ if state.lines > limit => tracing::warn!(
                plugin,
                "a plugin logs more than {limit} lines a second, so some are dropped; the limit \
                 log_lines_per_second changes this"
            ),
            Level::ERROR => tracing::error!(plugin, line, "a plugin logs"),
            Level::WARN => tracing::warn!(plugin, line, "a plugin logs"),
            Level::INFO => tracing::info!(plugin, line, "a plugin logs"),
            Level::DEBUG => tracing::debug!(plugin, line, "a plugin logs"),
            _ => tracing::trace!(plugin, line, "a plugin logs"),
        }
    }
}

fn parse_level(name: &str) -> Level {
    name.parse().unwrap_or(Level::INFO)
}
