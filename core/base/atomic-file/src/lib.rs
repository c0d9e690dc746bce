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

/// Decides whether a commit fails if it cannot sync the directory, which makes the new name durable.
#[derive(Clone, Copy)]
pub enum DirectorySync {
    /// Reports every error. This is the default.
    Required,
    /// Skips a directory that cannot be opened, such as a write-only directory for backups.
    IfReadable,
    /// Ignores every error, because some file systems cannot sync a directory. Use this only for
    /// files that the user can create again.
    BestEffort,
}

impl DirectorySync {
    /// Syncs the directory that contains `path`.
    fn run(self, path: &Path) -> io::Result<()> {
        match (self, File::open(directory(path)).map(|opened| opened.sync_all())) {
            (Self::BestEffort, _) | (Self::IfReadable, Err(_)) => Ok(()),
            (_, synced) => synced?,
        }
    }
}

/// A temporary file that gets its final name when it is complete. Dropping a draft deletes the file.
pub struct Draft {
    file: NamedTempFile,
    sync: DirectorySync,
}

impl Draft {
    fn new(file: NamedTempFile) -> Self {
        Self { file, sync: DirectorySync::Required }
    }

    /// Creates a draft with a random name and the mode 0600 in the directory of `path`.
    pub fn beside(path: &Path) -> io::Result<Self> {
        NamedTempFile::new_in(directory(path)).map(Self::new)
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
        Ok(Self::new(NamedTempFile::from_parts(file, TempPath::try_from_path(temporary)?)))
    }

    /// Returns the open file.
    pub fn file(&self) -> &File {
        self.file.as_file()
    }

    /// Sets which errors of the directory sync a commit ignores.
    pub fn with_sync(self, sync: DirectorySync) -> Self {
        Self { sync, ..self }
    }

    /// Appends bytes to the draft.
    pub fn with_content(self, content: &[u8]) -> io::Result<Self> {
        self.file().write_all(content)?;
        Ok(self)
    }

    /// Renames the draft to `path` durably. Replaces a symbolic link, and not its target.
    pub fn commit(self, path: &Path) -> io::Result<()> {
        self.file().sync_all()?;
        self.file.persist(path)?;
        self.sync.run(path)
    }

    /// Renames the draft to `path` durably. Fails with [`ErrorKind::AlreadyExists`] if `path` exists.
    pub fn commit_new(self, path: &Path) -> io::Result<()> {
        self.file().sync_all()?;
        self.file.persist_noclobber(path)?;
        self.sync.run(path)
    }
}

/// Renames a file or directory durably within its directory. The caller must have synced its content.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    DirectorySync::Required.run(to)
}

/// Replaces the content of an existing file. Follows symbolic links, and keeps the mode.
///
/// Reports whether the owner and the group are kept too. Only root may give a file to another user.
/// The directory sync is [`DirectorySync::BestEffort`].
pub fn edit(path: &Path, content: &[u8]) -> io::Result<bool> {
    let old = fs::metadata(path)?;
    if !old.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }

    let path = path.canonicalize()?;
    let draft = Draft::beside(&path)?.with_content(content)?;
    let keeps_ownership = copy_access(&old, draft.file())?;
    draft.with_sync(DirectorySync::BestEffort).commit(&path)?;
    Ok(keeps_ownership)
}

/// Gives a file the group, the mode and the owner of `old`. Reports whether it now has both that
/// owner and that group.
fn copy_access(old: &fs::Metadata, file: &File) -> io::Result<bool> {
    let new = file.metadata()?;
    let keeps_group = new.gid() == old.gid() || fchown(file, None, Some(old.gid())).is_ok();

    let mut mode = old.mode() & 0o777;
    if !keeps_group {
        // The file now has another group, which must get no more access than all other users had.
        // `mode << 3` moves the bits of the other users to the position of the group's bits.
        mode &= 0o707 | (mode << 3);
    }
    file.set_permissions(Permissions::from_mode(mode))?;

    let keeps_owner = new.uid() == old.uid() || fchown(file, Some(old.uid()), None).is_ok();
    Ok(keeps_owner && keeps_group)
}

/// Returns the directory that contains `path`, which is `.` for a bare file name.
fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
