//! Reads the commands of the guides that set up a cluster.
//!
//! A comment `# ends with: …` or `# fails, …` after a command states its result.

use super::{TRIAL, machines::Mode};
use crate::page::{Page, Step};

const GUIDES: [&str; 2] = ["docs/clusters/high-availability.md", "docs/clusters/two-nodes.md"];
const REFERENCE: &str = "docs/reference/clusters/setup.md";
/// The reference's section with the table of replacements for machines without systemd.
const REPLACEMENTS: &str = "Without root or systemd";

pub(super) fn headings() -> Vec<String> {
    GUIDES.map(Page::read).iter().flat_map(Page::headings).collect()
}

/// Returns the commands of a section, as a reader runs them on this kind of machine.
pub(super) fn steps(heading: &str, mode: Mode) -> Vec<Step> {
    let mut guides = Vec::from(GUIDES.map(Page::read));
    guides.retain(|guide| guide.headings().iter().any(|found| found == heading));
    assert!(!guides.is_empty(), "no guide has the section {heading:?}");
    let adapt = |step: Step| match mode == Mode::Plain && heading != TRIAL {
        true => Step { command: without_systemd(step.command), ..step },
        false => step,
    };
    guides.iter().flat_map(|guide| guide.steps(heading)).map(adapt).collect()
}

/// Applies the reference's table of replacements to a command.
pub(super) fn without_systemd(mut command: String) -> String {
    for row in Page::read(REFERENCE).lines(REPLACEMENTS) {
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
