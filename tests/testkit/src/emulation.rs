//! Starts the emulations of AWS and Azure.

use std::{
    io::{BufRead, BufReader},
    path::PathBuf,
    process::{Command, Stdio},
};

use crate::{process::KillOnDrop, repository, target};

const MISSING: &str =
    "the emulation needs Python and some of its packages; install them with: tests/run tools";

/// A running emulation of a cloud service. Dropping it ends its process.
pub struct Emulation {
    _process: KillOnDrop,
    port: u16,
}

impl Emulation {
    /// Starts a Python program of this repository, which prints its port. `program` is its path in
    /// the repository.
    pub fn start(program: &str, arguments: &[&str]) -> Self {
        let mut process = Command::new(python())
            .arg(repository().join(program))
            .args(arguments)
            // An emulation in a `static` is never dropped. It ends when this pipe is closed.
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect(MISSING);
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Self { port: line.trim().parse().expect(MISSING), _process: KillOnDrop(process) }
    }

    /// Returns the emulated service's address, as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}

/// Returns the Python program with the packages that `tests/run tools` has installed in cargo's
/// target folder.
pub fn python() -> PathBuf {
    let python = target().join("venv/bin/python");
    if python.exists() { python } else { PathBuf::from("python3") }
}
