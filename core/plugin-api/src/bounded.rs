//! Reads whole files and streams up to a size limit. All functions block the thread.
//!
//! A check of a file's size is not enough, because pipes and devices report a size of zero.

use std::{
    fs::File,
    io::{Error, ErrorKind, Read, Result},
    mem,
    path::Path,
};

use zeroize::Zeroizing;

use crate::text;

/// Size limit for files with keys, certificates or settings that have no limit of their own.
pub const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a stream to its end. More than `bytes_max` bytes cause [`ErrorKind::FileTooLarge`].
pub fn read(input: impl Read, bytes_max: u64) -> Result<Vec<u8>> {
    read_with_capacity(input, 0, bytes_max)
}

/// Reads a file. More than `bytes_max` bytes cause [`ErrorKind::FileTooLarge`].
pub fn read_file(path: impl AsRef<Path>, bytes_max: u64) -> Result<Vec<u8>> {
    let file = File::open(path)?;

    // The buffer gets its final size at once, because growing would leave copies of a secret in
    // freed memory. The additional byte leaves room for the read that finds the end.
    let size = usize::try_from(file.metadata()?.len().min(bytes_max)).unwrap_or_default();
    read_with_capacity(file, size + 1, bytes_max)
}

/// Reads a file with a limit as in [`read_file`], and decodes it with [`text::decode`].
pub fn read_text(path: impl AsRef<Path>, bytes_max: u64) -> Result<String> {
    let content = Zeroizing::new(read_file(path, bytes_max)?);
    Ok(text::decode(&content)?.into_owned())
}

fn read_with_capacity(input: impl Read, capacity: usize, bytes_max: u64) -> Result<Vec<u8>> {
    let mut content = Zeroizing::new(Vec::with_capacity(capacity));
    let length = input.take(bytes_max.saturating_add(1)).read_to_end(&mut content)?;
    if length as u64 <= bytes_max {
        return Ok(mem::take(&mut *content));
    }

    let message = match bytes_max >> 20 {
        0 => format!("it is larger than {} KiB", bytes_max >> 10),
        mebibytes => format!("it is larger than {mebibytes} MiB"),
    };
    Err(Error::new(ErrorKind::FileTooLarge, message))
}

#[cfg(test)]
mod tests {
    use super::{ErrorKind, read, read_file};

    #[test]
    fn the_limit_is_exact_and_applies_to_devices() {
        assert_eq!(read(&[7; 1024][..], 1024).unwrap(), [7; 1024]);
        assert_eq!(read(&[7; 1025][..], 1024).unwrap_err().kind(), ErrorKind::FileTooLarge);

        let error = read_file("/dev/zero", 1 << 20).unwrap_err();
        assert_eq!(error.to_string(), "it is larger than 1 MiB");
    }
}
