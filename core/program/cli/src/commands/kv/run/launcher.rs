//! Starts the program of `run -watch` so that Linux kills it if `run` is killed.
//!
//! Only the new process itself can ask for that, and code between `fork` and `exec` needs `unsafe`.
//! So `run` starts its own binary, which asks for the signal and then becomes the program.

use std::{
    env, io,
    os::unix::process::{CommandExt, parent_id},
    process::{self, Command},
};

use rustix::process::Pid;
use terminal::{Args, out, pairs};

use super::variables::{self, Changes};

/// The hidden command. Its arguments are the ID of its parent, and the program's command line.
pub(crate) const NAME: &str = "__run";
/// The exit codes of a shell for a program that cannot be executed, and for a missing one.
const CANNOT_EXECUTE: u8 = 126;
const NOT_FOUND: u8 = 127;

/// Starts the program. It is killed when the calling thread ends.
pub(super) fn start(args: &Args, changes: &Changes) -> io::Result<Pid> {
    command(args, changes, process::id())?.spawn().map(|child| Pid::from_child(&child))
}

/// Fails if no process can start with this environment, for example because it is too large.
pub(super) fn try_out(args: &Args, changes: &Changes) -> io::Result<()> {
    // No parent has this ID, so the launcher ends without running the program.
    command(args, changes, u32::MAX)?.status().map(drop)
}

fn command(args: &Args, changes: &Changes, parent: u32) -> io::Result<Command> {
    // This link still works after an upgrade has replaced the binary.
    let own = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { env::current_exe()? };
    let mut command = Command::new(own);
    variables::apply(command.arg(NAME).arg(parent.to_string()).args(args.rest(0)), changes);
    Ok(command)
}

/// Runs the hidden command. Returns an exit code only if the program does not start.
pub(crate) fn launch(words: &[String]) -> u8 {
    let [parent, program, arguments @ ..] = words else { return CANNOT_EXECUTE };

    #[cfg(target_os = "linux")]
    if let Err(error) =
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
    {
        return report(program, &error.into());
    }

    // The signal never comes if the parent has ended already.
    if parent_id().to_string() != *parent {
        return CANNOT_EXECUTE;
    }
    report(program, &Command::new(program).args(arguments).exec())
}

/// Prints why a program does not start, and returns the exit code.
pub(super) fn report(program: &str, error: &io::Error) -> u8 {
    out::error(&format!("Cannot run {program}: {}", pairs::cause(error)));
    if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { CANNOT_EXECUTE }
}
