//! Access to the files that hold storage entries: reading, listing, placing and removing.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use plugin_api::Page;

use crate::{
    FileError,
    engine::{
        entry,
        layout::{self, Name},
    },
};

/// Returns the value of a storage key.
pub(crate) fn read(root: &Path, key: &str) -> Result<Option<Bytes>, FileError> {
    let path = root.join(layout::file_of(key));
    let content = match fs::read(&path) {
        Ok(content) => content,
        Err(error) if is_missing(&error) => return Ok(None),
        Err(error) => return Err(FileError::io("read", &path, error)),
    };
    match entry::decode(&content) {
        Ok(value) => Ok(Some(value)),
        Err(reason) => Err(FileError::CorruptEntry { key: key.to_owned(), reason }),
    }
}

/// Returns a page of the names below a prefix. Keeps only the names of the page in memory.
pub(crate) fn list(
    root: &Path,
    prefix: &str,
    after: &str,
    limit: usize,
) -> Result<Page, FileError> {
    let mut page = PageBuilder { after, limit, names: BTreeSet::new(), more: false };
    list_folder(&root.join(layout::folder_of(prefix)), "", &mut |name| page.add(name))?;
    Ok(Page { keys: page.names.into_iter().collect(), more: page.more })
}

/// Collects the first `limit` names behind `after`. The names arrive in any order.
struct PageBuilder<'a> {
    after: &'a str,
    limit: usize,
    names: BTreeSet<String>,
    /// Whether a name did not fit into the page.
    more: bool,
}

impl PageBuilder<'_> {
    fn add(&mut self, name: String) {
        if name.as_str() <= self.after {
            return;
        }

        let is_full = self.names.len() >= self.limit;
        if is_full && self.names.last().is_some_and(|last| *last < name) {
            self.more = true;
            return;
        }

        self.names.insert(name);
        if self.names.len() > self.limit {
            self.names.pop_last();
            self.more = true;
        }
    }
}

/// Creates a folder and its parents. Only the server's user can access them.
pub(crate) fn make_folders(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path)
}

/// Moves a staged file or folder to its final path. Replaces an existing file.
pub(crate) fn place(new: &Path, path: &Path) -> Result<(), FileError> {
    let mut result = fs::rename(new, path);
    if let (Err(error), Some(parent)) = (&result, path.parent())
        && is_missing(error)
    {
        result = make_folders(parent).and_then(|()| fs::rename(new, path));
    }
    result.map_err(|error| FileError::io("write", path, error))
}

/// Removes the file of a key, and parent folders that are empty afterwards.
pub(crate) fn remove(root: &Path, path: &Path) -> Result<(), FileError> {
    match fs::remove_file(path) {
        Ok(()) => (),
        Err(error) if is_missing(&error) => (),
        Err(error) => return Err(FileError::io("remove", path, error)),
    }

    let folders = path.ancestors().skip(1);
    for folder in folders.take_while(|folder| *folder != root && folder.starts_with(root)) {
        match fs::remove_dir(folder) {
            Ok(()) => (),
            Err(error) if is_missing(&error) => (),
            Err(error) if is_not_empty(&error) => break,
            Err(error) => return Err(FileError::io("remove", folder, error)),
        }
    }
    Ok(())
}

/// Removes a folder with its content. Succeeds if the folder does not exist.
pub(crate) fn remove_folder(path: &Path) -> Result<(), FileError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(|error| FileError::io("clear", path, error)),
    }
}

/// Reports whether a call failed because the file does not exist.
pub(crate) fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
        || is_wasi(error, WASI_NOT_A_FOLDER)
}

/// Reports whether a folder could not be removed because it is not empty.
fn is_not_empty(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::DirectoryNotEmpty || is_wasi(error, WASI_NOT_EMPTY)
}

/// Error numbers of WASI that the standard library does not map to a kind.
const WASI_NOT_A_FOLDER: i32 = 54;
const WASI_NOT_EMPTY: i32 = 55;

fn is_wasi(error: &io::Error, number: i32) -> bool {
    cfg!(target_os = "wasi") && error.raw_os_error() == Some(number)
}

/// Passes the names of the storage keys in a folder on disk to `take`.
///
/// A segment that is too long for a file name is split over nested folders (see `layout.rs`). The
/// function descends into those, and `prefix` is the part of the segment so far.
fn list_folder(path: &Path, prefix: &str, take: &mut impl FnMut(String)) -> Result<(), FileError> {
    let mut parts: Vec<(PathBuf, String)> = Vec::new();
    for_each_name(path, |name, is_folder| match layout::name_of(name, is_folder) {
        Name::Leaf(leaf) => take(format!("{prefix}{leaf}")),
        Name::Folder(folder) => take(format!("{prefix}{folder}/")),
        Name::Part(part) => parts.push((path.join(name), format!("{prefix}{part}"))),
        Name::Foreign => (),
    })?;
    parts.iter().try_for_each(|(path, prefix)| list_folder(path, prefix, &mut *take))
}

/// Calls `visit` with each name in a folder, and whether it is a folder. A missing folder is empty.
fn for_each_name(path: &Path, mut visit: impl FnMut(&str, bool)) -> Result<(), FileError> {
    let failed = |error| FileError::io("list", path, error);
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(error) if is_missing(&error) => return Ok(()),
        Err(error) => return Err(failed(error)),
    };

    for entry in entries {
        let entry = entry.map_err(failed)?;
        let is_folder = entry.file_type().map_err(failed)?.is_dir();
        if let Some(name) = entry.file_name().to_str() {
            visit(name, is_folder);
        }
    }
    Ok(())
}
