//! Audit device that writes to a file, to standard output or to standard error.
//!
//! Concurrent entries are written together: one request writes all waiting entries with one system
//! call, and the others wait for its result.
//!
//! Writes to a deleted file succeed, but nobody can read them. So the device checks its file before
//! each write, and creates the file again if it was deleted.

use std::{
    collections::HashSet,
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::{Device, confined::ConfinedPath};

#[cfg(test)]
mod tests;

/// Default mode of a new audit file.
const MODE: u32 = 0o600;
/// Mode bits that an audit file may have.
const READ_AND_WRITE: u32 = 0o666;
/// Maximum capacity of the buffer that is reused for the next write to the audit log.
const SPARE_BYTES_MAX: usize = 1 << 20;
/// Size in bytes from which a write to a regular file blocks for a millisecond or more.
const LARGE_BYTES: usize = 1 << 20;
/// Time that a probe gives logrotate to create the next file. Its `create` expects that none exists.
const ROTATION_TIME: Duration = Duration::from_millis(250);

/// Audit device that appends entries to a file or a standard stream.
pub struct FileDevice {
    waiting: Mutex<PendingEntries>,
    sink: tokio::sync::Mutex<Sink>,
}

/// Audit entries that are not written yet.
#[derive(Default)]
struct PendingEntries {
    entries: Vec<u8>,
    /// Number of the last audit entry in the buffer.
    last: u64,
}

struct Sink {
    target: Target,
    /// Empty buffer for the next audit entries, to avoid an allocation.
    spare: Vec<u8>,
    /// Sequence number of the last audit entry that was written or has failed.
    done: u64,
    /// Sequence numbers of audit entries whose write failed, until their requests learn of it.
    failed: HashSet<u64>,
    /// Whether the last write to the audit log failed and may have left an incomplete line.
    torn: bool,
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

    /// Reports whether the path is a named pipe. Its reader would take a trial opening for the end
    /// of the log.
    pub(crate) fn is_pipe(&self) -> bool {
        let Self::Anywhere(path) = self else { return false };
        fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_fifo())
    }

    /// Checks that the audit file can be opened, and keeps the mode of an existing file. Blocks.
    pub(crate) fn probe(&self, mode: Option<u32>) -> io::Result<()> {
        let path = match self {
            Self::Anywhere(path) if !self.is_pipe() => path.clone(),
            Self::ConfinedPath(it) => it.folder.join(&it.path),
            _ => return Ok(()),
        };
        if !path.exists() && path.parent().is_some_and(Path::is_dir) {
            std::thread::sleep(ROTATION_TIME);
        }
        let mode = match fs::metadata(path) {
            Ok(found) if found.uid() == rustix::process::geteuid().as_raw() => None,
            // The device would fail if it may not set the mode of another user's file.
            Ok(found) => mode.and(Some(found.mode() & 0o7777)),
            Err(_) => mode,
        };
        self.open(mode).map(drop)
    }

    /// Opens the audit file or the stream.
    fn open(&self, mode: Option<u32>) -> io::Result<Target> {
        let (file, path) = match self {
            Self::Anywhere(path) => (open(path, mode.unwrap_or(MODE)), path.clone()),
            Self::ConfinedPath(it) => (it.open(mode.unwrap_or(MODE)), it.folder.join(&it.path)),
            Self::Stdout => return Ok(Target::Stdout),
            Self::Stderr => return Ok(Target::Stderr),
            Self::Discard => return Ok(Target::Discard),
        };
        let prepare = |file: File| {
            let metadata = file.metadata()?;
            let is_regular = metadata.is_file();
            if let Some(mode) = mode
                && is_regular
            {
                // The file may exist with another mode.
                file.set_permissions(fs::Permissions::from_mode(mode))?;
            }
            let (location, path, had_name) = (self.clone(), path.clone(), metadata.nlink() > 0);
            Ok(Target::File(OpenFile { location, mode, file, path, is_regular, had_name }))
        };
        file.and_then(prepare).map_err(|error| {
            io::Error::new(error.kind(), format!("cannot open {}: {error}", path.display()))
        })
    }
}

