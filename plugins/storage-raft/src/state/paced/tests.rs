//! Tests of the database file that is synced in steps.

use std::{
    fs::File,
    io,
    sync::{Arc, atomic::Ordering},
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend, backends::FileBackend};

use super::{PacedFile, SLOW_STEP};
use crate::state::{CACHE_BYTES, State, StateError};

const PAGE: [u8; 4096] = [7; 4096];

/// A disk that only counts the written pages.
#[derive(Clone, Debug, Default)]
struct Disk(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    unsynced: usize,
    /// Number of pages of each sync, also of the failed ones.
    syncs: Vec<usize>,
    sync_time: Duration,
    fails: bool,
}

impl StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(0)
    }

    fn read(&self, _: u64, _: &mut [u8]) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Err(BackendError::Unsupported)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let Counts { unsynced, syncs, sync_time, fails } = &mut *self.0.lock();
        thread::sleep(*sync_time);
        syncs.push(std::mem::take(unsynced));
        if *fails { Err(io::Error::other("bad sector").into()) } else { Ok(()) }
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        self.0.lock().unsynced += 1;
        Ok(())
    }
}

fn write(file: &PacedFile<Disk>, pages: usize) -> Result<(), BackendError> {
    (0..pages).try_for_each(|_| file.write(0, &PAGE))
}

#[test]
fn steps_grow_on_a_slow_disk_and_shrink_on_a_fast_one() {
    let disk = Disk::default();
    let file = PacedFile::new(disk.clone(), 2 * PAGE.len(), Arc::default());
    disk.0.lock().sync_time = SLOW_STEP;
    write(&file, 15).unwrap();
    file.sync_data().unwrap();
    assert_eq!(disk.0.lock().syncs, [2, 4, 8, 1]);

    *disk.0.lock() = Counts::default();
    write(&file, 1_000).unwrap();
    // On a busy machine, some of these syncs are slow, too.
    assert_eq!(disk.0.lock().syncs.iter().min(), Some(&2));
}

#[test]
fn an_urgent_checkpoint_has_no_steps() {
    let disk = Disk::default();
    let file = PacedFile::new(disk.clone(), 2 * PAGE.len(), Arc::default());
    file.is_urgent.store(true, Ordering::Relaxed);
    write(&file, 9).unwrap();
    file.is_urgent.store(false, Ordering::Relaxed);
    write(&file, 1).unwrap();
    assert_eq!(disk.0.lock().syncs, [10]);
}

#[test]
fn a_failed_step_fails_the_commit_without_another_sync() {
    let disk = Disk::default();
    let file = PacedFile::new(disk.clone(), 2 * PAGE.len(), Arc::default());
    disk.0.lock().fails = true;
    write(&file, 2).unwrap_err();
    disk.0.lock().fails = false;
    let error = file.sync_data().unwrap_err().to_string();
    assert!(error.contains("bad sector"), "{error}");
    assert_eq!(disk.0.lock().syncs, [2]);
}

#[test]
fn an_open_database_is_locked() {
    let folder = tempfile::tempdir().unwrap();
    let state = State::open(folder.path()).unwrap();
    let open_again = || {
        let file = File::options().read(true).write(true).open(folder.path().join("state.redb"));
        State::with_backend(FileBackend::new(file.unwrap()), CACHE_BYTES)
    };
    assert!(matches!(open_again(), Err(StateError::InUse)));
    drop(state);
    open_again().unwrap();
}
