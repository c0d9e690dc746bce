//! The part of the tar format that snapshots use: the headers of regular files.

use std::{io::Read, ops::Range};

use crate::{Error, Result};

/// Tar block size in bytes. Headers and file contents begin at a multiple of it.
pub(crate) const BLOCK: usize = 512;
/// Maximum size of an extended tar header, in bytes.
const EXTENSION_BYTES_MAX: u64 = 64 << 10;

// Positions of the fields that the reader needs from a header.
const NAME_FIELD: Range<usize> = 0..100;
const SIZE_FIELD: Range<usize> = 124..136;
const TYPE_FIELD: Range<usize> = 156..157;

/// Name and size of a file in a tar archive.
#[derive(Debug, Eq, PartialEq)]
pub(crate) struct FileHeader {
    pub(crate) name: String,
    /// Size of the content in bytes, without padding.
    pub(crate) size: u64,
}

/// Returns the tar header of a file. `modified` is in seconds since 1970.
pub(crate) fn header(name: &str, size: u64, modified: u64) -> Vec<u8> {
    // The header's checksum is computed with spaces in the checksum field.
    let without_checksum = header_with_checksum(name, size, modified, "        ");
    let sum: u32 = without_checksum.into_iter().map(u32::from).sum();
    header_with_checksum(name, size, modified, &format!("{sum:06o}\0 "))
}

fn header_with_checksum(name: &str, size: u64, modified: u64, checksum: &str) -> Vec<u8> {
    // Each field has a value and a width. Zeros fill the rest of the width.
    let fields: [(&[u8], usize); 13] = [
        (name.as_bytes(), 100),
        (b"0000600", 8), // mode
        (b"0000000", 8), // user ID
        (b"0000000", 8), // group ID
        (&encode_size(size), 12),
        (&octal(modified), 12),
        (checksum.as_bytes(), 8),
        (b"0", 1),                   // type: regular file
        (b"", 100),                  // link target
        (b"ustar\x0000", 8),         // format and version
        (b"", 64),                   // user name and group name
        (b"0000000\x000000000", 16), // device numbers
        (b"", 167),                  // name prefix and padding
    ];

    let mut block = Vec::with_capacity(BLOCK);
    for (value, width) in fields {
        let end = block.len() + width;
        block.extend_from_slice(value);
        block.resize(end, 0);
    }
    block
}

fn encode_size(size: u64) -> Vec<u8> {
    // The field's 11 octal digits hold sizes below 8 GiB. A larger size is stored in binary, which
    // the highest bit of the first byte indicates.
    if size < 8 << 30 { octal(size) } else { [&[0x80, 0, 0, 0], &size.to_be_bytes()[..]].concat() }
}

fn octal(number: u64) -> Vec<u8> {
    format!("{number:011o}\0").into_bytes()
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

        let field = |position: Range<usize>| block.get(position).unwrap_or_default();
        let size =
            parse_number(field(SIZE_FIELD)).ok_or_else(|| Error::invalid("bad tar header"))?;
        match field(TYPE_FIELD) {
            // Go's library writes the sizes of large files into an extended header.
            b"x" if size <= EXTENSION_BYTES_MAX && !is_extended => {
                is_extended = true;
                extended_size = read_extended_size(input, size)?;
            }
            b"0" | b"\0" => {
                let name = field(NAME_FIELD).split(|byte| *byte == 0).next().unwrap_or_default();
                let name = String::from_utf8_lossy(name).into_owned();
                return Ok(Some(FileHeader { name, size: extended_size.unwrap_or(size) }));
            }
            _ => return Err(Error::invalid("a tar entry is not a regular file")),
        }
    }
}

/// Reads an extended header of `length` bytes. Returns the file size in it, if there is one.
fn read_extended_size(input: &mut impl Read, length: u64) -> Result<Option<u64>> {
    let mut text = String::new();
    input.take(length + padding(length)).read_to_string(&mut text)?;

    let size = |line: &str| line.split_once(" size=")?.1.parse().ok();
    Ok(text.lines().find_map(size))
}

/// Parses a number in a tar header, which is octal text or binary.
fn parse_number(field: &[u8]) -> Option<u64> {
    match field.split_first_chunk::<4>() {
        Some(([0x80, 0, 0, 0], binary)) => Some(u64::from_be_bytes(binary.try_into().ok()?)),
        _ => {
            let digits = std::str::from_utf8(field).ok()?.trim_matches(['\0', ' ']);
            if digits.is_empty() { Some(0) } else { u64::from_str_radix(digits, 8).ok() }
        }
    }
}
