//! The shell of an operator who works with one site.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::Value;
use tempfile::TempDir;

use super::site::Site;
use crate::support::binary;

/// A shell in which `strongroom` talks to the last node of a site. At first, the operator is logged
/// in with the root token.
pub(crate) struct Shell {
    home: TempDir,
    /// The working folder, through which the operators of all sites exchange files.
    folder: PathBuf,
    url: String,
}

/// The result of a command.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(super) code: Option<i32>,
    pub(super) out: String,
    pub(crate) err: String,
}

impl Shell {
    pub(crate) fn new(site: &Site, folder: &Path) -> Self {
        let home = TempDir::new().unwrap();
        fs::write(home.path().join(".vault-token"), &site.keys.root_token).unwrap();
        std::os::unix::fs::symlink(binary(), home.path().join("strongroom")).unwrap();
        Self { home, folder: folder.to_owned(), url: site.nodes().last().unwrap().server.url() }
    }

    /// Returns the process for a command line.
    pub(super) fn command(&self, line: &str) -> Command {
        let path = format!("{}:{}", self.home.path().display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-e", "-c", line]).current_dir(&self.folder).stdin(Stdio::null());
        command.env_clear().env("HOME", self.home.path()).env("PATH", path);
        command.env("STRONGROOM_ADDR", &self.url);
        command
    }

    /// Runs a command line. This blocks the thread, so the test needs the runtime `multi_thread`.
    pub(super) fn run(&self, line: &str) -> Ended {
        let output = self.command(line).output().unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        println!("{}$ {line}\n{out}{err}", self.url);
        Ended { code: output.status.code(), out, err }
    }

    /// Runs a command line, and checks its exit code and that it prints these texts. `replication`
    /// at its start stands for `strongroom operator replication`.
    #[track_caller]
    pub(crate) fn check(&self, line: &str, code: i32, texts: &[&str]) -> Ended {
        let prefix = if line.starts_with("replication ") { "strongroom operator " } else { "" };
        let ended = self.run(&format!("{prefix}{line}"));
        assert_eq!(ended.code, Some(code), "{line}\n{ended:#?}");
        for text in texts {
            let is_printed = ended.out.contains(text) || ended.err.contains(text);
            assert!(is_printed, "{line} does not print {text:?}\n{ended:#?}");
        }
        ended
    }

    /// Runs a command line with `-format=json`, and parses its standard output.
    #[track_caller]
    pub(super) fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.check(&format!("{line} -format=json"), code, &[]).out).unwrap()
    }
}
