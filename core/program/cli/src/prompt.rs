//! Asks the user for input in the terminal, or reads it from a pipe.

use std::io::{BufRead, IsTerminal, Read, stderr, stdin};

use terminal::{Failure, Outcome, out, pairs};

/// Maximum length of the answer to a confirmation.
const ANSWER_BYTES_MAX: u64 = 4096;

/// Returns the text that a pipe or a file provides as standard input. Returns `None` for a terminal
/// and for an empty text.
pub(crate) fn piped() -> Outcome<Option<String>> {
    if stdin().is_terminal() {
        return Ok(None);
    }
    let text = pairs::read_stdin().map_err(Failure::Local)?;
    Ok(Some(text).filter(|text| !text.trim().is_empty()))
}

/// Asks for a secret and hides it while the user types.
fn hidden(question: &str) -> Result<String, String> {
    out::question(question);
    let answer = if stdin().is_terminal() {
        rpassword::read_password().map_err(|error| error.to_string())
    } else {
        Err("standard input is not a terminal, and provides no text".to_owned())
    };
    out::line("");
    answer.map(|text| text.trim().to_owned())
}

/// Prompts the user for a secret on the terminal. If that is not possible, the error names the
/// secret (`name`) and another way to give it (`alternative`).
pub(crate) fn secret(question: &str, name: &str, alternative: &str) -> Outcome<String> {
    hidden(question).map_err(|error| {
        Failure::local(format!(
            "Cannot read the {name} from the terminal: {error}. Run the command in a terminal, or \
             {alternative}."
        ))
    })
}

/// Fails unless the user types `yes`.
pub(crate) fn confirm() -> Outcome {
    if !types_yes("continue") {
        return Err(Failure::local("The command was not confirmed. Nothing was changed."));
    }
    Ok(())
}

/// Asks the user to confirm an action, and reports whether the answer is `yes`.
pub(crate) fn types_yes(action: &str) -> bool {
    word(&format!("Type \"yes\" to {action}:")) == "yes"
}

/// Reports whether a user can see a question, and answer it.
pub(crate) fn has_terminal() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Asks a question, and returns the answer in lowercase. An unreadable answer is empty.
pub(crate) fn word(question: &str) -> String {
    out::note(question);

    let mut answer = String::new();
    let read = stdin().lock().take(ANSWER_BYTES_MAX).read_line(&mut answer);
    if read.is_ok() { answer.trim().to_ascii_lowercase() } else { String::new() }
}
