//! The log file and its rotation. The names of the files are those of Vault.

use std::{
    ffi::OsString,
    fs::{self, File, Metadata},
    io::{self, Write},
    os::unix::{
        ffi::OsStrExt,
        fs::{MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use config::LogFileSettings;
use rustix::fs::OFlags;

#[cfg(test)]
mod tests;

/// Name of the log file if `log_file` is a folder.
const DEFAULT_NAME: &str = "vault.log";
const DEFAULT_DURATION: Duration = Duration::from_hours(24);
/// Number of digits of the time in the name of a rotated file, in nanoseconds since 1970.
const TIME_DIGITS: usize = 19;

/// A log file, which is opened when a line needs it.
pub(super) struct LogFile {
    path: PathBuf,
    settings: LogFileSettings,
    /// The open file. It is `None` after a rotation, and after a failure to open the file.
    open: Option<OpenFile>,
    /// Whether the last write or rotation has failed.
    is_failing: bool,
    /// Description of a failure that is not logged yet.
    problem: Option<String>,
}

struct OpenFile {
    file: File,
    /// Device and inode of the file.
    identity: (u64, u64),
    /// Time at which the file was opened. The age for a rotation counts from here.
    since: Instant,
}

impl LogFile {
    /// Opens the log file, if the settings name one. After a failure, each line tries again.
    pub(super) fn new(settings: LogFileSettings) -> Option<Self> {
        let path = file_path(settings.path.as_deref()?);
        let mut file = Self { path, settings, open: None, is_failing: false, problem: None };
        let opened = file.append(b"").and_then(|()| file.prune());
        file.record(opened);
        Some(file)
    }

    /// Appends a line, after a rotation if one is due. A failed rotation does not lose the line.
    pub(super) fn write(&mut self, line: &[u8]) {
        let rotated = self.rotate_if_due();
        let written = self.append(line);
        self.record(written.and(rotated));
    }

    /// Returns the description of a failure. Further failures have none until a write succeeds.
    pub(super) fn take_problem(&mut self) -> Option<String> {
        self.problem.take()
    }

    /// Notes the result of a write. Only the first of consecutive failures becomes a problem to
    /// log.
    fn record(&mut self, result: io::Result<()>) {
        if let (Err(error), false) = (&result, self.is_failing) {
            self.problem = Some(format!("{}: {error}", self.path.display()));
        }
        self.is_failing = result.is_err();
    }

    /// Writes to the file that has the path now. The open one may have been deleted or renamed.
    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        let current = fs::metadata(&self.path).ok().map(|metadata| identity(&metadata));
        let open = match self.open.take().filter(|open| Some(open.identity) == current) {
            Some(open) => open,
            None => open(&self.path)?,
        };
        self.open.insert(open).file.write_all(line)
    }

    /// Renames the file if it is too old or too large. The next line then creates a new file.
    fn rotate_if_due(&mut self) -> io::Result<()> {
        let (Some(open), Ok(metadata)) = (&self.open, fs::symlink_metadata(&self.path)) else {
            return Ok(());
        };

        let duration = self.settings.rotate_duration.filter(|duration| !duration.is_zero());
        let is_old = open.since.elapsed() >= duration.unwrap_or(DEFAULT_DURATION);
        let is_full =
            self.settings.rotate_bytes.is_some_and(|max| max > 0 && metadata.len() >= max);
        // A device, a pipe or a link such as `/dev/stdout` must keep its name.
        if !metadata.is_file() || metadata.len() == 0 || !(is_old || is_full) {
            return Ok(());
        }

        let (mut name, extension) = self.rotated_name();
        name.push(format!("{:0TIME_DIGITS$}", jiff::Timestamp::now().as_nanosecond()));
        name.push(extension);
        fs::rename(&self.path, self.path.with_file_name(name))?;
        self.open = None;
        self.prune()
    }

    /// Returns the parts of a rotated file's name before and after its time.
    fn rotated_name(&self) -> (OsString, OsString) {
        let mut start = self.path.file_stem().unwrap_or_default().to_owned();
        start.push("-");
        let mut end = OsString::from(".");
        end.push(self.path.extension().unwrap_or("log".as_ref()));
        (start, end)
    }

    /// Deletes the oldest rotated files that exceed `log_rotate_max_files`.
    fn prune(&self) -> io::Result<()> {
        let Some(kept) = self.settings.rotate_max_files.filter(|kept| *kept != 0) else {
            return Ok(());
        };

        let (start, end) = self.rotated_name();
        let is_rotated = |name: &OsString| {
            let rest = name.as_bytes().strip_prefix(start.as_bytes());
            let time = rest.and_then(|rest| rest.strip_suffix(end.as_bytes())).unwrap_or_default();
            time.len() == TIME_DIGITS && time.iter().all(u8::is_ascii_digit)
        };

        let entries = fs::read_dir(self.path.with_file_name("."))?.flatten();
        let mut names: Vec<_> = entries.map(|entry| entry.file_name()).filter(is_rotated).collect();
        names.sort();
        // The names sort by their time. A negative `log_rotate_max_files` keeps no file.
        let mut oldest = names.iter().rev().skip(usize::try_from(kept).unwrap_or(0));
        oldest.try_for_each(|name| fs::remove_file(self.path.with_file_name(name)))
    }
}

/// Returns the path of the log file for a value of `log_file`.
fn file_path(given: &Path) -> PathBuf {
    match given.as_os_str().as_bytes().ends_with(b"/") || given.is_dir() {
        true => given.join(DEFAULT_NAME),
        false => given.to_owned(),
    }
}

fn open(path: &Path) -> io::Result<OpenFile> {
    // A pipe that nobody reads must not block the server.
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let file =
        File::options().append(true).create(true).mode(0o600).custom_flags(flags).open(path)?;
    Ok(OpenFile { identity: identity(&file.metadata()?), file, since: Instant::now() })
}

fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
