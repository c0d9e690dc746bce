//! Replaces files atomically and durably: after a crash, a file has its old or its new content.
//!
//! Only [`edit`] follows symbolic links and keeps the owner and the mode. A secret must not inherit
//! them, because another user may have created the old file or the link.

#[cfg(test)]
mod tests;

use std::{
    fs::{self, File, Permissions},
    io::{self, ErrorKind, Write as _},
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown},
    path::Path,
};

use tempfile::{NamedTempFile, TempPath};

/// A temporary file that gets its final name when it is complete. Dropping a draft deletes the file.
pub struct Draft(NamedTempFile);

impl Draft {
    /// Creates a draft with a random name and the mode 0600 in the directory of `path`.
    pub fn beside(path: &Path) -> io::Result<Self> {
        NamedTempFile::new_in(directory(path)).map(Self)
    }

    /// Creates a draft with a fixed name, and deletes the draft that a crash has left there.
    ///
    /// The caller must be the only writer of this name. The umask applies to `mode`.
    pub fn at(temporary: &Path, mode: u32) -> io::Result<Self> {
        match fs::remove_file(temporary) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = File::options().write(true).create_new(true).mode(mode).open(temporary)?;
        Ok(Self(NamedTempFile::from_parts(file, TempPath::try_from_path(temporary)?)))
    }

    /// Returns the open file.
    pub fn file(&self) -> &File {
        self.0.as_file()
    }

    /// Appends bytes to the draft.
    pub fn with_content(self, content: &[u8]) -> io::Result<Self> {
        self.file().write_all(content)?;
        Ok(self)
    }

    /// Renames the draft to `path` durably. Replaces a symbolic link, and not its target.
    pub fn commit(self, path: &Path) -> io::Result<()> {
        self.file().sync_all()?;
        self.0.persist(path)?;
        sync_directory(path)
    }

    /// Renames the draft to `path` durably. Fails with [`ErrorKind::AlreadyExists`] if `path` exists.
    pub fn commit_new(self, path: &Path) -> io::Result<()> {
        self.file().sync_all()?;
        self.0.persist_noclobber(path)?;
        sync_directory(path)
    }
}

/// Creates or replaces a file that only the current user may read.
pub fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    Draft::beside(path)?.with_content(content)?.commit(path)
}

/// Replaces the content of an existing file. Follows symbolic links, and keeps the mode.
///
/// Reports whether the owner and the group are kept too. Only root may give a file to another user.
pub fn edit(path: &Path, content: &[u8]) -> io::Result<bool> {
    let old = fs::metadata(path)?;
    if !old.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let path = path.canonicalize()?;
    let draft = Draft::beside(&path)?.with_content(content)?;
    let file = draft.file();
    let new = file.metadata()?;
    let keeps_group = new.gid() == old.gid() || fchown(file, None, Some(old.gid())).is_ok();
    let mut mode = old.mode() & 0o777;
    if !keeps_group {
        // A different group gets no more access than all other users had.
        mode &= 0o707 | (mode << 3);
    }
    file.set_permissions(Permissions::from_mode(mode))?;
    let keeps_owner = new.uid() == old.uid() || fchown(file, Some(old.uid()), None).is_ok();
    draft.commit(&path)?;
    Ok(keeps_owner && keeps_group)
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Makes the name of a file durable.
fn sync_directory(path: &Path) -> io::Result<()> {
    let synced = File::open(directory(path)).and_then(|directory| directory.sync_all());
    synced.or_else(|error| match error.kind() {
        // A write-only directory cannot be opened, and some file systems cannot sync a directory.
        ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}
