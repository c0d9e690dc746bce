//! Reads the commands of a page of the manual, so that tests can run them.
//!
//! `docs/CONTRIBUTING.md` describes the notation of examples.

use std::{
    fs,
    process::{Command, Stdio},
};

use tempfile::TempDir;

use crate::support::{TestServer, binary, repository};

/// A page with the heading and the lines of each section.
pub(crate) struct Page(Vec<(String, Vec<String>)>);

/// One command of a page.
#[derive(Clone, Default)]
pub(crate) struct Step {
    /// The text after `# On`, such as `node-1` or `the active node`.
    pub(crate) place: String,
    pub(crate) command: String,
    /// The comment after the command, or an empty text.
    pub(crate) comment: String,
    /// What the command needs besides a development server, such as `cluster`.
    pub(crate) needs: Option<String>,
    /// Whether `&&` follows the command, so that the next one runs only after its success.
    pub(crate) is_chained: bool,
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

    /// Returns the first code block of a section in this language.
    pub(crate) fn code(&self, heading: &str, language: &str) -> String {
        let section = self.lines(heading).join("\n");
        let (_, rest) = section.split_once(&format!("```{language}\n")).unwrap();
        rest.split_once("```").unwrap().0.to_owned()
    }

    /// Runs all commands of a section, as [`run`] does.
    pub(crate) fn follow(&self, heading: &str, server: &TestServer) -> TempDir {
        let steps = self.steps(heading);
        assert!(!steps.is_empty(), "the section {heading:?} has no commands");
        run(&steps, server)
    }

    /// Returns the commands of the whole page that need only a development server.
    pub(crate) fn basic_steps(&self) -> Vec<Step> {
        self.blocks().into_iter().flatten().filter(|step| step.needs.is_none()).collect()
    }

    /// Returns the commands of each code block of the page.
    pub(crate) fn blocks(&self) -> Vec<Vec<Step>> {
        self.0.iter().flat_map(|(_, lines)| parse(lines)).collect()
    }

    /// Returns the commands of a section.
    pub(crate) fn steps(&self, heading: &str) -> Vec<Step> {
        parse(self.lines(heading)).concat()
    }
}

/// Returns the commands of each `sh` block, and a command that saves each block with a file name.
fn parse(lines: &[String]) -> Vec<Vec<Step>> {
    let mut blocks = Vec::new();
    let mut lines = lines.iter();
    while let Some(line) = lines.next() {
        let Some((indent, info)) = line.split_once("```") else { continue };
        let block = lines.by_ref().map(|line| line.strip_prefix(indent).unwrap_or(line));
        let block: Vec<_> = block.take_while(|line| *line != "```").collect();
        let value = |key| info.split(' ').find_map(|word| word.strip_prefix(key));
        let empty = Step { needs: value("needs=").map(str::to_owned), ..Step::default() };
        if let Some(name) = value("file=") {
            let command = format!("cat >{name} <<'END'\n{}\nEND", block.join("\n"));
            blocks.push(vec![Step { command, ..empty }]);
        } else if info.split(' ').next() == Some("sh") {
            blocks.push(commands(&block, empty));
        }
    }
    blocks
}

/// Returns the commands of a code block, as copies of `template`.
fn commands(block: &[&str], mut template: Step) -> Vec<Step> {
    let (mut steps, mut lines) = (Vec::new(), block.iter().copied());
    while let Some(line) = lines.next() {
        if let Some(machines) = line.strip_prefix("# On ") {
            machines.clone_into(&mut template.place);
        } else if !line.is_empty() && !line.starts_with('#') {
            let mut line = line.to_owned();
            while line.ends_with(['\\', '|']) {
                line = format!("{line}\n{}", lines.next().unwrap());
            }
            let (command, comment) = line.split_once("  # ").unwrap_or((&line, ""));
            template.is_chained = command.trim_end().ends_with(" &&");
            let mut command = command.trim_end().trim_end_matches(" &&").to_owned();
            if command.contains("<<END") || command.contains("<<'END'") {
                let text: Vec<_> = lines.by_ref().take_while(|line| *line != "END").collect();
                command = format!("{command}\n{}\nEND", text.join("\n"));
            }
            steps.push(Step { command, comment: comment.to_owned(), ..template.clone() });
        }
    }
    steps
}

/// Creates a reader's directory, with the token file that a development server writes. Also returns
/// the commands that export the quickstart's variables.
pub(crate) fn home(server: &TestServer) -> (TempDir, String) {
    let home = TempDir::new().unwrap();
    let bin = home.path().join("target/debug");
    fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(binary(), bin.join("strongroom")).unwrap();
    fs::write(home.path().join(".vault-token"), "root").unwrap();
    let steps = Page::read("docs/start/quickstart.md").basic_steps();
    let commands = steps.into_iter().map(|step| step.command);
    let exports: Vec<_> = commands.filter(|command| command.starts_with("export ")).collect();
    (home, exports.join("\n").replace("http://127.0.0.1:8200", &server.url()))
}

/// Runs commands in the shell that the quickstart leaves a reader in. Returns the working directory.
pub(crate) fn run(steps: &[Step], server: &TestServer) -> TempDir {
    const END: &str = "--- end of a step ---";
    let (home, exports) = home(server);
    let mut script = vec![exports];
    for Step { command, comment, .. } in steps {
        script.push(match comment.starts_with("fails: ") {
            true => format!("if {command}\nthen echo 'this step must fail'; exit 1; fi"),
            false => command.clone(),
        });
        script.push(format!("echo '{END}'"));
    }
    let script = script.join("\n").replace("http://127.0.0.1:8200", &server.url());
    let mut shell = Command::new("bash");
    shell.args(["-eu", "-o", "pipefail", "-c", &format!("exec 2>&1\n{script}")]);
    shell.env_clear().env("HOME", home.path()).env("PATH", std::env::var("PATH").unwrap());
    let output = shell.current_dir(home.path()).stdin(Stdio::null()).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let results: Vec<_> = printed.split(END).collect();
    for (number, (Step { command, comment, .. }, printed)) in steps.iter().zip(&results).enumerate()
    {
        assert!(number + 1 < results.len(), "{command}\nstops with: {printed}");
        let expected = ["prints: ", "fails: "].iter().find_map(|start| comment.strip_prefix(start));
        assert!(printed.contains(expected.unwrap_or_default()), "{command}\nprints: {printed}");
    }
    home
}
