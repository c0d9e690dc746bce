//! Runs `operator migrate`, and holds it at a chosen point.

use std::{
    fs,
    io::{BufRead, BufReader, Read},
    path::Path,
    process::{ChildStderr, Command, Stdio},
};

use tempfile::TempDir;

use crate::support::{KillOnDrop, binary};

/// Text of the log line for an entry that was written to the destination.
pub(super) const COPIED: &str = " copied \"";
/// Text of the log line for an entry that is the same in both storages.
pub(super) const VERIFIED: &str = " verified \"";

/// The configuration file of a migration.
pub(crate) struct Migration {
    folder: TempDir,
}

/// A migration whose log nobody reads. It blocks when the pipe is full, after about 700 entries.
pub(super) struct Held {
    process: KillOnDrop,
    log: BufReader<ChildStderr>,
}

/// Returns the stanza of a storage in a folder.
pub(crate) fn local(label: &str, path: &Path) -> String {
    format!("storage \"{label}\" {{\n path = {path:?}\n}}\n")
}

impl Migration {
    /// Writes the file. `from` and `to` begin with the `storage` stanza of a server.
    pub(crate) fn new(from: &str, to: &str) -> Self {
        let from = from.replacen("storage", "storage_source", 1);
        let to = to.replacen("storage", "storage_destination", 1);
        let address = crate::support::free_address();
        Self::with_text(format!("{from}{to}cluster_addr = \"https://{address}\"\n"))
    }

    pub(super) fn with_text(text: impl AsRef<[u8]>) -> Self {
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("migrate.hcl"), text).unwrap();
        Self { folder }
    }

    fn command(&self, flags: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", self.folder.path()).current_dir(self.folder.path());
        command.args(["operator", "migrate", "-config=migrate.hcl"]).args(flags);
        command
    }

    /// Runs the command, checks its exit code, and returns its log and its output.
    pub(crate) fn ends_with(&self, code: i32, flags: &[&str]) -> String {
        let output = self.command(flags).output().unwrap();
        let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{text}");
        text
    }

    /// Completes the migration, and returns its log.
    pub(crate) fn succeeds(&self) -> String {
        self.copies(&[], "The source is closed")
    }

    /// Completes a copy that leaves the source open, and returns its log.
    pub(crate) fn keeps_source(&self) -> String {
        self.copies(&["-keep-source"], "The source stays open")
    }

    fn copies(&self, flags: &[&str], advice: &str) -> String {
        let text = self.ends_with(0, flags);
        assert!(text.contains("Success! All of the keys have been migrated."), "{text}");
        assert!(text.contains(advice), "{text}");
        assert!(!text.contains("ERROR"), "{text}");
        text
    }

    pub(super) fn is_refused(&self, reason: &str) {
        let text = self.ends_with(2, &[]);
        assert!(text.contains(reason), "{text}");
    }

    /// Starts the command, and returns when it has logged a line with this text.
    pub(super) fn hold_at(&self, text: &str) -> Held {
        let mut command = self.command(&["-log-level=debug"]);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(child.stderr.take().unwrap());
        let process = KillOnDrop(child);
        let mut line = String::new();
        while !line.contains(text) {
            let last = std::mem::take(&mut line);
            assert!(log.read_line(&mut line).unwrap() > 0, "the migration has ended: {last}");
        }
        Held { process, log }
    }
}

impl Held {
    pub(super) fn kill(mut self) {
        self.process.0.kill().unwrap();
        assert_eq!(self.process.0.wait().unwrap().code(), None, "the migration had ended");
    }

    /// Lets the command continue, and returns its error.
    pub(super) fn fails(mut self) -> String {
        let mut rest = String::new();
        self.log.read_to_string(&mut rest).unwrap();
        assert_eq!(self.process.0.wait().unwrap().code(), Some(2));
        rest.lines().find(|line| line.starts_with("Error migrating")).unwrap().to_owned()
    }
}
