//! A simulated disk in memory that can lose power after every operation.

use std::{
    collections::BTreeMap,
    fmt, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;

use super::{Disk, File};

/// Size of the units that a disk writes completely or not at all.
const SECTOR: usize = 512;

/// A change of the simulated disk. Files have numbers, because a name can belong to several files
/// in turn.
#[derive(Clone)]
pub(crate) enum Operation {
    Create {
        name: String,
        file: usize,
    },
    Remove {
        name: String,
    },
    SyncFolder,
    Write {
        file: usize,
        offset: usize,
        bytes: Vec<u8>,
    },
    SyncFile {
        file: usize,
    },
    /// A simulated failure of a file sync. The kernel drops the unsynced writes, but still returns
    /// them to readers.
    FailSync {
        file: usize,
    },
}

/// The content of the simulated disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Image {
    files: Vec<Content>,
    /// Indexes in `files` by file name, including names that are not synced yet.
    names: BTreeMap<String, usize>,
    synced_names: BTreeMap<String, usize>,
    unsynced_names: Vec<NameChange>,
}

/// The creation or deletion of a file name.
#[derive(Clone, Debug)]
struct NameChange {
    name: String,
    /// Index of the created file, or `None` for a deletion.
    file: Option<usize>,
}

#[derive(Clone, Debug, Default)]
struct Content {
    /// Content of the simulated file as reads see it, including unsynced writes.
    bytes: Vec<u8>,
    synced: Vec<u8>,
    unsynced: Vec<UnsyncedWrite>,
}

#[derive(Clone, Debug)]
struct UnsyncedWrite {
    offset: usize,
    bytes: Vec<u8>,
}

/// A simulated disk that records its operations.
#[derive(Clone, Default)]
pub(crate) struct SimulatedDisk(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    image: Image,
    operations: Vec<Operation>,
    /// Total size of all files at which the simulated disk is full.
    capacity: Option<usize>,
    fails_next_sync: bool,
}

struct SimulatedFile {
    disk: SimulatedDisk,
    file: usize,
}

impl fmt::Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { name, file } => write!(f, "create {name} as file {file}"),
            Self::Remove { name } => write!(f, "remove {name}"),
            Self::SyncFolder => write!(f, "sync the folder"),
            Self::Write { file, offset, bytes } => {
                write!(f, "write {} bytes at {offset} of file {file}", bytes.len())
            }
            Self::SyncFile { file } => write!(f, "sync file {file}"),
            Self::FailSync { file } => write!(f, "fail to sync file {file}"),
        }
    }
}

impl Image {
    pub(crate) fn apply(&mut self, operation: &Operation) {
        match operation {
            Operation::Create { name, file } => {
                self.files.resize_with(file + 1, Content::default);
                self.names.insert(name.clone(), *file);
                self.unsynced_names.push(NameChange { name: name.clone(), file: Some(*file) });
            }
            Operation::Remove { name } => {
                self.names.remove(name);
                self.unsynced_names.push(NameChange { name: name.clone(), file: None });
            }
            Operation::SyncFolder => {
                self.unsynced_names.clear();
                self.synced_names = self.names.clone();
            }
            Operation::Write { file, offset, bytes } => {
                let content = &mut self.files[*file];
                write(&mut content.bytes, *offset, bytes);
                content.unsynced.push(UnsyncedWrite { offset: *offset, bytes: bytes.clone() });
            }
            Operation::SyncFile { file } => {
                let content = &mut self.files[*file];
                for UnsyncedWrite { offset, bytes } in std::mem::take(&mut content.unsynced) {
                    write(&mut content.synced, offset, &bytes);
                }
            }
            Operation::FailSync { file } => self.files[*file].unsynced.clear(),
        }
    }

    /// Reports whether the simulated disk has unsynced changes that a power failure can lose.
    pub(crate) fn has_unsynced(&self) -> bool {
        !self.unsynced_names.is_empty() || self.files.iter().any(|file| !file.unsynced.is_empty())
    }

