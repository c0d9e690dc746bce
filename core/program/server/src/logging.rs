//! The server's log, as text or JSON: on standard error, in a file, and for clients of
//! `sys/monitor`.

mod file;
mod levels;
mod outputs;
mod queue;
mod standard_error;
mod state;
mod streams;

use std::{sync::Arc, time::Duration};

use config::{LogFileSettings, LogLevel, LogSettings};
use tracing_subscriber::{layer::SubscriberExt, util::SubscriberInitExt};

use self::{file::LogFile, outputs::Outputs, queue::Queue};
pub(crate) use self::{
    queue::dropped_lines, standard_error::queue_standard_error, state::ProcessLog,
};
use crate::{
    error::{Error, Result},
    options::ServerOptions,
};

/// Time for which a start, a reload or a stop waits for the queued lines of one output.
const FLUSH_MAX: Duration = Duration::from_secs(2);

/// Handle that changes the log of the running server.
pub struct Log(());

impl Log {
    /// Starts the server's logging. `options` override the configuration.
    pub fn start(options: &ServerOptions, config: &LogSettings) -> Result<Self> {
        let outputs =
            Outputs::new(options.log_format.unwrap_or(config.format), options.log_colours);
        tracing_subscriber::registry()
            .with(outputs)
            .try_init()
            .map_err(|error| Error::new(format!("cannot start the log: {error}")))?;
        plugin_host::log_progress();

        let log = Self(());
        log.configure(options, config);

        for warning in plugin_api::variables::warnings() {
            tracing::warn!("{warning}");
        }
        Ok(log)
    }

    /// Starts the log of an offline command, without the server's log file and level.
    pub fn for_command(
        options: &ServerOptions,
        config: &LogSettings,
        level: LogLevel,
    ) -> Result<Self> {
        let log = Self::start(
            options,
            &LogSettings { level, file: LogFileSettings::default(), ..*config },
        )?;
        log.ignore_raft_library();
        Ok(log)
    }

    /// Applies the level and the settings of the log file. Discards the levels that clients have
    /// set.
    pub(crate) fn configure(&self, options: &ServerOptions, config: &LogSettings) {
        state::change(|filters| {
            filters.levels.configure(options.log_level.unwrap_or(config.level))
        });

        let settings = options.log_file.or(&config.file);
        // An unchanged file keeps the time of its next rotation.
        if state::file().as_ref().is_some_and(|current| current.settings == settings) {
            return;
        }

        // The previous file may have the same path, and its lines come first.
        flush_file();
        let queue = start_file(settings.clone());
        *state::file() = queue.map(|queue| state::FileOutput { settings, queue: Arc::new(queue) });
        flush_file();
    }

    /// Drops all further lines of the Raft library. While it stops, it logs each of its closed
    /// channels as an error.
    pub fn ignore_raft_library(&self) {
        state::change(|filters| filters.levels.ignores_raft_library = true);
    }
}

/// The async runtime cancels the tasks of the Raft library if the server ends during its start.
impl Drop for Log {
    fn drop(&mut self) {
        self.ignore_raft_library();
        flush();
    }
}

/// Prints the error that ends a server to standard error. Waits only briefly for a stalled reader.
pub fn print_fatal(text: &str) {
    standard_error::write(format!("{text}\n").as_bytes());
    standard_error::flush(FLUSH_MAX);
}

/// Blocks until the queued lines are written, but at most for [`FLUSH_MAX`] for each output.
pub fn flush() {
    flush_file();
    standard_error::flush(FLUSH_MAX);
}

fn flush_file() {
    let queue = state::file().as_ref().map(|file| Arc::clone(&file.queue));
    if let Some(queue) = queue {
        queue.flush(FLUSH_MAX);
    }
}

/// Starts the thread of the log file, if the settings name a file. Only this thread uses the disk.
fn start_file(settings: LogFileSettings) -> Option<Queue> {
    settings.path.as_ref()?;

    // The thread opens the file when it gets its first line, and discards that line.
    let mut file: Option<LogFile> = None;
    let started = Queue::start("the log file", move |line| {
        match &mut file {
            Some(file) => file.write(line),
            None => file = LogFile::new(settings.clone()),
        }
        if let Some(error) = file.as_mut().and_then(LogFile::take_problem) {
            log_file_problem(&error);
        }
    });
    let queue = started.inspect_err(|error| log_file_problem(&error.to_string())).ok()?;

    // This empty line makes the thread open the file now.
    queue.push(b"");
    Some(queue)
}

fn log_file_problem(error: &str) {
    tracing::error!(
        %error,
        "cannot write or rotate the log file; standard error still gets all lines. Check \
         log_file, the permissions of its folder, and the free disk space"
    );
}
