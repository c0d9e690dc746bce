//! Reads and checks snapshot archives.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek, Take},
};

use bytes::Bytes;
use crypto::hash::Sha256;
use flate2::read::MultiGzDecoder;
use plugin_api::key::check_key;
use prost::Message;
use serde::Deserialize;

use crate::{
    CHECKSUMS, Error, META, NamedFile, Result, SEALED_CHECKSUMS, STATE, StoredEntry, VERSION,
    checksums,
    tar::{self, FileHeader},
};

/// Maximum size of a storage entry in a snapshot, in bytes.
const ENTRY_BYTES_MAX: u64 = 32 << 20;
/// Maximum size in bytes of each file in a snapshot archive, except `state.bin`.
const SMALL_BYTES_MAX: u64 = 64 << 10;
/// Maximum ratio of a snapshot's sizes after and before decompression. Encrypted data hardly
/// shrinks, so a larger ratio means that the archive is an attack on the disk of the server.
const EXPANSION_MAX: u64 = 100;

/// Number of bytes of a file that [`check_start`] needs.
pub const START_BYTES: u64 = 64 << 10;

/// Information about a snapshot whose checksums are correct.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Summary {
    /// Index of the last write in the snapshot.
    pub index: u64,
    /// Term of the last write in the snapshot.
    pub term: u64,
    /// Size of all storage entries in the snapshot, in bytes.
    pub bytes: u64,
    /// Number of storage entries in the snapshot.
    pub entries: u64,
    /// The snapshot's checksums, encrypted by the seal. Empty if there are none.
    pub sealed: Vec<u8>,
    pub(crate) checksums: [String; 2],
}

/// The fields of `meta.json` that the reader uses.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Meta {
    #[serde(default)]
    version: u64,
    index: u64,
    term: u64,
}

/// The result of reading a snapshot's `state.bin`.
struct StateSummary {
    entries: u64,
    hash: Sha256,
}

/// Reader that computes the checksum of everything that is read.
struct HashingReader<R> {
    input: Take<R>,
    hash: Sha256,
}

/// Checks that the first bytes of a file are those of a snapshot archive, in any format version.
pub fn check_start(start: &[u8]) -> Result<()> {
    read_header(&mut MultiGzDecoder::new(start), META).map(drop)
}

/// Reads a snapshot archive from its beginning to its end, and passes each entry to `take`. The
/// entries are valid only if this succeeds, because the checksums are at the end.
pub fn read(archive: &File, mut take: impl FnMut(String, Bytes) -> Result<()>) -> Result<Summary> {
    read_any_keys(archive, |key, value| {
        check_key(&key).map_err(|error| Error::Invalid(error.to_string()))?;
        take(key, value)
    })
}

/// Works like [`read`], but also accepts keys that only Vault can store, such as `a//b`.
pub fn read_any_keys(
    mut archive: &File,
    mut take: impl FnMut(String, Bytes) -> Result<()>,
) -> Result<Summary> {
    let bytes_max = archive.metadata()?.len().saturating_mul(EXPANSION_MAX);
    archive.rewind()?;
    let mut input = BufReader::new(MultiGzDecoder::new(BufReader::new(NamedFile(archive))));

    let meta = read_small_file(&mut input, META)?;
    let Meta { index, term, .. } = parse_meta(&meta)?;

    let bytes = read_header(&mut input, STATE)?;
    if bytes > bytes_max {
        let reason = format!("it expands to more than {EXPANSION_MAX} times its size");
        return Err(Error::Invalid(reason));
    }
    let StateSummary { entries, hash } = read_entries(input.by_ref().take(bytes), &mut take)?;
    let checksums = checksums(&crypto::sha256(&meta), &hash.finish());
    skip(&mut input, tar::padding(bytes))?;

    let listed = read_small_file(&mut input, CHECKSUMS)?;
    let sealed = read_sealed_checksums(&mut input)?;
    // Reads the blocks that end the archive, because only then does the decompressor notice a
    // truncated file.
    skip(&mut input, SMALL_BYTES_MAX)?;

    let summary = Summary { index, term, bytes, entries, sealed, checksums };
    if summary.has_checksums(&listed) {
        Ok(summary)
    } else {
        Err(Error::invalid("its checksums do not match its content"))
    }
}

