//! A file that a command writes whole or not at all. It can also be a link, a pipe or a device.

use std::{
    fs::{self, File},
    io::{self, IsTerminal as _, Seek as _},
    os::{fd::AsFd as _, unix::fs::MetadataExt as _},
    path::{Path, PathBuf},
};

use atomic_file::{DirectorySync, Draft};

/// The destination of binary output. It changes only when the output is complete.
pub(crate) enum OutputFile {
    /// A regular file, which a new one replaces. Only its owner may read the new file.
    Replaced { draft: Draft, path: PathBuf },
    /// An open file, such as the standard output, which gets a copy of the draft.
    Stream { draft: File, target: File },
}

impl OutputFile {
    /// Prepares the output to `path`. A missing or regular file is replaced, also behind a link.
    ///
    /// Standard output, pipes and devices are written as streams. A terminal is rejected.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        if path.symlink_metadata().is_err() {
            return Self::replacing(path.to_owned());
        }

        let found = fs::metadata(path)?;
        let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let own = stdout.metadata()?;
        // A path such as `/dev/stdout` may lead to a regular file, which must not be replaced.
        let target = if (own.dev(), own.ino()) == (found.dev(), found.ino()) {
            stdout
        } else if found.is_file() {
            return Self::replacing(path.canonicalize()?);
        } else {
            File::options().write(true).open(path)?
        };

        if target.is_terminal() {
            return Err(io::Error::other("it is a terminal; redirect the output to a file"));
        }
        Ok(Self::Stream { draft: snapshot::temporary_file()?, target })
    }

    fn replacing(path: PathBuf) -> io::Result<Self> {
        let path = std::path::absolute(path)?;
        Ok(Self::Replaced { draft: Draft::beside(&path)?, path })
    }

    /// Returns the temporary file that takes the output.
    pub(crate) fn draft(&self) -> &File {
        match self {
            Self::Replaced { draft, .. } => draft.file(),
            Self::Stream { draft, .. } => draft,
        }
    }

    /// Moves the output to its destination, and makes it durable if that is a file.
    pub(crate) fn finish(self) -> io::Result<()> {
        match self {
            Self::Replaced { draft, path } => {
                draft.with_sync(DirectorySync::IfReadable).commit(&path)
            }
            Self::Stream { mut draft, mut target } => {
                draft.rewind()?;
                io::copy(&mut draft, &mut target)?;
                if target.metadata()?.is_file() { target.sync_all() } else { Ok(()) }
            }
        }
    }
}
