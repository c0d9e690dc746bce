//! The launcher: two processes between the server and a plugin. Both run the server's own binary,
//! and each is called a *step*.
//!
//! The first is the `supervisor`. It reads a [`LaunchOrder`] from its input, and then one deadline
//! per line. It freezes the plugin after a deadline, so a paused server leaves no plugin at work.
//! It kills the plugin when the input ends.
//!
//! The second is the supervisor's child (`start`). It checks the program, confines itself, and
//! becomes the plugin.

#[cfg(target_os = "linux")]
mod files;
#[cfg(target_os = "linux")]
mod start;
#[cfg(target_os = "linux")]
mod supervisor;
#[cfg(target_os = "linux")]
mod system_calls;

use std::{
    fs::File,
    io::{self, Read, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The first argument of both steps.
pub const LAUNCHER: &str = "plugin-launcher";
/// Path of the running program. It stays valid after an upgrade has replaced the file.
pub(crate) const OWN_PROGRAM: &str = "/proc/self/exe";
/// Start of the line with which a step reports why the plugin does not run.
pub(crate) const CAUSE: &str = "strongroom-launcher: ";
/// Exit code of a step that has reported a cause.
const REFUSED: u8 = 125;
/// Maximum size of a program.
const PROGRAM_BYTES_MAX: u64 = 1 << 30;

/// The settings for host names that other programs replace while a plugin runs.
pub(crate) const RESOLVER_FILES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];
/// Folders that contain only such settings. A plugin may read all their files, also later ones.
pub(crate) const RESOLVER_FOLDERS: [&str; 2] = ["/run/systemd/resolve", "/run/resolvconf"];

/// The clock of deadlines, which also runs while the machine is suspended.
#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// What the launcher runs.
#[derive(Deserialize, Serialize)]
pub(crate) struct LaunchOrder {
    pub(crate) path: PathBuf,
    pub(crate) sha256: String,
    pub(crate) args: Vec<String>,
    /// The whole environment. A later variable replaces an earlier one.
    pub(crate) env: Vec<(String, String)>,
    /// Folder for the sockets and temporary files. The supervisor deletes it.
    pub(crate) folder: PathBuf,
    pub(crate) memory_bytes: u64,
    /// `None` for a trusted plugin.
    pub(crate) confinement: Option<Confinement>,
}

/// What a confined plugin may use.
#[derive(Deserialize, Serialize)]
pub(crate) struct Confinement {
    /// The TCP ports to which it may connect, or `None` for all.
    pub(crate) ports: Option<Vec<u16>>,
    /// The folders that the plugin may read, each with a flag that also permits writes.
    pub(crate) folders: Vec<(PathBuf, bool)>,
}

impl Confinement {
    /// Reports whether the plugin may connect to at least one TCP port.
    pub(crate) fn has_network(&self) -> bool {
        self.ports.as_ref().is_none_or(|ports| !ports.is_empty())
    }
}

/// Runs a step of the launcher, and returns its exit code. `words` follow [`LAUNCHER`].
///
/// The supervisor gets no further argument. Its child gets the supervisor's process ID.
pub fn launch(words: &[String]) -> u8 {
    #[cfg(target_os = "linux")]
    let result = match words {
        [] => supervisor::run(),
        [parent, ..] => start::run(parent),
    };
    #[cfg(not(target_os = "linux"))]
    let result: Result<(), String> = Err(format!("external plugins need Linux {words:?}"));
    let Err(cause) = result else { return 0 };
    // The plugin may have left a line unfinished. If this fails, the server has ended.
    let _ = io::stderr().write_all(format!("\n{CAUSE}{cause}\n").as_bytes());
    REFUSED
}

/// Returns a warning if this kernel lets a confined plugin do more than a current kernel does.
///
/// Call it only after a confined plugin has started. Otherwise a filter of system calls may kill the
/// process that asks for Landlock.
pub fn confinement_gaps() -> Option<String> {
    #[cfg(target_os = "linux")]
    {
        files::gaps()
    }
    #[cfg(not(target_os = "linux"))]
    None
}

/// Returns the time on the clock of deadlines.
pub(crate) fn now() -> Duration {
    let time = clock_gettime(CLOCK);
    Duration::from_secs(time.tv_sec.unsigned_abs())
        + Duration::from_nanos(time.tv_nsec.unsigned_abs())
}

/// Checks that the folders of grants exist.
pub(crate) fn check_folders(folders: &[(PathBuf, bool)]) -> Result<(), String> {
    match folders.iter().find(|(path, _)| !path.exists()) {
        Some((path, _)) => {
            Err(format!("{} does not exist; correct its grant \"dir\"", path.display()))
        }
        None => Ok(()),
    }
}

/// Opens the file of a program.
pub(crate) fn open_program(path: &Path) -> Result<io::Take<File>, String> {
    let unreadable = |error| format!("cannot read {}: {error}", path.display());
    // Opening a pipe would block until there is a writer.
    match path.metadata().map_err(unreadable)? {
        found if found.is_file() && found.len() <= PROGRAM_BYTES_MAX => {
            Ok(File::open(path).map_err(unreadable)?.take(PROGRAM_BYTES_MAX))
        }
        _ => Err(format!("{} is not a file of at most {PROGRAM_BYTES_MAX} bytes", path.display())),
    }
}

/// Returns the SHA-256 digest of a program's file. Blocks.
pub fn digest_of(path: &Path) -> Result<String, String> {
    digest(open_program(path)?, path)
}

fn digest(mut content: impl Read, path: &Path) -> Result<String, String> {
    let mut hash = crypto::hash::Sha256::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        match content.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => hash.update(buffer.get(..count).unwrap_or_default()),
            Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
        }
    }
    Ok(hex::encode(hash.finish()))
}

/// Checks the digest of a program's content. `path` is for the error.
pub(crate) fn check_digest(content: impl Read, path: &Path, wanted: &str) -> Result<(), String> {
    match digest(content, path)? {
        found if found == wanted => Ok(()),
        found => Err(format!(
            "{} has the digest {found}, not {wanted}; restore the file, or correct sha256",
            path.display()
        )),
    }
}
