//! Creates temporary files, and adds the location of a file to its errors.

use std::{
    env,
    fs::{self, File},
    io::{self, Read, Write},
    os::{
        fd::{AsFd, AsRawFd as _},
        unix::fs::MetadataExt as _,
    },
    path::{Path, PathBuf},
};

/// A file whose read and write errors say where it is.
pub struct NamedFile<F>(pub F);

impl<F: AsFd + Read> Read for NamedFile<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| file_error(&self.0, error))
    }
}

impl<F: AsFd + Write> Write for NamedFile<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map_err(|error| file_error(&self.0, error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush().map_err(|error| file_error(&self.0, error))
    }
}

/// Creates a file without a name, which disappears when it is closed. The environment variable
/// `TMPDIR` sets its folder. The default is `/var/tmp`, because many systems keep `/tmp` in memory.
pub fn temporary_file() -> io::Result<File> {
    let folder = env::var_os("TMPDIR").map_or_else(|| "/var/tmp".into(), PathBuf::from);
    tempfile::tempfile_in(&folder)
        .or_else(|error| tempfile::tempfile().map_err(|_| temporary_error(&folder, &error)))
}

/// Adds the path of an open file to its error, or the folder of a temporary file. Without `/proc`,
/// returns the error unchanged.
pub fn file_error(file: &impl AsFd, error: io::Error) -> io::Error {
    let link = format!("/proc/self/fd/{}", file.as_fd().as_raw_fd());
    let Ok(path) = fs::read_link(&link) else { return error };

    let is_temporary = fs::metadata(&link).is_ok_and(|found| found.nlink() == 0);
    match path.parent() {
        Some(folder) if is_temporary => temporary_error(folder, &error),
        _ => io::Error::new(error.kind(), format!("{}: {error}", path.display())),
    }
}

fn temporary_error(folder: &Path, error: &io::Error) -> io::Error {
    let text = format!(
        "temporary file in {}: {error}; set TMPDIR to a writable directory with enough free space",
        folder.display()
    );
    io::Error::new(error.kind(), text)
}
