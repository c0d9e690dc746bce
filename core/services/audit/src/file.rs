//! Audit device that writes to a file, to standard output or to standard error.
//!
//! Writes to a deleted file succeed, but nobody can read them. So the device checks its file before
//! each write, and creates the file again if it was deleted.

use std::{
    fmt::Display,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

pub use self::queue::FileDevice;
use crate::confined::ConfinedPath;

mod queue;
#[cfg(test)]
mod tests;

/// Default mode of a new audit file.
const MODE: u32 = 0o600;
/// Mode bits that an audit file may have.
const READ_AND_WRITE: u32 = 0o666;
/// Time for which a probe waits if the audit file is missing. logrotate may be about to create the
/// next file, and its `create` directive expects that none exists.
const ROTATION_TIME: Duration = Duration::from_millis(250);

/// The open destination of a device. Its methods block.
struct Sink {
    target: Target,
    /// Whether the last write to the audit log failed and may have left an incomplete line.
    has_partial_line: bool,
}

enum Target {
    File(OpenFile),
    Stdout,
    Stderr,
    Discard,
}

struct OpenFile {
    location: Location,
    mode: Option<u32>,
    file: File,
    /// Path of the file, for the log.
    path: PathBuf,
    is_regular: bool,
    /// Whether the file had a name when it was opened. A file behind `/dev/stdout` may have none.
    had_name: bool,
}

/// Where a `file` device writes.
pub(crate) struct Destination {
    pub location: Location,
    /// Mode of the file. With `None`, an existing file keeps its mode.
    pub mode: Option<u32>,
}

/// Destination of an audit device's entries.
#[derive(Clone, Debug)]
pub(crate) enum Location {
    /// An audit file at any path. Only audit devices declared in the server's configuration may use
    /// this.
    Anywhere(PathBuf),
    /// An audit file that must stay below a given folder. For devices that clients enable.
    ConfinedPath(ConfinedPath),
    Stdout,
    Stderr,
    Discard,
}

impl Location {
    /// Parses the option `file_path`: a path, `stdout`, `stderr` or `discard`.
    pub(crate) fn parse(file_path: &str) -> Self {
        match file_path {
            "stdout" => Self::Stdout,
            "stderr" => Self::Stderr,
            "discard" => Self::Discard,
            path => Self::Anywhere(PathBuf::from(path)),
        }
    }

    /// Reports whether the path is a named pipe. A test must not open a pipe, because its reader
    /// would take the closing for the end of the log.
    pub(crate) fn is_pipe(&self) -> bool {
        let Self::Anywhere(path) = self else { return false };
        fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_fifo())
    }

    /// Checks that the audit file can be opened, and creates it if it is missing. An existing file
    /// keeps its mode. Pipes and standard streams pass without a test. Blocks.
    pub(crate) fn probe(&self, mode: Option<u32>) -> io::Result<()> {
        let path = match self {
            Self::Anywhere(path) if !self.is_pipe() => path.clone(),
            Self::ConfinedPath(confined) => confined.full_path(),
            _ => return Ok(()),
        };

        if !path.exists() && path.parent().is_some_and(Path::is_dir) {
            std::thread::sleep(ROTATION_TIME);
        }

        // A probe must not change the mode of an existing file. The owner may always set the mode,
        // so that permission needs no test for a file of this user.
        let mode = match fs::metadata(path) {
            Ok(found) if found.uid() == rustix::process::geteuid().as_raw() => None,
            // The device sets the mode, which can fail for another user's file. Setting the current
            // mode again tests that permission.
            Ok(found) => mode.and(Some(found.mode() & 0o7777)),
            Err(_) => mode,
        };
        self.open(mode).map(drop)
    }

    /// Opens the audit file or the stream.
    fn open(&self, mode: Option<u32>) -> io::Result<Target> {
        let new_mode = mode.unwrap_or(MODE);

        match self {
            Self::Anywhere(path) => self.file_target(open(path, new_mode), path, mode),
            Self::ConfinedPath(confined) => {
                self.file_target(confined.open(new_mode), &confined.full_path(), mode)
            }
            Self::Stdout => Ok(Target::Stdout),
            Self::Stderr => Ok(Target::Stderr),
            Self::Discard => Ok(Target::Discard),
        }
    }

    /// Completes the opening of the audit file at `path`. Any error names that path.
    fn file_target(
        &self,
        opened: io::Result<File>,
        path: &Path,
        mode: Option<u32>,
    ) -> io::Result<Target> {
        match opened.and_then(|file| OpenFile::new(file, self, path, mode)) {
            Ok(file) => Ok(Target::File(file)),
            Err(error) => Err(io::Error::new(
                error.kind(),
                format!("cannot open {}: {error}", path.display()),
            )),
        }
    }
}

