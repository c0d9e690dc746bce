//! Decides whether a command's output has arrived. Output that was not written is a failure.
//!
//! Printing never stops a command halfway. This module remembers the first error, and [`finish`]
//! reports it when the command ends. A command whose output cannot be requested again calls
//! [`check`] before its request.
//!
//! The harm of a failed write depends on the [`Content`], which a command names with [`declare`].

mod descriptor;
mod offer;

use std::{
    io::{self, ErrorKind},
    mem,
    sync::{LazyLock, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub use self::descriptor::{is_closed, is_null};
use crate::{
    args::Args,
    failure::{Failure, Outcome},
    out, pairs,
};

static STATE: LazyLock<Mutex<State>> = LazyLock::new(Mutex::default);

/// What a command prints, ordered by the harm that its loss does.
#[derive(Clone, Copy, Default, Eq, PartialEq, PartialOrd)]
pub enum Content {
    /// Output that can be requested again. The reader of a pipe may end early, as `head` does.
    #[default]
    Repeatable,
    /// A secret that can be issued again, such as a token. A pipe that takes none of it is a failure.
    Secret,
    /// A secret that nobody can issue again. After a failure, the terminal offers it.
    OnlyCopy,
    /// The only copy of unseal keys or recovery keys.
    Keys,
}

#[derive(Default)]
struct State {
    content: Content,
    /// All text that was printed as `OnlyCopy` or `Keys`. [`finish`] offers it on the terminal
    /// after a failure.
    only_copy: String,
    /// The first write error.
    error: Option<io::Error>,
    is_non_interactive: bool,
    /// Whether [`finish`] has reported an error.
    has_failed: bool,
}

impl Content {
    /// Returns the space that a file must have for this output, in bytes.
    fn space(self) -> u64 {
        if self == Self::Keys { 32 << 10 } else { 1 << 10 }
    }

    /// Returns how long to wait for the reader of a pipe to read. The wait is limited, because some
    /// programs read only after this process has ended.
    fn reader_time(self) -> Duration {
        Duration::from_millis(if self == Self::Keys { 2000 } else { 100 })
    }

    /// Converts a write error to its message. A closed pipe is no error for repeatable output.
    fn describe_loss(self, result: io::Result<()>) -> Result<(), String> {
        let Err(error) = result else { return Ok(()) };
        if self == Self::Repeatable && error.kind() == ErrorKind::BrokenPipe {
            return Ok(());
        }

        Err(format!("Cannot print to {}: {}", descriptor::name(), pairs::cause(&error)))
    }
}

impl State {
    /// Returns a message if a write has failed. For an only copy, a successful write is not enough,
    /// so this also checks that the text has reached the disk or the reader.
    fn confirm(&mut self) -> Result<(), String> {
        let written = match self.error.take() {
            Some(error) => Err(error),
            None => Ok(()),
        };
        if self.only_copy.is_empty() {
            return self.content.describe_loss(written);
        }

        let await_delivery = |()| {
            descriptor::await_delivery(self.only_copy.len() as u64, self.content.reader_time())
        };
        self.content.describe_loss(written.and_then(await_delivery))
    }
}

fn state() -> MutexGuard<'static, State> {
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Writes text to standard output. After an error it writes nothing, so the output has no gaps.
pub(crate) fn write(text: &str) {
    let mut state = state();
    if state.content >= Content::OnlyCopy {
        state.only_copy.push_str(text);
    }

    let mut rest = text.as_bytes();
    if state.error.is_none() {
        state.error = descriptor::write_all(&mut rest).err();
    }

    // The reader has taken a part of the secret. It may now close the pipe early, as `grep -q`
    // does, without causing a failure.
    if state.content == Content::Secret && rest.len() < text.len() {
        state.content = Content::Repeatable;
    }
}

/// Declares what the command prints next. An earlier declaration of greater harm remains.
pub fn declare(content: Content) {
    let mut state = state();
    if content >= Content::OnlyCopy && state.content < Content::OnlyCopy && is_null() {
        out::warning("WARNING! Standard output is closed or /dev/null, so the result is lost.");
    }

    if content > state.content {
        state.content = content;
    }
}

/// Works like [`declare`], and fails if standard output cannot take the content. Writes no byte.
pub fn check(args: &Args, content: Content) -> Outcome {
    // With these flags, the command only prints its request.
    if args.prints_requests() {
        return Ok(());
    }

    let earlier = state().error.take();
    let tested = match earlier {
        Some(error) => Err(error),
        None => descriptor::probe(content.space()),
    };
    content.describe_loss(tested).map_err(|problem| {
        Failure::Local(format!(
            "{problem}. Nothing was changed. Send the output elsewhere, and run the command again."
        ))
    })?;

    declare(content);
    state().is_non_interactive = args.flags.is("non-interactive");
    Ok(())
}

/// Returns a message unless all output so far has arrived. Later output counts as repeatable.
pub fn confirm() -> Result<(), String> {
    mem::take(&mut *state()).confirm()
}

/// Works like [`confirm`], but prints the error, and offers the only copy of a secret on the
/// terminal. After a failure, all later calls fail too.
pub fn finish() -> Outcome {
    let mut ended = mem::take(&mut *state());
    if let Err(problem) = ended.confirm() {
        out::error(&format!(
            "{problem}. The output is incomplete, but any change has taken effect."
        ));

        if !ended.only_copy.is_empty()
            && (ended.is_non_interactive || !offer::on_terminal(&ended.only_copy))
        {
            out::error("The output contains keys or secrets, which nobody has received.");
        }
    } else if !ended.has_failed {
        return Ok(());
    }

    state().has_failed = true;
    Err(Failure::Exit(1))
}
