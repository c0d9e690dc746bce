//! Questions and progress, on standard error. Standard output has only the result.

use std::{
    env,
    io::{self, IsTerminal, stderr, stdin},
    sync::atomic::{AtomicUsize, Ordering},
};

use cliclack::{log, termwrap};
use terminal::{Failure, Outcome, out, pasted};

use super::{interrupt, theme::WizardTheme};

/// Columns that the frame takes from each line.
const MARGIN: u16 = 4;

static QUESTIONS_ASKED: AtomicUsize = AtomicUsize::new(0);

/// The conversation with the user.
#[derive(Clone, Copy)]
pub(super) struct Dialog {
    asks: bool,
    /// Whether standard error is a terminal that can redraw lines.
    has_screen: bool,
}

/// One of the answers to a multiple-choice question.
pub(super) struct Choice<'a> {
    /// The answer as a flag gives it.
    pub(super) value: &'a str,
    pub(super) label: &'a str,
    /// Explanation that appears while the choice is selected.
    pub(super) hint: &'a str,
}

/// Returns the error of a run that the user has ended.
pub(super) fn cancelled() -> Failure {
    out::note(interrupt::consequence());
    Failure::Exit(interrupt::EXIT_CODE)
}

impl Dialog {
    /// Begins the dialog. `yes` is the flag `-yes`. Fails if questions can neither be asked nor
    /// skipped.
    pub(super) fn open(yes: bool, is_dry_run: bool) -> Outcome<Self> {
        let is_dumb = env::var_os("TERM").is_some_and(|name| name == "dumb");
        let has_screen = stderr().is_terminal() && !is_dumb;
        let dialog = Self { asks: !yes && has_screen && stdin().is_terminal(), has_screen };
        if !dialog.asks && !yes && !is_dry_run {
            return Err(Failure::local(
                "There is no terminal for the questions; run the command in one, or give the \
                 answers as flags or with -answers=FILE, and add -yes.",
            ));
        }
        if has_screen {
            cliclack::set_theme(WizardTheme);
            drop(cliclack::intro("Strongroom setup"));
        }
        Ok(dialog)
    }

    /// Reports whether the wizard asks the questions that have no answer yet.
    pub(super) fn asks(self) -> bool {
        self.asks
    }

    /// Returns the number of questions so far.
    pub(super) fn questions_asked(self) -> usize {
        QUESTIONS_ASKED.load(Ordering::Relaxed)
    }

    /// Asks for a line of text. An empty line selects the default.
    pub(super) fn text(self, question: &str, help: &str, default: &str) -> Outcome<String> {
        let input = cliclack::input(prompt(question, help));
        let mut input = match default {
            "" => input.required(false),
            default => input.default_input(default),
        };
        answer(input.interact::<String>()).map(|text| pasted::clean(&text).to_owned())
    }

    /// Asks for a secret, which may be empty, and hides it.
    pub(super) fn secret(self, question: &str, help: &str) -> Outcome<String> {
        answer(cliclack::password(prompt(question, help)).allow_empty().interact())
    }

    /// Asks for one of several choices, and returns its value.
    pub(super) fn choose(
        self,
        question: &str,
        help: &str,
        choices: &[Choice<'_>],
        default: &str,
    ) -> Outcome<String> {
        let mut select = cliclack::select(prompt(question, help));
        for choice in choices {
            select = select.item(choice.value.to_owned(), choice.label, choice.hint);
        }
        answer(select.initial_value(default.to_owned()).interact())
    }

    pub(super) fn confirm(self, question: &str, help: &str, default: bool) -> Outcome<bool> {
        answer(cliclack::confirm(prompt(question, help)).initial_value(default).interact())
    }

    /// Asks until the user types yes or no, so that a stray Enter decides nothing.
    pub(super) fn confirm_in_words(self, question: &str, help: &str) -> Outcome<bool> {
        loop {
            match self.text(question, help, "")?.to_lowercase().as_str() {
                "yes" | "y" => return Ok(true),
                "no" | "n" => return Ok(false),
                _ => self.reject("The answer must be yes or no."),
            }
        }
    }

    /// Reports a finished step.
    pub(super) fn step(self, text: &str) {
        self.print("", text, log::step);
    }

    pub(super) fn warn(self, text: &str) {
        self.print("Warning: ", text, log::warning);
    }

    /// Reports a wrong answer, before its question is asked again.
    pub(super) fn reject(self, problem: &str) {
        self.print("", problem, log::error);
    }

    /// Shows a text in a box.
    pub(super) fn note(self, title: &str, text: &str) {
        if self.has_screen {
            drop(cliclack::note(title, text));
        } else {
            out::note(&format!("{title}:\n{text}"));
        }
    }

    /// Shows a spinner while `work` runs. `work` gets a function that says what it waits for.
    pub(super) fn during<T>(self, text: &str, work: impl FnOnce(&(dyn Fn(&str) + Sync)) -> T) -> T {
        if !self.has_screen {
            return work(&|reason| out::note(&format!("{text}: {}", printable(reason))));
        }
        let spinner = cliclack::spinner();
        spinner.start(text);
        let result = work(&|reason| spinner.set_message(wrap(&format!("{text}\n{reason}"))));
        spinner.clear();
        result
    }

    /// Ends the dialog of a successful run.
    pub(super) fn close(self, text: &str) {
        if self.has_screen {
            drop(cliclack::outro(wrap(text).replace('\n', "\n   ")));
            out::note("");
        } else {
            out::note(text);
        }
    }

    /// Ends the dialog before the error is printed.
    pub(super) fn abort(self, failure: &Failure) {
        if self.has_screen && failure.text().is_some() {
            drop(cliclack::outro_cancel("Setup stopped."));
        }
    }

    /// Prints a message. Without a screen, `label` replaces the symbol that `show` prints.
    fn print(self, label: &str, text: &str, show: fn(String) -> io::Result<()>) {
        if self.has_screen {
            drop(show(wrap(text)));
        } else {
            out::note(&format!("{label}{}", printable(text)));
        }
    }
}

/// Returns the text of a prompt. The theme recognizes the help by the empty line before it.
fn prompt(question: &str, help: &str) -> String {
    format!("{}\n\n{}", wrap(question), wrap(help))
}

fn wrap(text: &str) -> String {
    termwrap(&printable(text), MARGIN)
}

/// Removes the control characters of a text that may come from a file or from another machine.
fn printable(text: &str) -> String {
    text.chars().filter(|letter| *letter == '\n' || !letter.is_control()).collect()
}

/// Counts a question as asked, and converts the error of its prompt.
fn answer<T>(result: io::Result<T>) -> Outcome<T> {
    QUESTIONS_ASKED.fetch_add(1, Ordering::Relaxed);
    result.map_err(|error| match error.kind() {
        io::ErrorKind::Interrupted => cancelled(),
        _ => Failure::Local(format!(
            "The input has ended before the last question. {}",
            interrupt::consequence()
        )),
    })
}
