//! Shows on standard error that a long command is working. Bars need a terminal.

use std::{
    fs::File,
    io::{IsTerminal, Seek, stderr},
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread,
    time::Duration,
};

use cliclack::{ProgressBar, Theme};
use client::Report;
use terminal::{out, show::text::printable};

/// Time between two looks at the position in a file.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A line that shows the progress of a command. Dropping it removes the line.
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
    /// Dropping this sender ends the thread that follows a file.
    _following: Option<Sender<()>>,
}

impl Progress {
    /// Shows a text and the elapsed time.
    pub(crate) fn spinner(text: &str) -> Self {
        Self::start(text, "{msg} ({elapsed})", 0)
    }

    /// Shows a bar that is full after `total` steps.
    pub(crate) fn steps(text: &str, total: u64) -> Self {
        Self::start(text, "{msg} {bar:20} {pos}/{len}", total)
    }

    /// Shows how much of a file the command has read.
    pub(crate) fn reading(text: &str, file: &File) -> Self {
        let total = file.metadata().map_or(0, |metadata| metadata.len());
        Self::start(text, "{msg} {bar:20} {bytes}/{total_bytes} ({elapsed})", total).follow(file)
    }

    /// Shows how much the command has written to a file.
    pub(crate) fn writing(text: &str, file: &File) -> Self {
        Self::start(text, "{msg} {bytes} ({elapsed})", 0).follow(file)
    }

    /// Replaces the text.
    pub(crate) fn say(&self, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_message(text);
        }
    }

    /// Replaces the text. Without a terminal, prints it as a line.
    pub(crate) fn report(&self, text: &str) {
        if self.bar.is_some() { self.say(text) } else { out::note(text) }
    }

    /// Returns a function that prints the reports of the server. They replace the bar, which would
    /// erase them.
    pub(crate) fn printer(&self) -> impl Fn(Report<'_>) + Send + Sync + use<> {
        let bar = self.bar.clone();
        move |report| {
            clear(bar.as_ref());

            match report {
                Report::Progress(text) => out::note(&printable(text)),
                Report::Warning(text) => {
                    let lines = Vec::from_iter(text.lines().map(printable));
                    out::warning(&format!("WARNING! {}", lines.join("\n")));
                }
            }
        }
    }

    /// Counts one step.
    pub(crate) fn advance(&self) {
        if let Some(bar) = &self.bar {
            bar.inc(1);
        }
    }

    fn start(text: &str, template: &str, total: u64) -> Self {
        let bar = stderr().is_terminal().then(|| {
            if out::colours_disabled() {
                cliclack::set_theme(WithoutColour);
            }
            let bar = ProgressBar::new(total).with_template(template);
            bar.start(text);
            bar
        });
        Self { bar, _following: None }
    }

    /// Starts a thread that copies the position in a file to the bar. The thread uses a duplicate
    /// of the file descriptor, which shares that position.
    fn follow(mut self, file: &File) -> Self {
        let (Some(bar), Ok(mut file)) = (self.bar.clone(), file.try_clone()) else { return self };

        let (sender, receiver) = mpsc::channel();
        let follow = move || {
            while receiver.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                bar.set_position(file.stream_position().unwrap_or_default());
            }
        };
        self._following = thread::Builder::new().spawn(follow).ok().map(|_| sender);
        self
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        clear(self.bar.as_ref());
    }
}

/// Removes a bar that is still shown.
fn clear(bar: Option<&ProgressBar>) {
    if let Some(bar) = bar
        && !bar.is_finished()
    {
        bar.clear();
    }
}

/// The default theme with a spinner in the colour of the text.
struct WithoutColour;

impl Theme for WithoutColour {
    fn format_progress_start(&self, template: &str, _grouped: bool, _last: bool) -> String {
        format!("{{spinner}}  {template}")
    }
}
