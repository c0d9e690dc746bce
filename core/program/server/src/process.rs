//! Settings of the server's process: locked memory, core dumps, limit of open files, PID file.

mod system;

use std::path::Path;

use config::Config;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use self::system::{forbid_piped_dumps, lock_memory};
use crate::error::{Error, Result};

/// Log target of the warnings about these settings.
pub const LOG_TARGET: &str = module_path!();

/// Keeps secrets out of the swap space and of core dumps, unless the configuration allows them
/// there, and raises the limit of open files. Returns this limit.
///
/// The server starts even if the system refuses a setting; the log then says what to do.
pub(crate) fn prepare(config: &Config) -> u64 {
    if !config.allow_core_dumps {
        forbid_core_dumps();
    }
    if !config.disable_mlock
        && let Err(error) = lock_memory()
    {
        tracing::warn!(
            %error,
            "memory is not locked, so that secrets may get into the swap space. Set \
             LimitMEMLOCK=infinity in the systemd unit, or grant the capability CAP_IPC_LOCK; if \
             the machine has no swap space, or an encrypted one, set disable_mlock = true"
        );
    }
    raise_open_files()
}

/// Keeps secrets out of core dumps and of the swap space, for a command that decrypts data.
pub fn prepare_command(config: &Config) {
    forbid_core_dumps();
    // The first line of this file has the names of the columns.
    let has_swap = || std::fs::read_to_string("/proc/swaps").is_ok_and(|it| it.lines().count() > 1);
    if !config.disable_mlock && lock_memory().is_err() && has_swap() {
        tracing::warn!(
            "memory is not locked, so that secrets may get into the swap space; turn off the swap \
             space, or grant the capability CAP_IPC_LOCK"
        );
    }
    raise_open_files();
}

/// Disables core dumps: the limit applies to files, the flag to dumps that are piped to a program.
fn forbid_core_dumps() {
    let limited = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    if let Err(error) = limited.and_then(|()| forbid_piped_dumps()) {
        tracing::warn!(%error, "cannot disable core dumps; a crash may write secrets to disk");
    }
}

/// Raises the soft limit of open files to the hard limit, and returns it. Systems keep the soft
/// limit low only for programs that use `select`.
fn raise_open_files() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports no hard limit, but may refuse more than this.
    let wanted = limit.maximum.or(Some(10_240)).max(limit.current);
    let current = match setrlimit(Resource::Nofile, Rlimit { current: wanted, ..limit }) {
        Ok(()) => wanted,
        Err(error) => {
            tracing::warn!(%error, "cannot raise the limit of open files; the server accepts fewer connections");
            limit.current
        }
    };
    // `None` means that there is no limit.
    current.unwrap_or(u64::MAX)
}

/// File that contains the process ID. It is removed when this value is dropped.
pub(crate) struct PidFile<'p> {
    path: &'p Path,
}

impl<'p> PidFile<'p> {
    /// Creates the PID file, or overwrites it.
    pub(crate) fn create(path: &'p Path) -> Result<Self> {
        std::fs::write(path, std::process::id().to_string()).map_err(|error| {
            Error::new(format!("cannot write the pid_file {}: {error}", path.display()))
        })?;
        Ok(Self { path })
    }
}

impl Drop for PidFile<'_> {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(self.path) {
            tracing::warn!(
                %error,
                path = %self.path.display(),
                "cannot remove the pid_file; delete it manually"
            );
        }
    }
}

/// Returns the host name of this machine.
pub(crate) fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
