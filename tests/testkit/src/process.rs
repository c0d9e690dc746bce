//! Helpers that isolate child processes and kill them when a test ends.

use std::{
    env,
    ffi::OsStr,
    process::{Child, Command},
};

/// Returns a command that inherits only `PATH`. `HOME` is a missing directory, so the CLI finds no
/// stored token. If `HOME` were unset, the CLI would take the home directory from the user database.
pub fn isolated(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("HOME", "/nonexistent").env("PATH", env::var_os("PATH").unwrap());
    command
}

/// A child process that is killed on drop. If the test itself is killed, `tests/tools/reaper.c`
/// ends the process.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