impl OpenFile {
    /// Reports whether the file was deleted or replaced. A renamed file still exists. NFS reports a
    /// deletion by another machine as an error.
    fn is_deleted(&self) -> bool {
        self.is_regular
            && self.had_name
            && !self.file.metadata().is_ok_and(|metadata| metadata.nlink() > 0)
    }
}

impl FileDevice {
    /// Opens the audit device and creates missing folders. `mode` is the mode of the file; with
    /// `None`, an existing file keeps its mode.
    pub(crate) fn open(location: Location, mode: Option<u32>) -> io::Result<Self> {
        let target = location.open(mode)?;
        let sink = Sink { target, spare: Vec::new(), done: 0, failed: HashSet::new(), torn: false };
        Ok(Self { waiting: Mutex::default(), sink: tokio::sync::Mutex::new(sink) })
    }
}

#[async_trait]
impl Device for FileDevice {
    async fn write(&self, entry: &[u8]) -> io::Result<()> {
        let number = {
            let mut waiting = self.waiting.lock();
            waiting.entries.extend_from_slice(entry);
            waiting.last += 1;
            waiting.last
        };
        // Yielding lets other requests add their entries first: with 32 busy clients, one write
        // contains 17 entries. A write for each entry costs as much as formatting the entry.
        tokio::task::yield_now().await;
        let mut sink = self.sink.lock().await;
        if sink.done < number {
            let spare = std::mem::take(&mut sink.spare);
            let (entries, last) = {
                let mut waiting = self.waiting.lock();
                (std::mem::replace(&mut waiting.entries, spare), waiting.last)
            };
            let first = sink.done + 1;
            sink.done = last;
            let written = sink.append(&entries);
            sink.recycle(entries);
            if let Err(error) = written {
                sink.failed.extend((first..=last).filter(|&entry| entry != number));
                return Err(error);
            }
            return Ok(());
        }
        match sink.failed.remove(&number) {
            true => Err(io::Error::other("cannot write the batch that contains this audit entry")),
            false => Ok(()),
        }
    }

    async fn reopen(&self) -> io::Result<()> {
        self.sink.lock().await.reopen()
    }
}

impl Sink {
    /// Writes the audit entries with one call. After a failed write, the entries start on a new
    /// line.
    fn append(&mut self, entries: &[u8]) -> io::Result<()> {
        self.replace_deleted_file()?;
        let entries: &[u8] = if self.torn { &[b"\n", entries].concat() } else { entries };
        let written = match &mut self.target {
            Target::File(OpenFile { file, is_regular: true, .. })
                if entries.len() < LARGE_BYTES =>
            {
                file.write_all(entries)
            }
            Target::File(OpenFile { file, .. }) => write_blocking(file, entries),
            Target::Stdout => write_blocking(io::stdout(), entries),
            Target::Stderr => write_blocking(io::stderr(), entries),
            Target::Discard => Ok(()),
        };
        self.torn = written.is_err();
        written
    }

    /// Keeps the buffer of written audit entries for reuse, unless it is very large.
    fn recycle(&mut self, mut entries: Vec<u8>) {
        if entries.capacity() <= SPARE_BYTES_MAX {
            entries.clear();
            self.spare = entries;
        }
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
            self.torn = false;
        }
        Ok(())
    }
}

/// Writes audit entries to a pipe or a terminal, which blocks for as long as nobody reads from it.
/// Large entries for a regular file block too. Another thread runs the other tasks meanwhile, so that
/// health checks and heartbeats continue.
fn write_blocking(mut stream: impl Write, entries: &[u8]) -> io::Result<()> {
    let mut write = || stream.write_all(entries).and_then(|()| stream.flush());
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(write),
        _ => write(),
    }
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
