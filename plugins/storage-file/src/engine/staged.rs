//! Staged changes: new files are written to a temporary folder and renamed after the commit.
//!
//! Missing folders are staged too, together with their files. So all disk space is allocated before
//! the commit, when a full disk can still be reported without a change.

use std::{
    collections::BTreeMap,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use crate::{
    FileError,
    engine::{Changes, entry, folder, layout, tree},
};

/// Storage changes whose new files wait in a temporary folder for the commit. Dropping this value
/// deletes these files.
pub(crate) struct StagedChanges {
    root: PathBuf,
    puts: Vec<Put>,
    deletes: Vec<PathBuf>,
    new_folders: NewFolders,
}

/// The new file of a storage entry, written but not yet moved into place.
struct Put {
    /// Temporary path of the new file, or `None` if the file is in a staged folder.
    new: Option<PathBuf>,
    /// Path to which the staged file is moved after the commit.
    path: PathBuf,
}

/// New storage folders with their files, prepared but not yet moved into place.
struct NewFolders {
    /// Staging folder, with the same layout as the storage's root folder.
    staging: PathBuf,
    /// Path of each new folder in the staging folder, by its final path.
    paths: BTreeMap<PathBuf, PathBuf>,
}

impl StagedChanges {
    /// Writes the files of changed entries to the staging folder. They are not synced, because the
    /// journal contains them until the next checkpoint.
    pub(crate) fn stage(folder: &folder::Folder, changes: &Changes) -> Result<Self, FileError> {
        let root = folder.root().to_owned();
        let new_folders = NewFolders { staging: folder.new_folders(), paths: BTreeMap::new() };
        let mut staged = Self { root, puts: Vec::new(), deletes: Vec::new(), new_folders };

        for (key, value) in changes {
            let path = staged.root.join(layout::file_of(key));
            match value {
                None => staged.deletes.push(path),
                Some(value) => staged.put(folder, path, &entry::encode(value))?,
            }
        }
        Ok(staged)
    }

    /// Moves all staged files to their final paths and applies the deletions. Returns the changed
    /// paths. Repeating this after a crash gives the same result.
    pub(crate) fn place(mut self) -> Result<Vec<PathBuf>, FileError> {
        let deletes = std::mem::take(&mut self.deletes);
        for path in &deletes {
            tree::remove(&self.root, path)?;
        }

        for (path, new) in std::mem::take(&mut self.new_folders.paths) {
            tree::place(&new, &path)?;
        }
        for put in &self.puts {
            if let Some(new) = &put.new {
                tree::place(new, &put.path)?;
            }
        }

        let puts = std::mem::take(&mut self.puts);
        Ok(deletes.into_iter().chain(puts.into_iter().map(|put| put.path)).collect())
    }

    /// Writes the content for `path` to a temporary file. The file goes into a staged folder if its
    /// final folder does not exist yet.
    fn put(
        &mut self,
        folder: &folder::Folder,
        path: PathBuf,
        content: &[u8],
    ) -> Result<(), FileError> {
        if let Some(new) = self.new_folders.stage(&self.root, &path)? {
            self.puts.push(Put { new: None, path });
            return write_file(&new, content);
        }
        // Only one group is staged at a time, so a number is a unique name.
        let new = folder.new_files().join(self.puts.len().to_string());
        self.puts.push(Put { new: Some(new.clone()), path });
        write_file(&new, content)
    }
}

impl Drop for StagedChanges {
    fn drop(&mut self) {
        // Files that cannot be deleted now are overwritten, or deleted when the store is opened.
        for new in self.puts.iter().filter_map(|put| put.new.as_ref()) {
            fs::remove_file(new).ok();
        }
        if !self.new_folders.paths.is_empty() {
            fs::remove_dir_all(&self.new_folders.staging).ok();
        }
    }
}

impl NewFolders {
    /// Returns the temporary path for a file whose final folder does not exist yet, and creates the
    /// temporary folder. Returns `None` if the final folder exists.
    fn stage(&mut self, root: &Path, path: &Path) -> Result<Option<PathBuf>, FileError> {
        // The outermost missing folder is later moved into place, with everything below it.
        let missing = path.ancestors().skip(1).take_while(|folder| !folder.is_dir()).last();
        let Some(top) = missing else { return Ok(None) };
        let Some(new_top) = self.staged_path(root, top) else { return Ok(None) };
        let Some(new) = self.staged_path(root, path) else { return Ok(None) };

        if self.paths.is_empty() {
            // Files of an earlier group must not be placed with this one.
            tree::remove_folder(&self.staging)?;
        }
        self.paths.insert(top.to_owned(), new_top);

        if let Some(parent) = new.parent() {
            tree::make_folders(parent)
                .map_err(|error| FileError::io("make the folder", parent, error))?;
        }
        Ok(Some(new))
    }

    /// Returns the place in the staging folder for a path below `root`.
    fn staged_path(&self, root: &Path, path: &Path) -> Option<PathBuf> {
        Some(self.staging.join(path.strip_prefix(root).ok()?))
    }
}

fn write_file(path: &Path, content: &[u8]) -> Result<(), FileError> {
    let written =
        folder::private_file_options().open(path).and_then(|mut file| file.write_all(content));
    written.map_err(|error| FileError::io("write", path, error))
}
