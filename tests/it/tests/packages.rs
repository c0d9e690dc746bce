//! Tests of the packages and their parts: notifications to systemd, completions and the man page.

mod contents;
mod installed;
mod notify;
mod shell;

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use crate::support::{binary, repository};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Runs a command that must succeed, and returns its standard output.
fn run(command: &mut Command) -> String {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}; tests/run installs the programs"));
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {}\n{text}\n{errors}", output.status);
    text
}

/// Runs a bash script that must succeed in a folder, and returns its standard output.
fn bash(folder: &Path, script: &str) -> String {
    run(Command::new("bash").args(["-e", "-o", "pipefail", "-c", script]).current_dir(folder))
}

/// Returns the command that builds packages of the tested binary into a folder, with fast compression.
fn build(output: &Path) -> Command {
    let mut command = build_compressed(output);
    command.arg("--fast");
    command
}

/// Returns the command that builds packages as users get them.
fn build_compressed(output: &Path) -> Command {
    let mut command = Command::new(repository().join("config/package/build"));
    command.arg("--binary").arg(binary()).arg("--output").arg(output);
    command
}

/// Returns the path of a script in `tests/it/packages`.
fn script(name: &str) -> PathBuf {
    repository().join("tests/it/packages").join(name)
}