impl Summary {
    /// Reports whether a text lists the checksums of this snapshot, in any order. Compare the
    /// decrypted text of [`sealed`](Self::sealed) with this method.
    pub fn has_checksums(&self, text: &[u8]) -> bool {
        let text = String::from_utf8_lossy(text);
        text.lines().count() == self.checksums.len()
            && self.checksums.iter().all(|wanted| text.lines().any(|line| line == wanted))
    }
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.hash.update(buffer.get(..count).unwrap_or_default());
        Ok(count)
    }
}

/// Parses a snapshot's `meta.json`. Fails if the snapshot has a newer format.
fn parse_meta(content: &[u8]) -> Result<Meta> {
    let meta: Meta = serde_json::from_slice(content)
        .map_err(|error| Error::Invalid(format!("{META} is malformed: {error}")))?;
    if meta.version > VERSION {
        return Err(Error::Newer(meta.version));
    }
    Ok(meta)
}

/// Reads the content of `state.bin`, and passes each entry to `take`.
fn read_entries(
    input: Take<impl Read>,
    mut take: impl FnMut(String, Bytes) -> Result<()>,
) -> Result<StateSummary> {
    let mut state = HashingReader { input, hash: Sha256::new() };
    let mut entries = 0;
    let mut last_key = String::new();

    while state.input.limit() > 0 {
        let StoredEntry { key, value } = read_entry(&mut state)?;
        if key <= last_key {
            return Err(Error::invalid("its storage entries are not in key order"));
        }

        last_key.clone_from(&key);
        take(key, value)?;
        entries += 1;
    }
    Ok(StateSummary { entries, hash: state.hash })
}

/// Reads the optional last file of the archive. Returns no bytes if the archive ends without it.
fn read_sealed_checksums(input: &mut impl Read) -> Result<Vec<u8>> {
    match tar::next_file(input)? {
        None => Ok(Vec::new()),
        Some(FileHeader { name, size }) if name == SEALED_CHECKSUMS => read_content(input, size),
        Some(FileHeader { name, .. }) => Err(Error::Invalid(format!("unexpected file {name:?}"))),
    }
}

/// Reads the header of a file in the archive, which must have this name. Returns its size.
fn read_header(input: &mut impl Read, name: &str) -> Result<u64> {
    match tar::next_file(input)? {
        Some(header) if header.name == name => Ok(header.size),
        _ => Err(Error::Invalid(format!("the file {name} is missing in the archive"))),
    }
}

fn read_small_file(input: &mut impl Read, name: &str) -> Result<Vec<u8>> {
    let size = read_header(input, name)?;
    read_content(input, size)
}

/// Reads the content of a small file in the snapshot archive.
fn read_content(input: &mut impl Read, size: u64) -> Result<Vec<u8>> {
    if size > SMALL_BYTES_MAX {
        return Err(Error::invalid("a metadata or checksum file in the archive is too large"));
    }
    let content = read_bytes(input, size)?;
    skip(input, tar::padding(size))?;
    Ok(content)
}

fn read_entry(input: &mut impl Read) -> Result<StoredEntry> {
    let size = read_varint(input)?;
    if size > ENTRY_BYTES_MAX {
        return Err(Error::invalid("a storage entry in the archive is too large"));
    }

    let message = read_bytes(input, size)?;
    StoredEntry::decode(Bytes::from(message))
        .map_err(|error| Error::Invalid(format!("a storage entry is malformed: {error}")))
}

/// Reads the length of a snapshot entry, which is a varint with 7 bits in each byte.
fn read_varint(input: &mut impl Read) -> Result<u64> {
    let mut length = 0;
    for shift in (0..64).step_by(7) {
        let mut byte = [0];
        input.read_exact(&mut byte)?;
        let [byte] = byte;

        length |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(length);
        }
    }
    Err(Error::invalid("the length field of a storage entry is malformed"))
}

/// Reads exactly `size` bytes. The buffer grows with the data, so a false size reserves no memory.
fn read_bytes(input: &mut impl Read, size: u64) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    input.take(size).read_to_end(&mut content)?;
    if content.len() as u64 == size { Ok(content) } else { Err(Error::Incomplete) }
}

/// Discards up to `size` bytes. An earlier end of the input is no error.
fn skip(input: &mut impl Read, size: u64) -> Result<()> {
    io::copy(&mut input.take(size), &mut io::sink())?;
    Ok(())
}
