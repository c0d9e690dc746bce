//! Raft log segments: their names, their files, and positions in them.

use std::{
    io,
    path::PathBuf,
    time::{Duration, Instant},
};

use bytes::Bytes;

use crate::{
    disk::{Disk, File},
    log::error::LogError,
};

/// Number of zero bytes of a new log segment that are synced at once. A larger number would delay
/// the writer, which uses the same disk.
const ZEROS_PER_SYNC: usize = 128 << 10;
/// Duration of a sync above which the rest of a new log segment is synced at once. On a throttled
/// disk, the many small syncs would take minutes.
const SMALL_SYNC_MAX: Duration = Duration::from_millis(200);
/// Number of zero bytes of a new log segment that are written at once. Linux caches a file in units
/// as large as its first writes, and a small change in a large unit takes longer to sync.
const ZEROS_PER_WRITE: usize = 16 << 10;

/// The ID of a Raft log segment, which is also its file name. All checksums in the segment cover
/// the ID. So data of another segment is never valid, even if the file system returns old blocks.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct SegmentId {
    /// Sequence number of the Raft log segment. The first segment has the number 1.
    pub(super) number: u32,
    /// Random number that distinguishes the files of this Raft log from those of other logs.
    pub(super) seed: u64,
}

impl SegmentId {
    pub(super) fn file_name(self) -> String {
        format!("{:08}-{:016x}.log", self.number, self.seed)
    }

    /// Parses the file name of a Raft log segment. Returns `None` for any other name.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (number, seed) = name.strip_suffix(".log")?.split_once('-')?;
        let number = number.parse().ok()?;
        let seed = u64::from_str_radix(seed, 16).ok()?;

        // The parsers also accept other spellings, such as a number without leading zeros.
        let id = Self { number, seed };
        (id.file_name() == name).then_some(id)
    }
}

/// An open segment: one file of the Raft log.
pub(super) struct Segment {
    pub(super) id: SegmentId,
    pub(super) path: PathBuf,
    file: Box<dyn File>,
}

impl Segment {
    pub(super) fn open(disk: &dyn Disk, id: SegmentId) -> Result<Self, LogError> {
        let name = id.file_name();
        let path = disk.path(&name);
        match disk.open(&name) {
            Ok(file) => Ok(Self { id, path, file }),
            Err(error) => Err(LogError::io("open", path, error)),
        }
    }

    /// Creates a Raft log segment that contains only zeros. Calls `pause` between two syncs.
    pub(super) fn allocate(
        disk: &dyn Disk,
        id: SegmentId,
        size: usize,
        pause: impl Fn(),
    ) -> Result<Self, LogError> {
        let name = id.file_name();
        let path = disk.path(&name);
        match create_zeroed_file(disk, &name, size, &pause) {
            Ok(file) => Ok(Self { id, path, file }),
            Err(error) => {
                // Removing the incomplete file frees its space for other files.
                disk.remove(&name).ok();
                Err(LogError::io("allocate", path, error))
            }
        }
    }

    pub(super) fn read_all(&self) -> Result<Bytes, LogError> {
        let size = self.file.size().map_err(|error| self.failed("read", error))?;
        self.read(0, size as usize)
    }

    pub(super) fn read(&self, offset: usize, length: usize) -> Result<Bytes, LogError> {
        let bytes = self.file.read(offset as u64, length);
        bytes.map(Bytes::from).map_err(|error| self.failed("read", error))
    }

    /// Writes and syncs bytes of a log segment. After an error, the file must not be written again:
    /// the kernel may have dropped the data, so that the next sync would succeed although the data
    /// is lost.
    pub(super) fn write(&self, offset: usize, bytes: &[u8]) -> Result<(), LogError> {
        self.file.write(offset as u64, bytes).map_err(|error| self.failed("write", error))?;
        self.file.sync().map_err(|error| self.failed("sync", error))
    }

    /// Returns the error for damaged data at an offset of this Raft log segment.
    pub(super) fn damaged(&self, offset: usize) -> LogError {
        LogError::Damaged { file: self.path.clone(), offset: offset as u64 }
    }

    fn failed(&self, operation: &'static str, error: io::Error) -> LogError {
        LogError::io(operation, self.path.clone(), error)
    }
}

/// Creates a file of zeros, and makes its content and its name durable.
fn create_zeroed_file(
    disk: &dyn Disk,
    name: &str,
    size: usize,
    pause: &impl Fn(),
) -> io::Result<Box<dyn File>> {
    let file = disk.create(name)?;
    // Other programs must not take the space during the pauses. A start on a full disk deletes the
    // unused segment, and needs its space to open the database.
    file.reserve(size as u64);

    let zeros = vec![0; size.min(ZEROS_PER_WRITE)];
    // While the disk is fast, the zeros are synced in small steps with pauses between them.
    let mut is_fast = true;
    for offset in (0..size).step_by(zeros.len()) {
        if is_fast && offset > 0 && offset.is_multiple_of(ZEROS_PER_SYNC) {
            let start = Instant::now();
            file.sync()?;
            is_fast = start.elapsed() < SMALL_SYNC_MAX;
            pause();
        }
        file.write(offset as u64, &zeros)?;
    }

    file.sync()?;
    disk.sync()?;
    Ok(file)
}

/// A position in the Raft log's files: a segment and a byte offset.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Position {
    /// Number of the Raft log segment that contains the position.
    pub(super) segment: u32,
    /// Offset in the Raft log segment, in bytes.
    pub(super) offset: u32,
}

/// The location of a record in the Raft log's files.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordLocation {
    pub(super) start: Position,
    pub(super) length: u32,
}

impl RecordLocation {
    /// Returns the byte offset in the log segment at which the record ends.
    pub(super) fn end(&self) -> usize {
        self.start.offset as usize + self.length as usize
    }
}
