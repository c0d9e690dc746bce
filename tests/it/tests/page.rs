//! Reads the commands of a page of the manual, so that tests can run them.
//!
//! A line `# On …` in a code block names the machines for the following commands. A comment after a
//! command states its result.

use std::{
    fs,
    process::{Command, Stdio},
};

use tempfile::TempDir;

use crate::support::{TestServer, binary, repository};

/// A page with the heading and the lines of each section.
pub(crate) struct Page(Vec<(String, Vec<String>)>);

/// One command of a page.
pub(crate) struct Step {
    /// The text after `# On`, such as `node-1` or `the active node`.
    pub(crate) place: String,
    pub(crate) command: String,
    /// The comment after the command, or an empty text.
    pub(crate) comment: String,
}

impl Page {
    /// Reads the page with this path in the repository.
    pub(crate) fn read(path: &str) -> Self {
        let page = fs::read_to_string(repository().join(path)).unwrap();
        let mut sections: Vec<(String, Vec<String>)> = Vec::new();
        for line in page.lines() {
            if line.starts_with("##") || sections.is_empty() {
                sections.push((line.trim_start_matches(['#', ' ']).to_owned(), Vec::new()));
            } else {
                sections.last_mut().unwrap().1.push(line.to_owned());
            }
        }
        Self(sections)
    }

    /// Replaces a text that the page must have, such as an example address.
    pub(crate) fn replace(mut self, from: &str, to: &str) -> Self {
        assert!(self.0.iter().flat_map(|(_, lines)| lines).any(|line| line.contains(from)));
        let lines = self.0.iter_mut().flat_map(|(_, lines)| lines);
        lines.for_each(|line| *line = line.replace(from, to));
        self
    }

    pub(crate) fn headings(&self) -> Vec<String> {
        self.0.iter().map(|(heading, _)| heading.clone()).collect()
    }

    pub(crate) fn lines(&self, heading: &str) -> &[String] {
        let section = self.0.iter().find(|(found, _)| found == heading);
        &section.unwrap_or_else(|| panic!("the page has no section {heading:?}")).1
    }

    /// Runs the commands of a section in one shell, against a development server. Each command must
    /// succeed, and print the text of its comment `# prints: …`. Returns the working folder.
    pub(crate) fn follow(&self, heading: &str, server: &TestServer) -> TempDir {
        const END: &str = "--- end of a step ---";
        let (home, steps) = (TempDir::new().unwrap(), self.steps(heading));
        assert!(!steps.is_empty(), "the section {heading:?} has no commands");
        std::os::unix::fs::symlink(binary(), home.path().join("strongroom")).unwrap();
        let lines: Vec<_> =
            steps.iter().map(|it| format!("{}\necho '{END}'", it.command)).collect();
        let script = format!("exec 2>&1\n{}", lines.join("\n"));
        let path = format!("{}:{}", home.path().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("bash");
        shell.args(["-e", "-o", "pipefail", "-c", &script]).current_dir(home.path());
        shell.env_clear().env("HOME", home.path()).env("PATH", path).stdin(Stdio::null());
        let output = shell.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", "root").output();
        let output = output.unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{printed}");
        for (step, printed) in steps.iter().zip(printed.split(END)) {
            let expected = step.comment.trim().strip_prefix("prints: ").unwrap_or_default();
            assert!(printed.contains(expected), "{} prints {printed}", step.command);
        }
        home
    }

    /// Returns the commands of a section. A code block of the type `text` shows output.
    pub(crate) fn steps(&self, heading: &str) -> Vec<Step> {
        let (mut steps, mut place, mut block) = (Vec::new(), String::new(), None);
        let mut lines = self.lines(heading).iter().map(String::as_str);
        while let Some(line) = lines.next() {
            if let Some(language) = line.strip_prefix("```") {
                block = block.is_none().then_some(language);
                place.clear();
            } else if let Some(machines) = line.strip_prefix("# On ") {
                machines.clone_into(&mut place);
            } else if block.is_some_and(|language| language != "text") && !line.is_empty() {
                let (command, comment) = line.split_once("  # ").unwrap_or((line, ""));
                let mut command = command.trim_end().to_owned();
                if command.ends_with("<<END") {
                    let text: Vec<_> = lines.by_ref().take_while(|line| *line != "END").collect();
                    command = format!("{command}\n{}\nEND", text.join("\n"));
                }
                steps.push(Step { place: place.clone(), command, comment: comment.to_owned() });
            }
        }
        steps
    }
}
