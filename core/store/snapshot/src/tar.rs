//! The part of the tar format that snapshots use: the headers of regular files.
//!
//! `tar::Archive` would read extended headers of any size into memory, and `tar::Builder` needs the
//! size of a file before its content. So this module takes only the headers from that crate.

use std::io::Read;

use tar::{EntryType, Header, PaxExtensions};

use crate::{Error, Result};

/// Tar block size in bytes. Headers and file contents begin at a multiple of it.
pub(crate) const BLOCK: usize = 512;
/// Maximum size of an extended tar header, in bytes.
const EXTENSION_BYTES_MAX: u64 = 64 << 10;

/// Name and size of a file in a tar archive.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct FileHeader {
    pub(crate) name: String,
    /// Size of the content in bytes, without padding.
    pub(crate) size: u64,
}

/// Returns the tar header of a file. `modified` is in seconds since 1970.
pub(crate) fn header(name: &str, size: u64, modified: u64) -> Result<Vec<u8>> {
    let mut header = Header::new_ustar();
    header.set_path(name)?;
    header.set_entry_type(EntryType::Regular);
    header.set_size(size);
    header.set_mtime(modified);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);

    header.set_cksum();
    Ok(header.as_bytes().to_vec())
}

/// Returns the number of padding bytes between the end of a file with this size and the next tar
/// header.
pub(crate) fn padding(size: u64) -> u64 {
    size.next_multiple_of(BLOCK as u64) - size
}

/// Reads the next tar header. Returns `None` at the end of the archive.
pub(crate) fn next_file(input: &mut impl Read) -> Result<Option<FileHeader>> {
    // A file may have only one extended header, which limits this loop to two rounds.
    let mut is_extended = false;
    let mut extended_size = None;

    loop {
        let mut block = [0; BLOCK];
        input.read_exact(&mut block)?;
        if block == [0; BLOCK] {
            return Ok(None);
        }

        let header = Header::from_byte_slice(&block);
        let size = header.entry_size().map_err(|_| Error::invalid("bad tar header"))?;
        match header.entry_type() {
            // Go's library writes the sizes of large files into an extended header.
            EntryType::XHeader if size <= EXTENSION_BYTES_MAX && !is_extended => {
                is_extended = true;
                extended_size = read_extended_size(input, size)?;
            }
            EntryType::Regular => {
                let name = String::from_utf8_lossy(&header.path_bytes()).into_owned();
                return Ok(Some(FileHeader { name, size: extended_size.unwrap_or(size) }));
            }
            _ => return Err(Error::invalid("a tar entry is not a regular file")),
        }
    }
}

/// Reads an extended header of `length` bytes. Returns the file size in it, if there is one.
fn read_extended_size(input: &mut impl Read, length: u64) -> Result<Option<u64>> {
    let mut content = Vec::new();
    input.take(length + padding(length)).read_to_end(&mut content)?;

    // The padding is a malformed record, which `flatten` skips.
    let size = PaxExtensions::new(&content).flatten().find(|record| record.key() == Ok("size"));
    Ok(size.and_then(|record| record.value().ok()?.parse().ok()))
}
