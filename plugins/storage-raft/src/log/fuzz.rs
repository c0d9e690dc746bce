//! Entry point for the fuzzer of the Raft log's recovery.

use std::{io, path::PathBuf, sync::Arc};

use crate::{
    disk::{Disk, File},
    fuzz::{decode_command, entries},
    log::{
        LogStore, Sizes,
        record::{self, HEADER, RecordKind, State},
        segment::SegmentId,
    },
};

const SEGMENT: SegmentId = SegmentId { number: 1, seed: 0 };

/// A disk with one segment, which ignores all changes.
#[derive(Clone)]
struct OneSegment(Arc<[u8]>);

/// Opens a log that consists of this segment: as it is, and with correct checksums.
pub fn log_segment(data: &[u8]) {
    open(data);
    open(&with_correct_checksums(data));
}

/// Corrects the checksums of all records. The fuzzer would hardly ever guess one.
fn with_correct_checksums(data: &[u8]) -> Vec<u8> {
    let mut corrected = data.to_vec();
    let mut rest = corrected.as_mut_slice();
    while let Some(length) = rest.get(4..).and_then(<[u8]>::first_chunk) {
        let length = HEADER + u32::from_le_bytes(*length) as usize;
        let Some((record, next)) = rest.split_at_mut_checked(length) else { break };

        let (sum, covered) = record.split_at_mut(4);
        sum.copy_from_slice(&record::checksum(SEGMENT, covered).to_le_bytes());
        rest = next;
    }
    corrected
}

/// Returns valid inputs for [`log_segment`].
pub fn log_segment_seeds() -> Vec<Vec<u8>> {
    let mut bytes = Vec::new();
    for (group, entry) in (1..).zip(entries()) {
        record::write(&mut bytes, SEGMENT, group, RecordKind::Entry, &entry);
        if group == 4 {
            record::write(&mut bytes, SEGMENT, group, RecordKind::Truncation, &2_u64);
        }
        record::write(&mut bytes, SEGMENT, group, RecordKind::State, &State::default());
    }
    vec![bytes]
}

fn open(data: &[u8]) {
    let sizes = Sizes { segment: data.len(), reserve: 256, cache: 0 };
    if let Ok(opened) = LogStore::open_on(Arc::new(OneSegment(data.into())), sizes)
        && let Ok(entries) = opened.store.select(0..u64::MAX, usize::MAX).read()
    {
        entries.into_iter().for_each(decode_command);
    }
}

impl Disk for OneSegment {
    fn path(&self, name: &str) -> PathBuf {
        name.into()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(vec![SEGMENT.file_name()])
    }

    fn open(&self, _: &str) -> io::Result<Box<dyn File>> {
        Ok(Box::new(self.clone()))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        self.open(name)
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn free_space(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl File for OneSegment {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let bytes = self.0.get(offset as usize..).and_then(|rest| rest.get(..length));
        bytes.map(<[u8]>::to_vec).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
