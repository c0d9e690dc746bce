//! The journal: a write-ahead log with one record per committed group.
//!
//! ```text
//! 0        4096     8192
//! | header | header | record | record | …      the header with the higher generation is valid
//!
//! header: magic 8 · generation 8 · SHA-256 of these fields 32
//! record: generation 8 · number 8 · length 8 · SHA-256 of the body 32 · SHA-256 of these fields 32
//!         · body
//! body:   { kind 1 (0 delete, 1 put) · key length 4 · key [· value length 4 · value] }
//! ```
//!
//! The figures are lengths in bytes, and numbers are big-endian. A checkpoint increases the
//! generation, which makes all records invalid. The file keeps its length, so a sync writes only
//! data.
//!
//! An incomplete record at the end comes from a crash during a write. It was never acknowledged and
//! is ignored. An incomplete record before a complete one means that the disk has lost data.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use bytes::{Buf as _, BufMut as _, Bytes};
use plugin_api::digest;

use crate::{
    FileError,
    engine::{Changes, JOURNAL_BYTES_MAX, folder},
};

#[cfg(test)]
mod tests;

const MAGIC: &[u8; 8] = b"SRJOURN1";
/// Size of a disk block in bytes. Each header has its own block, so that a crash while one is
/// written cannot damage the other.
const BLOCK: usize = 4_096;
const RECORDS_OFFSET: usize = 2 * BLOCK;
const DIGEST: usize = 32;
/// Length of a record's header: three numbers of 8 bytes, and two digests.
const RECORD_HEADER: usize = 24 + 2 * DIGEST;

/// The file storage's journal, open for appending.
pub(crate) struct Journal {
    file: File,
    path: PathBuf,
    generation: u64,
    /// The number of the next journal record.
    number: u64,
    /// File offset of the next journal record.
    end: u64,
}

/// The header of a journal record.
struct RecordHeader {
    number: u64,
    length: usize,
    body_digest: [u8; DIGEST],
}

// === impl Journal ===

impl Journal {
    /// Opens or creates the journal. Returns the records since the last checkpoint. The caller must
    /// apply them before it appends a record.
    pub(crate) fn open(path: &Path) -> Result<(Self, Vec<Changes>), FileError> {
        let failed = |error| FileError::io("read", path, error);
        if !path.try_exists().map_err(failed)? {
            create(path)?;
        }
        Self::read(OpenOptions::new().read(true).write(true).open(path).map_err(failed)?, path)
    }

    /// Returns the records since the last checkpoint, without writing. A missing file has none.
    pub(crate) fn read_unchanged(path: &Path) -> Result<Vec<Changes>, FileError> {
        match File::open(path) {
            Ok(file) => Self::read(file, path).map(|(_, records)| records),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(FileError::io("read", path, error)),
        }
    }

    /// Reads all complete records of the current generation. The returned journal appends after
    /// them.
    fn read(mut file: File, path: &Path) -> Result<(Self, Vec<Changes>), FileError> {
        let failed = |error| FileError::io("read", path, error);
        let mut content = Vec::new();
        file.read_to_end(&mut content).map_err(failed)?;

        let corrupt = |reason| FileError::CorruptJournal { path: path.to_owned(), reason };
        let generation = generation(&content).ok_or_else(|| corrupt("both headers are damaged"))?;
        let mut journal =
            Self { file, path: path.to_owned(), generation, number: 0, end: RECORDS_OFFSET as u64 };

        let mut records = Vec::new();
        let mut rest = content.get(RECORDS_OFFSET..).unwrap_or_default();
        while let Some(header) = record_header(rest, generation)
            && header.number == journal.number
        {
            let after = rest.get(RECORD_HEADER..).unwrap_or_default();
            let (body, next) = after.split_at_checked(header.length).unwrap_or((after, &[]));
            if body.len() != header.length || digest::sha256(body) != header.body_digest {
                break;
            }

            let changes = decode(body).ok_or_else(|| corrupt("a record cannot be decoded"))?;
            records.push(changes);
            journal.number += 1;
            journal.end += (RECORD_HEADER + body.len()) as u64;
            rest = next;
        }

        if has_later_record(rest, generation, journal.number) {
            return Err(corrupt("a record before the last one is damaged"));
        }
        Ok((journal, records))
    }

    /// Writes a journal record. The record is durable after the next [`sync`](Self::sync).
    pub(crate) fn append(&mut self, body: &[u8]) -> Result<(), FileError> {
        let mut record = Vec::with_capacity(RECORD_HEADER + body.len());
        record.put_u64(self.generation);
        record.put_u64(self.number);
        record.put_u64(body.len() as u64);
        record.put_slice(&digest::sha256(body));
        let sum = digest::sha256(&record);
        record.put_slice(&sum);
        record.put_slice(body);

        self.write_at(self.end, &record).map_err(|error| self.failed("write", error))?;
        self.end += record.len() as u64;
        self.number += 1;
        Ok(())
    }

