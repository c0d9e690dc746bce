//! Prints to standard output and standard error. All commands print through this module, apart from
//! the progress bars of the CLI.
//!
//! Only the write errors of [`stdout`] decide the exit code. Errors of standard error are ignored,
//! because a script must not repeat a successful command only for a lost warning.

use std::{
    env,
    io::{self, IsTerminal, Write as _, stderr},
    sync::{Mutex, PoisonError},
};

use crate::stdout;

const RED: &str = "\u{1b}[31m";
const YELLOW: &str = "\u{1b}[33m";
const PLAIN: &str = "\u{1b}[0m";

/// The warnings since [`hold_warnings`], or `None` if warnings are printed at once.
static HELD: Mutex<Option<Vec<String>>> = Mutex::new(None);

/// Prints a line to standard output.
pub fn line(text: &str) {
    stdout::write(&format!("{text}\n"));
}

/// Prints a single value to standard output. A line end follows only in a terminal, so that files
/// get the exact value.
pub fn value(text: &str) {
    if io::stdout().is_terminal() { line(text) } else { stdout::write(text) }
}

/// Prints a question without a line end.
pub fn question(text: &str) {
    stdout::write(text);
}

/// Prints a note to standard error, even while warnings are held.
pub fn note(text: &str) {
    drop(writeln!(stderr().lock(), "{text}"));
}

/// Prints a warning to standard error, unless warnings are held.
pub fn warning(text: &str) {
    match HELD.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
        Some(held) => held.push(text.to_owned()),
        None => note(&with_colour(YELLOW, text)),
    }
}

/// Keeps later warnings back. They are lost unless [`release_warnings`] follows.
pub fn hold_warnings() {
    HELD.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_default();
}

/// Prints the held warnings, and later ones at once.
pub fn release_warnings() {
    let held = HELD.lock().unwrap_or_else(PoisonError::into_inner).take();
    for text in held.iter().flatten() {
        warning(text);
    }
}

/// Prints an error to standard error.
pub fn error(text: &str) {
    note(&with_colour(RED, text));
}

/// Reports whether the user has disabled colours.
pub fn colours_disabled() -> bool {
    env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
        || client::settings::variable("CLI_NO_COLOR").is_some_and(|value| !value.is_empty())
}

fn with_colour(colour: &str, text: &str) -> String {
    if stderr().is_terminal() && !colours_disabled() {
        format!("{colour}{text}{PLAIN}")
    } else {
        text.to_owned()
    }
}
