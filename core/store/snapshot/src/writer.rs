//! Writes snapshot archives.

use std::{
    fs::File,
    io::{BufWriter, Seek, Write},
    time::SystemTime,
};

use bytes::Bytes;
use crypto::hash::Sha256;
use flate2::{Compression, Crc, write::GzEncoder};
use prost::Message;
use serde_json::json;

use crate::{
    CHECKSUMS, META, NamedFile, Result, SEALED_CHECKSUMS, STATE, StoredEntry, VERSION, checksums,
    tar,
};

/// Size of a snapshot's `meta.json`, in bytes. Spaces fill it.
const META_BYTES: usize = tar::BLOCK;
/// Uncompressed size of the first part of a snapshot archive: a tar header, `meta.json`, and the
/// header of `state.bin`.
const FRONT_BYTES: u16 = 3 * 512;
/// Header of a gzip file without a name and time.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// Start of a deflate block that is the last one and has no compression.
const LAST_STORED_BLOCK: u8 = 1;
/// Number of bytes that [`gzip_uncompressed`] adds to its content: the gzip header, 5 bytes that
/// start the deflate block, and a trailer of 8 bytes.
const GZIP_OVERHEAD: usize = GZIP_HEADER.len() + 5 + 8;

/// Writes the entries of a snapshot.
///
/// The beginning of an archive contains the size of all entries, which is known only at the end. So
/// the beginning is a gzip file of its own with a fixed length, and is written last. Decompressors
/// treat consecutive gzip files as one.
pub struct Writer {
    output: GzEncoder<BufWriter<NamedFile<File>>>,
    index: u64,
    term: u64,
    /// Creation time of the snapshot, in seconds since 1970.
    now: u64,
    /// Size of the entries written so far, which becomes the size of `state.bin`.
    bytes: u64,
    hash: Sha256,
}

/// A snapshot archive that has all entries, but no encrypted checksums yet.
pub struct PendingArchive {
    output: GzEncoder<BufWriter<NamedFile<File>>>,
    now: u64,
    /// The beginning of the archive, which replaces the zeros that [`Writer::new`] has written.
    front: Vec<u8>,
    checksums: String,
}

impl Writer {
    /// Begins a snapshot archive in an empty file. `index` and `term` are those of the last write.
    pub fn new(file: File, index: u64, term: u64) -> Result<Self> {
        // The zeros reserve the space for the beginning of the archive.
        let mut output = BufWriter::new(NamedFile(file));
        output.write_all(&[0; GZIP_OVERHEAD + FRONT_BYTES as usize])?;

        // The values are encrypted, so better compression would save little.
        let output = GzEncoder::new(output, Compression::fast());
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let now = now.unwrap_or_default().as_secs();
        Ok(Self { output, index, term, now, bytes: 0, hash: Sha256::new() })
    }

    /// Adds a storage entry to the snapshot. The keys must be in ascending order.
    pub fn add(&mut self, key: String, value: Bytes) -> Result<()> {
        let message = StoredEntry { key, value }.encode_length_delimited_to_vec();
        self.hash.update(&message);
        self.bytes += message.len() as u64;
        Ok(self.output.write_all(&message)?)
    }

    /// Ends the snapshot's list of entries, and computes the checksums.
    pub fn end(self) -> Result<PendingArchive> {
        let Self { mut output, index, term, now, bytes, hash } = self;
        write_padding(&mut output, bytes)?;

        let meta = encode_meta(index, term, bytes);
        let [of_meta, of_state] = checksums(&crypto::sha256(&meta), &hash.finish());

        let meta_header = tar::header(META, META_BYTES as u64, now)?;
        let state_header = tar::header(STATE, bytes, now)?;
        let front = gzip_uncompressed(&[meta_header, meta, state_header].concat());
        Ok(PendingArchive { output, now, front, checksums: format!("{of_meta}\n{of_state}\n") })
    }
}

impl PendingArchive {
    /// Returns the snapshot's checksums that the seal must encrypt.
    pub fn checksums(&self) -> &str {
        &self.checksums
    }

    /// Completes the snapshot archive with the encrypted checksums. Returns the file, positioned at
    /// its start.
    pub fn finish(self, sealed: &[u8]) -> Result<File> {
        let Self { mut output, now, front, checksums } = self;
        write_file(&mut output, CHECKSUMS, checksums.as_bytes(), now)?;
        write_file(&mut output, SEALED_CHECKSUMS, sealed, now)?;

        // Two empty blocks end a tar archive.
        output.write_all(&[0; 2 * tar::BLOCK])?;
        // Completes the compressed part, and then overwrites the reserved space at the start of the
        // file.
        let mut file = output.finish()?.into_inner().map_err(|error| error.into_error())?;

        file.0.rewind()?;
        file.write_all(&front)?;
        file.0.rewind()?;
        Ok(file.0)
    }
}

/// Returns the content of `meta.json`, which is [`META_BYTES`] long.
fn encode_meta(index: u64, term: u64, bytes: u64) -> Vec<u8> {
    let meta = json!({
        "Version": VERSION,
        "ID": "bolt-snapshot",
        "Index": index,
        "Term": term,
        "Peers": null,
        "Configuration": { "Servers": [] },
        "ConfigurationIndex": 0,
        "Size": bytes,
    });
    format!("{:<width$}\n", meta.to_string(), width = META_BYTES - 1).into_bytes()
}

/// Writes a file of the tar archive: its header, its content and its padding.
fn write_file(output: &mut impl Write, name: &str, content: &[u8], modified: u64) -> Result<()> {
    let size = content.len() as u64;
    output.write_all(&tar::header(name, size, modified)?)?;
    output.write_all(content)?;
    write_padding(output, size)
}

/// Writes zeros after a file of this size, up to the next tar header.
fn write_padding(output: &mut impl Write, size: u64) -> Result<()> {
    let zeros = vec![0; usize::try_from(tar::padding(size)).unwrap_or(0)];
    Ok(output.write_all(&zeros)?)
}

/// Wraps `content`, which must be [`FRONT_BYTES`] long, in a gzip file without compression.
fn gzip_uncompressed(content: &[u8]) -> Vec<u8> {
    let mut crc = Crc::new();
    crc.update(content);

    // The block has its length, the complement of its length, and the content.
    let mut file = GZIP_HEADER.to_vec();
    file.push(LAST_STORED_BLOCK);
    file.extend(FRONT_BYTES.to_le_bytes());
    file.extend((!FRONT_BYTES).to_le_bytes());
    file.extend(content);

    // The gzip trailer has the checksum and the size of the content.
    file.extend(crc.sum().to_le_bytes());
    file.extend(u32::from(FRONT_BYTES).to_le_bytes());
    file
}