    /// Syncs the journal records to the disk.
    pub(crate) fn sync(&mut self) -> Result<(), FileError> {
        self.file.sync_data().map_err(|error| self.failed("sync", error))
    }

    /// Removes all journal records. The caller must first sync the files that the records change.
    pub(crate) fn clear(&mut self) -> Result<(), FileError> {
        let generation = self.generation + 1;
        // The two headers alternate, so a crash during this write leaves the previous one intact.
        let at = (generation as usize % 2 * BLOCK) as u64;
        self.write_at(at, &header(generation)).map_err(|error| self.failed("write", error))?;
        self.sync()?;

        self.generation = generation;
        self.number = 0;
        self.end = RECORDS_OFFSET as u64;
        Ok(())
    }

    /// Returns the size of the journal records, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.end.saturating_sub(RECORDS_OFFSET as u64)
    }

    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(at))?;
        self.file.write_all(bytes)
    }

    fn failed(&self, operation: &'static str, error: io::Error) -> FileError {
        FileError::io(operation, &self.path, error)
    }
}

/// Encodes the body of a journal record.
pub(crate) fn encode(changes: &Changes) -> Vec<u8> {
    let mut body = Vec::new();
    for (key, value) in changes {
        body.put_u8(u8::from(value.is_some()));
        put_block(&mut body, key.as_bytes());
        if let Some(value) = value {
            put_block(&mut body, value);
        }
    }
    body
}

/// Appends a byte string and its length. The limits of keys and values are far below 4 GiB.
fn put_block(body: &mut Vec<u8>, bytes: &[u8]) {
    body.put_u32(bytes.len() as u32);
    body.put_slice(bytes);
}

fn decode(body: &[u8]) -> Option<Changes> {
    let mut body = Bytes::copy_from_slice(body);
    let mut changes = Changes::new();
    while body.has_remaining() {
        let kind = body.try_get_u8().ok()?;
        let key = String::from_utf8(take_block(&mut body)?.into()).ok()?;
        let value = match kind {
            0 => None,
            1 => Some(take_block(&mut body)?),
            _ => return None,
        };
        changes.insert(key, value);
    }
    Some(changes)
}

fn take_block(body: &mut Bytes) -> Option<Bytes> {
    let length = body.try_get_u32().ok()? as usize;
    (length <= body.len()).then(|| body.split_to(length))
}

/// Creates a journal without records, at its full length.
fn create(path: &Path) -> Result<(), FileError> {
    let mut content = vec![0; RECORDS_OFFSET + JOURNAL_BYTES_MAX as usize];
    if let Some(place) = content.get_mut(BLOCK..BLOCK + header(1).len()) {
        place.copy_from_slice(&header(1));
    }
    let new = path.with_extension("new");
    folder::write_synced(&new, &content)?;
    fs::rename(&new, path).map_err(|error| FileError::io("make", path, error))
}

/// Encodes a header of the file.
fn header(generation: u64) -> Vec<u8> {
    let mut header = MAGIC.to_vec();
    header.put_u64(generation);
    let sum = digest::sha256(&header);
    header.put_slice(&sum);
    header
}

/// Returns the current generation number of the journal, or `None` if both headers are damaged.
fn generation(content: &[u8]) -> Option<u64> {
    let headers = [content.get(..BLOCK), content.get(BLOCK..RECORDS_OFFSET)];
    headers.into_iter().flatten().filter_map(header_generation).max()
}

fn header_generation(block: &[u8]) -> Option<u64> {
    let generation = block.strip_prefix(MAGIC)?.try_get_u64().ok()?;
    block.starts_with(&header(generation)).then_some(generation)
}

/// Returns the header of a journal record, if it is intact and has this generation.
fn record_header(bytes: &[u8], generation: u64) -> Option<RecordHeader> {
    let (mut fields, sum) = bytes.get(..RECORD_HEADER)?.split_at_checked(RECORD_HEADER - DIGEST)?;
    let its_generation = fields.try_get_u64().ok()?;
    let number = fields.try_get_u64().ok()?;
    let length = usize::try_from(fields.try_get_u64().ok()?).ok()?;
    let body_digest = fields.try_into().ok()?;

    let is_intact = digest::sha256(bytes.get(..RECORD_HEADER - DIGEST)?) == *sum;
    if !is_intact || its_generation != generation {
        return None;
    }
    Some(RecordHeader { number, length, body_digest })
}

/// Reports whether the rest of the journal contains a record with a number greater than `number`.
fn has_later_record(rest: &[u8], generation: u64, number: u64) -> bool {
    // Each record begins with its generation, so only these places can start a record.
    let mark = generation.to_be_bytes();
    let mut headers = memchr::memmem::find_iter(rest, &mark)
        .filter_map(|at| record_header(rest.get(at..)?, generation));
    headers.any(|header| header.number > number)
}
