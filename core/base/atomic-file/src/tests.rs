//! Tests of symbolic links, owners, modes and failures.

use std::{
    fs::{self, Permissions},
    io::ErrorKind,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink},
    path::{Path, PathBuf},
};

use tempfile::TempDir;

use crate::{DirectorySync, Draft, edit};

/// Returns a directory with a file and a link to the file. Under root, another user owns the file.
fn linked_file() -> (TempDir, PathBuf, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let (file, link) = (directory.path().join("file"), directory.path().join("link"));
    fs::write(&file, "old").unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o664)).unwrap();
    drop(chown(&file, Some(1234), Some(5678)));
    symlink("file", &link).unwrap();
    (directory, file, link)
}

fn access(path: &Path) -> (u32, u32, u32) {
    let found = path.symlink_metadata().unwrap();
    (found.uid(), found.gid(), found.mode() & 0o777)
}

#[test]
fn an_edit_keeps_the_link_the_owner_and_the_mode() {
    let (_directory, file, link) = linked_file();
    let before = access(&file);
    assert!(edit(&link, b"new").unwrap());
    assert!(link.is_symlink());
    assert_eq!(fs::read(&file).unwrap(), b"new");
    assert_eq!(access(&file), before);
}

#[test]
fn a_secret_inherits_nothing() {
    let (directory, file, link) = linked_file();
    let (user, group, _) = access(directory.path());
    for path in [&link, &file] {
        assert_eq!(fs::read(&file).unwrap(), b"old");
        Draft::beside(path).unwrap().with_content(b"secret").unwrap().commit(path).unwrap();
        assert_eq!(fs::read(path).unwrap(), b"secret");
        assert_eq!(access(path), (user, group, 0o600));
    }
}

#[test]
fn a_stale_draft_is_deleted_and_not_followed() {
    let (directory, file, link) = linked_file();
    let path = directory.path().join("key");
    Draft::at(&link, 0o600).unwrap().with_content(b"secret").unwrap().commit(&path).unwrap();
    assert_eq!(fs::read(path).unwrap(), b"secret");
    assert_eq!(fs::read(file).unwrap(), b"old");
    assert!(!link.exists());
}

#[test]
#[cfg(target_os = "linux")]
fn a_failed_directory_sync_is_an_error_by_default() {
    let (directory, file, link) = linked_file();
    // The first directory cannot be opened, and procfs does not support a sync.
    let paths = [directory.path().join("missing/file"), PathBuf::from("/proc/file")];
    for (sync, expected) in [
        (Draft::at(&link, 0o600).unwrap().sync, [false, false]),
        (Draft::beside(&file).unwrap().sync, [false, false]),
        (DirectorySync::IfReadable, [true, false]),
        (DirectorySync::BestEffort, [true, true]),
    ] {
        assert_eq!(paths.each_ref().map(|path| sync.run(path).is_ok()), expected);
    }
}

#[test]
fn a_failure_changes_nothing() {
    let (directory, file, _) = linked_file();
    let inner = directory.path().join("inner");
    fs::create_dir(&inner).unwrap();
    let error = Draft::beside(&file).unwrap().commit_new(&file).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::AlreadyExists);
    assert!(Draft::at(&file.with_extension("new"), 0o600).unwrap().commit(&inner).is_err());
    assert!(edit(&inner, b"new").is_err());
    assert_eq!(fs::read(file).unwrap(), b"old");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 3);
}
