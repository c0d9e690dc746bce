//! The file of the test storage `ledger`: a sequence of records, each with its length before it.
//!
//! The file is not synced. Acknowledged writes survive a crash of the instance or the server, but
//! not of the machine.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use plugin_api::{Bytes, Error, ErrorKind, Result, Write};

/// Minimum size at which the storage's file is rewritten without outdated records, in bytes.
const REWRITE_BYTES: u64 = 4 << 20;

/// A record in the ledger storage's file: a batch of writes, a lock change or a write count.
pub(crate) enum Record {
    /// Record with the writes of a storage batch, and the number of writes before them.
    Writes { before: u64, writes: Vec<Write> },
    /// Record that an HA lock was acquired or renewed for this time in milliseconds, or released if
    /// it is 0.
    Lock { key: String, owner: String, ttl_ms: u32 },
    /// Record with the total number of writes before the storage's file was rewritten.
    Written(u64),
}

/// The open file in which the test storage keeps its records.
pub(crate) struct File {
    path: PathBuf,
    file: fs::File,
    length: u64,
    rewrite_at: u64,
}

impl File {
    /// Opens the ledger storage's file in a folder and passes its records to `take`. Deletes an
    /// incomplete record at the end, which was never acknowledged.
    pub(crate) fn open(folder: &Path, mut take: impl FnMut(Record)) -> Result<Self> {
        let path = folder.join("ledger");
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(failed(&error)),
        };
        let mut rest = bytes.as_slice();
        while let Some((body, next)) = part(rest) {
            let corrupt =
                || Error::new(ErrorKind::Corrupt, "a record of the ledger cannot be decoded");
            take(Record::decode(body).ok_or_else(corrupt)?);
            rest = next;
        }
        let length = (bytes.len() - rest.len()) as u64;
        let file = fs::OpenOptions::new().append(true).create(true).open(&path);
        let file = file.map_err(|error| failed(&error))?;
        file.set_len(length).map_err(|error| failed(&error))?;
        Ok(Self { path, file, length, rewrite_at: REWRITE_BYTES.max(length * 2) })
    }

    pub(crate) fn append(&mut self, record: &Record) -> Result<()> {
        let bytes = record.encode();
        self.file.write_all(&bytes).map_err(|error| failed(&error).maybe_applied())?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    pub(crate) fn is_long(&self) -> bool {
        self.length > self.rewrite_at
    }

    /// Replaces the test storage's file by one with these records.
    pub(crate) fn rewrite(&mut self, records: &[Record]) -> Result<()> {
        let new = self.path.with_extension("new");
        let bytes: Vec<u8> = records.iter().flat_map(Record::encode).collect();
        let written = fs::write(&new, &bytes).and_then(|()| fs::rename(&new, &self.path));
        let file = written.and_then(|()| fs::OpenOptions::new().append(true).open(&self.path));
        self.file = file.map_err(|error| failed(&error).maybe_applied())?;
        self.length = bytes.len() as u64;
        self.rewrite_at = REWRITE_BYTES.max(self.length * 2);
        Ok(())
    }
}

fn failed(error: &io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("the file of the ledger: {error}"))
}

// === impl Record ===

impl Record {
    fn encode(&self) -> Vec<u8> {
        let mut body = Vec::new();
        match self {
            Self::Writes { before, writes } => {
                body.push(b'w');
                push(&mut body, &before.to_le_bytes());
                for write in writes {
                    push(&mut body, write.key().as_bytes());
                    match write {
                        Write::Put(_, value) => push(&mut body, &[b"=", &value[..]].concat()),
                        Write::Delete(_) => push(&mut body, b""),
                    }
                }
            }
            Self::Lock { key, owner, ttl_ms } => {
                body.push(b'l');
                push(&mut body, key.as_bytes());
                push(&mut body, owner.as_bytes());
                push(&mut body, &ttl_ms.to_le_bytes());
            }
            Self::Written(written) => {
                body.push(b'n');
                push(&mut body, &written.to_le_bytes());
            }
        }
        let mut whole = Vec::with_capacity(body.len() + 4);
        push(&mut whole, &body);
        whole
    }

    fn decode(body: &[u8]) -> Option<Self> {
        let (kind, mut rest) = body.split_first()?;
        let mut next = || {
            let (found, after) = part(rest)?;
            rest = after;
            Some(found)
        };
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).ok();
        let number = |bytes: &[u8]| Some(u64::from_le_bytes(bytes.try_into().ok()?));
        match kind {
            b'w' => {
                let (before, mut writes) = (number(next()?)?, Vec::new());
                while let Some(key) = next() {
                    writes.push(match next()?.split_first() {
                        Some((_mark, value)) => Write::Put(text(key)?, Bytes::from(value.to_vec())),
                        None => Write::Delete(text(key)?),
                    });
                }
                Some(Self::Writes { before, writes })
            }
            b'l' => {
                let (key, owner) = (text(next()?)?, text(next()?)?);
                let ttl_ms = u32::from_le_bytes(next()?.try_into().ok()?);
                Some(Self::Lock { key, owner, ttl_ms })
            }
            b'n' => Some(Self::Written(number(next()?)?)),
            _ => None,
        }
    }
}

/// Appends a byte string with its length before it.
fn push(to: &mut Vec<u8>, bytes: &[u8]) {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    to.extend_from_slice(&length.to_le_bytes());
    to.extend_from_slice(bytes);
}

/// Reads a length-prefixed byte string. Returns the string and the remaining bytes, or `None` if
/// the string is incomplete.
fn part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}
