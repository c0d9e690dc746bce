//! Reads the commands of `docs/start/walk-throughs.md`.
//!
//! A comment `# ends with: …` or `# fails, …` after a command states its result.

use super::machines::Mode;
use crate::page::{Page, Step};

const PATH: &str = "docs/start/walk-throughs.md";
/// The section with the table of replacements for machines without systemd.
const REPLACEMENTS: &str = "Without root or systemd";

pub(super) fn headings() -> Vec<String> {
    Page::read(PATH).headings()
}

/// Returns the commands of a section, as a reader runs them on this kind of machine.
pub(super) fn steps(heading: &str, mode: Mode) -> Vec<Step> {
    let page = Page::read(PATH);
    let adapt = |step: Step| match mode {
        Mode::Plain => Step { command: without_systemd(&page, step.command), ..step },
        Mode::Systemd => step,
    };
    page.steps(heading).into_iter().map(adapt).collect()
}

/// Applies the page's table of replacements to a command.
fn without_systemd(page: &Page, mut command: String) -> String {
    for row in page.lines(REPLACEMENTS) {
        if let [_, old, _, new, _] = row.split('`').collect::<Vec<_>>()[..]
            && row.starts_with('|')
        {
            command = command.replace(old, new);
        }
    }
    // These machines share the files of the machine that runs the test.
    let words = ["systemctl", "/etc/", "/var/"];
    assert!(!words.iter().any(|word| command.contains(word)), "no replacement for {command:?}");
    command
}