    /// Returns the simulated disk after a power failure. `is_lost` decides for each unsynced change
    /// of the folder, and then for each unsynced sector, whether it is lost.
    pub(crate) fn after_power_failure(&self, mut is_lost: impl FnMut() -> bool) -> Self {
        let mut names = self.synced_names.clone();
        for NameChange { name, file } in &self.unsynced_names {
            match file {
                _ if is_lost() => (),
                Some(file) => drop(names.insert(name.clone(), *file)),
                None => drop(names.remove(name)),
            }
        }

        let mut files = Vec::new();
        for file in names.values_mut() {
            let bytes = self.files[*file].after_power_failure(&mut is_lost);
            *file = files.len();
            files.push(Content { synced: bytes.clone(), bytes, unsynced: Vec::new() });
        }

        Self { files, synced_names: names.clone(), names, unsynced_names: Vec::new() }
    }

    /// Inverts a bit of a file.
    pub(crate) fn flip(&mut self, file: usize, offset: usize, bit: usize) {
        self.files[file].bytes[offset] ^= 1 << bit;
    }
}

impl Content {
    /// Returns the synced bytes, together with the unsynced sectors that are not lost.
    fn after_power_failure(&self, is_lost: &mut impl FnMut() -> bool) -> Vec<u8> {
        let mut surviving = self.synced.clone();
        for UnsyncedWrite { offset, bytes } in &self.unsynced {
            for sector in sectors(*offset, bytes.len()) {
                if !is_lost() {
                    write(&mut surviving, offset + sector.start, &bytes[sector]);
                }
            }
        }
        surviving
    }
}

/// Splits data at the borders of sectors.
fn sectors(offset: usize, length: usize) -> impl Iterator<Item = Range<usize>> {
    let mut start = 0;
    std::iter::from_fn(move || {
        let end = length.min(start + SECTOR - (offset + start) % SECTOR);
        let sector = std::mem::replace(&mut start, end)..end;
        (!sector.is_empty()).then_some(sector)
    })
}

fn write(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    content.resize(content.len().max(end), 0);
    content[offset..end].copy_from_slice(bytes);
}

impl SimulatedDisk {
    pub(crate) fn new(image: Image) -> Self {
        let disk = Self::default();
        disk.0.lock().image = image;
        disk
    }

    pub(crate) fn image(&self) -> Image {
        self.0.lock().image.clone()
    }

    pub(crate) fn operations(&self) -> Vec<Operation> {
        self.0.lock().operations.clone()
    }

    pub(crate) fn operation_count(&self) -> usize {
        self.0.lock().operations.len()
    }

    pub(crate) fn set_capacity(&self, bytes: Option<usize>) {
        self.0.lock().capacity = bytes;
    }

    pub(crate) fn fail_next_sync(&self) {
        self.0.lock().fails_next_sync = true;
    }

    fn perform(&self, operation: Operation) {
        let mut state = self.0.lock();
        state.image.apply(&operation);
        state.operations.push(operation);
    }
}

impl Disk for SimulatedDisk {
    fn path(&self, name: &str) -> PathBuf {
        Path::new("/simulated").join(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.0.lock().image.names.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn File>> {
        let file = self.0.lock().image.names.get(name).copied();
        let file = file.ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(SimulatedFile { disk: self.clone(), file }))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        let file = self.0.lock().image.files.len();
        self.perform(Operation::Create { name: name.to_owned(), file });
        self.open(name)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.open(name)?;
        self.perform(Operation::Remove { name: name.to_owned() });
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.perform(Operation::SyncFolder);
        Ok(())
    }

    fn free_space(&self) -> io::Result<u64> {
        let state = self.0.lock();
        Ok(state.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used()) as u64))
    }
}

impl File for SimulatedFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.disk.0.lock().image.files[self.file].bytes.len() as u64)
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let state = self.disk.0.lock();
        let bytes = state.image.files[self.file].bytes.get(offset as usize..);
        let bytes = bytes.and_then(|bytes| bytes.get(..length));
        Ok(bytes.ok_or(io::ErrorKind::UnexpectedEof)?.to_vec())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let offset = offset as usize;
        let growth = (offset + bytes.len()).saturating_sub(self.size()? as usize);
        if growth as u64 > self.disk.free_space()? {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.disk.perform(Operation::Write { file: self.file, offset, bytes: bytes.to_vec() });
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if std::mem::take(&mut self.disk.0.lock().fails_next_sync) {
            self.disk.perform(Operation::FailSync { file: self.file });
            return Err(io::Error::other("input/output error"));
        }
        self.disk.perform(Operation::SyncFile { file: self.file });
        Ok(())
    }
}

impl State {
    fn used(&self) -> usize {
        self.image.names.values().map(|file| self.image.files[*file].bytes.len()).sum()
    }
}
