//! Writes files that appear whole or not at all, and survive a power failure.

use std::{
    ffi::OsString,
    fs::{self, DirBuilder, File, Permissions},
    io::{self, ErrorKind},
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown, lchown},
    path::Path,
};

use atomic_file::Draft;
use terminal::{Failure, Outcome, pairs};

/// A user and a group, by their IDs.
#[derive(Clone, Copy)]
pub(super) struct Owner {
    pub(super) user: u32,
    pub(super) group: u32,
}

/// Who may read a file, besides its owner.
#[derive(Clone, Copy)]
pub(super) enum Readers {
    Nobody,
    Group(u32),
    Everybody,
}

/// Returns the error of an action on a file, with the remedy.
pub(super) fn failed(action: &str, path: &Path, error: &io::Error) -> Failure {
    let remedy = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free some space",
        _ => "correct the path or its permissions",
    };
    let path = path.display();
    let cause = pairs::cause(error);
    Failure::Local(format!("Cannot {action} {path}: {cause}; {remedy}, and run the command again."))
}

/// Creates or replaces a file in one step.
pub(super) fn write(path: &Path, content: &[u8], readers: Readers) -> Outcome {
    write_with(Draft::commit, path, content, readers)
}

/// Creates a file in one step. Fails if the file exists.
pub(super) fn create(path: &Path, content: &[u8], readers: Readers) -> Outcome {
    write_with(Draft::commit_new, path, content, readers)
}

/// Writes a temporary file, which `commit` moves to its path.
fn write_with(
    commit: fn(Draft, &Path) -> io::Result<()>,
    path: &Path,
    content: &[u8],
    readers: Readers,
) -> Outcome {
    // The name is fixed, so that the next run removes the file of a killed one.
    let mut name = OsString::from(".");
    name.extend([path.file_name().unwrap_or_default(), ".new".as_ref()]);
    let temporary = path.with_file_name(name);

    let written = create_draft(&temporary, readers)
        .and_then(|draft| commit(draft.with_content(content)?, path));
    written.map_err(|error| failed("write", path, &error))
}

/// Creates the temporary file. It gets its permissions before it gets any content.
fn create_draft(path: &Path, readers: Readers) -> io::Result<Draft> {
    let draft = Draft::at(path, 0o600)?;
    let file = draft.file();
    match readers {
        Readers::Nobody => {}
        Readers::Group(group) => {
            fchown(file, None, Some(group))?;
            file.set_permissions(Permissions::from_mode(0o640))?;
        }
        Readers::Everybody => file.set_permissions(Permissions::from_mode(0o644))?,
    }
    Ok(draft)
}

/// Makes the creation or removal of a file durable, by synchronizing its folder.
fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

/// Returns the content of a text file, or `None` if the file does not exist.
pub(super) fn read(path: &Path) -> Outcome<Option<String>> {
    if !path.try_exists().map_err(|error| failed("read", path, &error))? {
        return Ok(None);
    }
    let text = pairs::read_file(&path.to_string_lossy());
    text.map(Some).map_err(|problem| Failure::Local(format!("Cannot {problem}")))
}

/// Removes a file, if it exists.
pub(super) fn remove(path: &Path) -> Outcome {
    match fs::remove_file(path).and_then(|()| sync_parent(path)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(failed("remove", path, &error)),
        _ => Ok(()),
    }
}

/// Creates a folder and its parents, which only their owner can open.
pub(super) fn create_folder(path: &Path) -> Outcome {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.and_then(|()| sync_parent(path)).map_err(|error| failed("create", path, &error))
}

/// Creates a folder that a group can read.
pub(super) fn create_folder_for_group(path: &Path, group: u32) -> Outcome {
    create_folder(path)?;
    let shared = lchown(path, None, Some(group))
        .and_then(|()| fs::set_permissions(path, Permissions::from_mode(0o750)));
    shared.map_err(|error| failed("create", path, &error))
}

/// Reports whether a folder exists and has content. A new file system counts as empty.
pub(super) fn has_content(folder: &Path) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name() != "lost+found")
}

/// Changes the owner of a file or folder, if it exists. Follows no symbolic link, because the new
/// owner may have created it.
pub(super) fn give(path: &Path, owner: Owner) -> Outcome {
    let changed = path.symlink_metadata().and_then(|found| match found.uid() == owner.user {
        true => Ok(()),
        false => lchown(path, Some(owner.user), Some(owner.group)),
    });
    match changed {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(failed("change the owner of", path, &error))
        }
        _ => Ok(()),
    }
}

/// Changes the owner of a folder and of all its content.
pub(super) fn give_tree(path: &Path, owner: Owner) -> Outcome {
    if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        for entry in fs::read_dir(path).map_err(|error| failed("read", path, &error))?.flatten() {
            give_tree(&entry.path(), owner)?;
        }
    }
    give(path, owner)
}