impl OpenFile {
    /// Takes a file that was just opened, and sets its mode.
    fn new(file: File, location: &Location, path: &Path, mode: Option<u32>) -> io::Result<Self> {
        let metadata = file.metadata()?;
        let is_regular = metadata.is_file();

        if let Some(mode) = mode
            && is_regular
        {
            // The file may exist with another mode.
            file.set_permissions(fs::Permissions::from_mode(mode))?;
        }

        Ok(Self {
            location: location.clone(),
            mode,
            file,
            path: path.to_owned(),
            is_regular,
            had_name: metadata.nlink() > 0,
        })
    }

    /// Reports whether the file was deleted or replaced. A renamed file still exists. NFS reports a
    /// deletion by another machine as an error.
    fn is_deleted(&self) -> bool {
        self.is_regular
            && self.had_name
            && !self.file.metadata().is_ok_and(|metadata| metadata.nlink() > 0)
    }
}

impl Sink {
    /// Writes the audit entries with one call. After a failed write, the entries start on a new
    /// line.
    fn append(&mut self, entries: &[u8]) -> io::Result<()> {
        self.replace_deleted_file()?;

        let entries: &[u8] =
            if self.has_partial_line { &[b"\n", entries].concat() } else { entries };
        let written = match &mut self.target {
            Target::File(open) => {
                open.file.write_all(entries).map_err(write_error_for(open.path.display()))
            }
            Target::Stdout => write_stdout(entries).map_err(write_error_for("standard output")),
            Target::Stderr => {
                io::stderr().write_all(entries).map_err(write_error_for("standard error"))
            }
            Target::Discard => Ok(()),
        };

        self.has_partial_line = written.is_err();
        written
    }

    /// Creates the audit file again if it was deleted. Fails if that is not possible, because the
    /// next entries would be lost.
    fn replace_deleted_file(&mut self) -> io::Result<()> {
        let path = match &self.target {
            Target::File(open) if open.is_deleted() => open.path.clone(),
            _ => return Ok(()),
        };

        self.reopen().map_err(|error| {
            io::Error::new(error.kind(), format!("the audit file was deleted; {error}"))
        })?;
        tracing::warn!(
            path = %path.display(),
            "the audit file was deleted, so the server has created it again; to rotate the file, \
             rename it and send SIGHUP"
        );
        Ok(())
    }

    fn reopen(&mut self) -> io::Result<()> {
        if let Target::File(open) = &self.target {
            self.target = open.location.open(open.mode)?;
            self.has_partial_line = false;
        }
        Ok(())
    }
}

/// Returns a function that adds the destination to the error of a write.
fn write_error_for(destination: impl Display) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("cannot write to {destination}: {error}"))
}

/// Writes entries to standard output. Under systemd or with `2>&1`, the server's log uses the same
/// socket or pipe. The kernel splits large writes, so the log must wait until the entries are complete.
fn write_stdout(entries: &[u8]) -> io::Result<()> {
    let is_shared = match (rustix::fs::fstat(io::stdout()), rustix::fs::fstat(io::stderr())) {
        (Ok(output), Ok(log)) => (output.st_dev, output.st_ino) == (log.st_dev, log.st_ino),
        _ => false,
    };

    let mut output = io::stdout().lock();
    let _log = is_shared.then(|| io::stderr().lock());
    output.write_all(entries)?;
    output.flush()
}

fn open(path: &Path, mode: u32) -> io::Result<File> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    OpenOptions::new().append(true).create(true).mode(mode).open(path)
}

/// Parses the option `mode`, an octal number. Execute bits are ignored. `0000` means that an
/// existing file keeps its mode.
pub(crate) fn parse_mode(text: &str) -> Result<Option<u32>, String> {
    match text {
        "" => Ok(Some(MODE)),
        text => match u32::from_str_radix(text, 8) {
            Ok(0) => Ok(None),
            Ok(mode) if mode <= 0o7777 => Ok(Some(mode & READ_AND_WRITE)),
            _ => Err(format!("strconv.ParseUint: parsing \"{text}\": invalid syntax")),
        },
    }
}
