//! The loop of `kv copy`, `move`, `import` and `export`, which reports progress and interruptions.
//!
//! The loop stores no state. Each step is atomic, and a repeated command finds its result on the server.

pub(super) mod signals;

use std::{
    io::{IsTerminal, stderr},
    time::{Duration, Instant},
};

use terminal::{
    Args, Flag, Outcome, out,
    show::text::{printable, shell_word},
};

pub(super) const AFTER: &[Flag] =
    &[Flag::text("after", "Resume after this name, as printed by an interrupted run.")];

/// Time between two lines of progress. A bar would erase the output and warnings of the steps.
const INTERVAL_ON_TERMINAL: Duration = Duration::from_secs(1);
const INTERVAL_IN_LOG: Duration = Duration::from_secs(10);

/// The activity of a loop's steps.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Work {
    List,
    Read,
    Write,
}

/// The state of a loop after a step.
#[derive(Default)]
pub(super) struct Position {
    pub(super) done: usize,
    pub(super) remaining: usize,
    /// Name of the last finished item, relative to the command's folder.
    pub(super) last: String,
}

impl Position {
    fn progress(&self, work: Work) -> String {
        let state = match work {
            Work::List => "folders are listed",
            Work::Read => "secrets are read",
            Work::Write => "secrets are done",
        };
        format!("{} of {} {state}.", self.done, self.done + self.remaining)
    }

    /// Returns the message for a command that stops at this position. It tells the user how to
    /// continue.
    fn report(&self, work: Work) -> String {
        let progress = self.progress(work);
        match work {
            Work::List | Work::Read => "Nothing was written. Repeat the command.".to_owned(),
            Work::Write if self.done == 0 => "To continue, repeat the command.".to_owned(),
            Work::Write if self.remaining == 0 => progress,
            Work::Write => {
                let after = shell_word(&printable(&self.last));
                format!("{progress} To continue, repeat the command with -after={after}")
            }
        }
    }
}

/// Calls `step` until nothing remains or a step fails. `step` returns the position after its work.
///
/// A signal ends the process at the next `checkpoint`, so the current step can finish.
pub(super) fn run(work: Work, mut step: impl FnMut() -> Outcome<Position>) -> Outcome {
    let interval = if stderr().is_terminal() { INTERVAL_ON_TERMINAL } else { INTERVAL_IN_LOG };
    let mut shown = Instant::now();
    let mut position = Position::default();
    signals::watch();
    signals::checkpoint(position.report(work));

    loop {
        let outcome = step().map(|next| position = next);
        signals::checkpoint(position.report(work));

        if outcome.is_err() && work == Work::Write && position.done > 0 {
            out::warning(&format!("Stopped by an error. {}\n", position.report(work)));
        }
        if outcome.is_err() || position.remaining == 0 {
            // The position does not apply to a signal that arrives after the loop.
            signals::checkpoint("The output may be incomplete.".to_owned());
            return outcome;
        }

        if shown.elapsed() >= interval {
            out::note(&position.progress(work));
            shown = Instant::now();
        }
    }
}

/// Runs one step for each named secret, and returns the results with their names.
pub(super) fn each<T, R>(
    work: Work,
    secrets: Vec<(String, T)>,
    mut step: impl FnMut(T) -> Outcome<R>,
) -> Outcome<Vec<(String, R)>> {
    let mut secrets = secrets.into_iter();
    let mut results = Vec::new();

    run(work, || {
        let Some((name, secret)) = secrets.next() else { return Ok(Position::default()) };
        results.push((name.clone(), step(secret)?));
        Ok(Position { done: results.len(), remaining: secrets.len(), last: name })
    })?;
    Ok(results)
}

/// Warns if `-after` has left no secret to work on. The command succeeds in that case, so the user
/// would not notice otherwise.
pub(super) fn warn_if_all_skipped(args: &Args, selected: usize) {
    if let Some(after) = args.flags.non_empty("after")
        && selected == 0
    {
        out::warning(&format!(
            "WARNING! No name sorts after {after:?}, so -after skips every secret. Use the value \
             that the interrupted command has printed, or remove the flag."
        ));
    }
}

/// Returns a count with its noun, such as `1 secret`.
pub(super) fn secrets(count: usize) -> String {
    format!("{count} secret{}", if count == 1 { "" } else { "s" })
}
