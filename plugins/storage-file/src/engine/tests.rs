//! Tests of the file storage's engine: the layout, foreign folders, recovery after a crash, and
//! errors of the file system.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use plugin_api::{Check, Error, ErrorKind, Op, Result, Write};
use tempfile::TempDir;

use super::{
    Engine, Health, PendingBatch, RESERVE_KEY,
    folder::{SyncError, sync},
    layout::{self, Name},
};

fn op() -> Op {
    Op::within(Duration::from_secs(30))
}

fn new_store() -> (TempDir, Engine) {
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::open(folder.path()).unwrap();
    (folder, engine)
}

fn put(engine: &Engine, key: &str, value: &str) -> Result<()> {
    let write = Write::Put(key.to_owned(), Bytes::copy_from_slice(value.as_bytes()));
    engine.write(op(), Vec::new(), vec![write]).map(drop)
}

fn delete(engine: &Engine, key: &str) -> Result<()> {
    engine.write(op(), Vec::new(), vec![Write::Delete(key.to_owned())]).map(drop)
}

fn open_error(path: &Path) -> Error {
    Engine::open(path).map(|_| ()).unwrap_err().into()
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Returns all keys below a prefix, with their values.
fn entries(engine: &Engine, prefix: &str) -> BTreeMap<String, Bytes> {
    let mut all = BTreeMap::new();
    for name in engine.list(prefix, "", 0).unwrap().keys {
        let key = format!("{prefix}{name}");
        if name.ends_with('/') {
            all.extend(entries(engine, &key));
        } else {
            let value = engine.get(&key).unwrap().unwrap();
            all.insert(key, value);
        }
    }
    all
}

#[test]
fn keys_and_files() {
    let long = "x".repeat(255);
    let (head, tail) = long.split_at(200);
    let cut = format!("a/%+{head}/_{tail}");
    let cut_folder = format!("%+{head}/{tail}/_b");
    let cases = [
        ("a", "_a"),
        ("a/b", "a/_b"),
        ("_a", "__a"),
        ("_a/b", "%_a/_b"),
        ("%a/b", "%%a/_b"),
        ("%/_", "%%/__"),
        ("_/_", "%_/__"),
        ("%+x/y", "%%+x/_y"),
        (&format!("a/{long}"), &cut),
        (&format!("{long}/b"), &cut_folder),
    ];
    for (key, file) in cases {
        assert_eq!(layout::file_of(key), PathBuf::from(file), "{key}");
    }
    let names = [
        ("_a", false, Name::Leaf("a")),
        ("__a", false, Name::Leaf("_a")),
        ("a", false, Name::Foreign),
        ("_", false, Name::Foreign),
        ("a", true, Name::Folder("a")),
        ("%_a", true, Name::Folder("_a")),
        ("%%", true, Name::Folder("%")),
        ("%+a", true, Name::Part("a")),
        ("_", true, Name::Foreign),
        ("%a", true, Name::Foreign),
    ];
    for (name, is_folder, want) in names {
        assert_eq!(layout::name_of(name, is_folder), want, "{name}");
    }
}

#[test]
fn foreign_and_newer_folders_are_refused_before_the_first_write() {
    let cases = [
        ("core/_audit", "data of Vault or OpenBao (found core/_audit)"),
        ("core/_mounts", "data of Vault or OpenBao (found core/_mounts)"),
        ("vault.db", "data of Vault or OpenBao (found vault.db)"),
        ("_/layout", "use a newer version"),
    ];
    for (file, words) in cases {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "content").unwrap();
        let error = open_error(folder.path());
        assert_eq!((error.kind, error.retryable), (ErrorKind::ConfigInvalid, false), "{error}");
        assert!(error.message.contains(words), "{error}");
        for folder in [folder.path(), path.parent().unwrap()] {
            assert_eq!(fs::read_dir(folder).unwrap().count(), 1, "{file}");
        }
    }
}

#[test]
fn an_own_folder_opens_without_its_internal_files_and_with_files_of_vault() {
    let (folder, engine) = new_store();
    let keys = ["core/audit", "core/keyring", "core/mount-generation", "kv/%/x", "kv/_team/x"];
    for key in keys {
        put(&engine, key, "v").unwrap();
    }
    engine.close().unwrap();
    fs::remove_dir_all(folder.path().join("_")).unwrap();
    fs::write(folder.path().join("vault.db"), "").unwrap();
    let engine = Engine::open(folder.path()).unwrap();
    assert_eq!(entries(&engine, "").into_keys().collect::<Vec<_>>(), keys);
}

#[test]
fn entries_of_all_versions_are_read_and_others_are_corrupt() {
    let (folder, engine) = new_store();
    let corrupt = Err(ErrorKind::Corrupt);
    let cases = [
        ("{\"Value\":\"dg==\"}\n", Ok("v")),
        ("{\"Value\":\"dg==\"}", Ok("v")),
        ("{\"Key\":\"a/k\",\"Value\":\"dg==\",\"SealWrap\":false}", Ok("v")),
        ("{\"Value\":null}\n", Ok("")),
        ("{\"Value\":\"\"}\n", Ok("")),
        ("", corrupt),
        ("{\"Value\":\"dg=\"}\n", corrupt),
        ("{\"Value\":\"dg==\"", corrupt),
        ("[]", corrupt),
    ];
    put(&engine, "a/k", "").unwrap();
    for (content, want) in cases {
        fs::write(folder.path().join("a/_k"), content).unwrap();
        let got = engine.get("a/k").map_err(|error| {
            assert!(error.message.contains("a/k"), "{error}");
            error.kind
        });
        assert_eq!(got, want.map(|value| Some(Bytes::from(value))), "{content:?}");
    }
}

#[test]
fn lost_files_are_restored_from_the_journal() {
    let (old, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let engine = Engine::open(folder.path()).unwrap();
    put(&engine, "kept", "1").unwrap();
    put(&engine, "gone/deep/k", "1").unwrap();
    engine.close().unwrap();
    copy(folder.path(), old.path());
    drop(engine);
    let engine = Engine::open(folder.path()).unwrap();
    put(&engine, "kept", "2").unwrap();
    put(&engine, "new/deep/k", "2").unwrap();
    delete(&engine, "gone/deep/k").unwrap();
    // Simulates a power failure: only synced data is left, and one file is empty.
    drop(engine);
    fs::copy(folder.path().join("_/journal"), old.path().join("_/journal")).unwrap();
    fs::write(old.path().join("_kept"), "").unwrap();
    for _ in 0..2 {
        let engine = Engine::open(old.path()).unwrap();
        let all = entries(&engine, "");
        let want = [("kept", "2"), ("new/deep/k", "2")];
        assert_eq!(all, want.map(|(key, value)| (key.into(), value.into())).into());
    }
}

#[test]
fn a_checkpoint_empties_the_journal() {
    let (folder, engine) = new_store();
    for n in 0..super::UNSYNCED_MAX + 10 {
        let writes = (0..20).map(|m| Write::Put(format!("{n}/{m}"), Bytes::from("v"))).collect();
        engine.write(op(), Vec::new(), writes).unwrap();
        let writer = engine.writer.lock();
        assert!(writer.unsynced.len() < super::UNSYNCED_MAX + 20);
    }
    drop(engine);
    let engine = Engine::open(folder.path()).unwrap();
    assert_eq!(engine.list("", "", 0).unwrap().keys.len(), super::UNSYNCED_MAX + 10);
}

#[test]
fn only_one_process_can_open_the_folder() {
    let (folder, engine) = new_store();
    let error = open_error(folder.path());
    assert_eq!(error.kind, ErrorKind::Conflict);
    assert!(error.message.contains("in use by another process"), "{error}");
    engine.close().unwrap();
    assert_eq!(engine.get("k").unwrap_err().kind, ErrorKind::Cancelled);
    assert_eq!(put(&engine, "k", "v").unwrap_err().kind, ErrorKind::Cancelled);
    Engine::open(folder.path()).unwrap();
}

#[test]
fn invalid_paths_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "").unwrap();
    let deep = folder.path().join(["x"; 250].join("/").repeat(2));
    let newer = folder.path().join("newer");
    fs::create_dir_all(newer.join("_")).unwrap();
    fs::write(newer.join("_/layout"), "layout 9").unwrap();
    for (path, words) in [(&file, "not a folder"), (&deep, "the limit is"), (&newer, "layout 9")] {
        let error = open_error(path);
        assert_eq!(error.kind, ErrorKind::ConfigInvalid, "{error}");
        assert!(error.message.contains(words), "{error}");
    }
    assert!(!open_error(&file.join("below")).message.is_empty());
}

#[test]
fn an_error_while_staging_changes_nothing() {
    let (folder, engine) = new_store();
    put(&engine, "k", "1").unwrap();
    fs::remove_dir_all(folder.path().join("_/new")).unwrap();
    let error = put(&engine, "k", "2").unwrap_err();
    assert!(!error.maybe_applied, "{error}");
    assert_eq!(engine.get("k").unwrap(), Some(Bytes::from("1")));
    fs::create_dir(folder.path().join("_/new")).unwrap();
    put(&engine, "k", "3").unwrap();
    drop(engine);
    let engine = Engine::open(folder.path()).unwrap();
    assert_eq!(engine.get("k").unwrap(), Some(Bytes::from("3")));
}

#[test]
fn an_error_while_placing_stops_the_store_until_it_is_reopened() {
    let (folder, engine) = new_store();
    let foreign = folder.path().join("folder");
    fs::write(&foreign, "").unwrap();
    let error = put(&engine, "folder/k", "1").unwrap_err();
    assert!(error.maybe_applied, "{error}");
    let error = engine.get("other").unwrap_err();
    assert!(error.message.contains("restart"), "{error}");
    put(&engine, "other", "1").unwrap_err();
    engine.health().unwrap_err();
    drop(engine);
    fs::remove_file(&foreign).unwrap();
    let engine = Engine::open(folder.path()).unwrap();
    assert_eq!(engine.get("folder/k").unwrap(), Some(Bytes::from("1")));
    assert_eq!(engine.get("other").unwrap(), None);
}

#[test]
fn a_failed_sync_makes_the_store_read_only() {
    let (_folder, engine) = new_store();
    put(&engine, "k", "1").unwrap();
    *engine.health.write() = Health::ReadOnly("could not sync x: i/o error".to_owned());
    assert_eq!(engine.get("k").unwrap(), Some(Bytes::from("1")));
    for error in [put(&engine, "k", "2").unwrap_err(), delete(&engine, "k").unwrap_err()] {
        assert!(error.message.contains("could not sync x"), "{error}");
        assert_eq!((error.retryable, error.maybe_applied), (false, false));
    }
    assert_eq!(engine.health().unwrap_err().kind, ErrorKind::Corrupt);
}

/// Checks that a failed sync at a checkpoint is reported and not retried. To simulate a broken
/// disk, the test replaces an entry's file with a character device, which cannot be synced.
#[cfg(target_os = "linux")]
#[test]
fn a_failed_sync_at_a_checkpoint_is_reported_and_not_repeated() {
    let (folder, engine) = new_store();
    put(&engine, "spoilt", "1").unwrap();
    let file = folder.path().join("_spoilt");
    fs::remove_file(&file).unwrap();
    std::os::unix::fs::symlink("/dev/null", &file).unwrap();
    let last = (0..super::UNSYNCED_MAX).find(|n| {
        put(&engine, &format!("k{n}"), "1").unwrap();
        engine.health().is_err()
    });
    let (last, error) = (last.unwrap(), engine.health().unwrap_err());
    assert_eq!((error.kind, error.retryable), (ErrorKind::Corrupt, false));
    assert!(
        error.message.contains("could not sync") && error.message.contains("_spoilt"),
        "{error}"
    );
    // A second sync would succeed now, although data may be lost. The store must not try.
    fs::remove_file(&file).unwrap();
    put(&engine, "later", "1").unwrap_err();
    engine.close().unwrap();
    drop(engine);
    let engine = Engine::open(folder.path()).unwrap();
    for key in ["spoilt".to_owned(), format!("k{last}")] {
        assert_eq!(engine.get(&key).unwrap(), Some(Bytes::from("1")), "{key}");
    }
    assert_eq!(engine.get("later").unwrap(), None);
}

/// Checks that a later checkpoint syncs a storage file that could not be opened. A symbolic link to
/// itself simulates a lack of file descriptors.
#[cfg(target_os = "linux")]
#[test]
fn a_file_that_cannot_be_opened_is_synced_at_a_later_checkpoint() {
    let (folder, engine) = new_store();
    put(&engine, "shut", "1").unwrap();
    let file = folder.path().join("_shut");
    fs::remove_file(&file).unwrap();
    std::os::unix::fs::symlink("_shut", &file).unwrap();
    let count = super::UNSYNCED_MAX + 3;
    for n in 0..count {
        put(&engine, &format!("k{n}"), "1").unwrap();
        engine.health().unwrap();
    }
    assert_eq!(engine.writer.lock().unsynced.len(), count + 1);
    // The journal still contains all writes, so a crash now loses nothing.
    let crashed = tempfile::tempdir().unwrap();
    fs::create_dir(crashed.path().join("_")).unwrap();
    for name in ["_/journal", "_/layout"] {
        fs::copy(folder.path().join(name), crashed.path().join(name)).unwrap();
    }
    let reopened = Engine::open(crashed.path()).unwrap();
    assert_eq!(reopened.list("", "", 0).unwrap().keys.len(), count + 1);
    fs::remove_file(&file).unwrap();
    put(&engine, "shut", "2").unwrap();
    let writer = engine.writer.lock();
    assert_eq!((writer.unsynced.len(), writer.journal.bytes()), (0, 0));
}

#[cfg(target_os = "linux")]
#[test]
fn errors_of_open_and_sync_are_distinguished() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str, target: &str| {
        let path = folder.path().join(name);
        std::os::unix::fs::symlink(target, &path).unwrap();
        path
    };
    let (shut, broken) = (path("shut", "shut"), path("broken", "/dev/null"));
    assert!(matches!(sync(&shut), Err(SyncError::Open(_))));
    assert!(matches!(sync(&broken), Err(SyncError::Sync(_))));
    sync(&folder.path().join("missing")).unwrap();
    sync(folder.path()).unwrap();
}

#[test]
fn a_write_after_its_deadline_is_refused() {
    let (_folder, engine) = new_store();
    let late = Op::within(Duration::ZERO);
    let checks = vec![Check::Absent("k".to_owned())];
    let error = engine.write(late, checks, vec![Write::Delete("k".to_owned())]).unwrap_err();
    assert_eq!((error.kind, error.maybe_applied), (ErrorKind::Timeout, false));
}

#[cfg(unix)]
#[test]
fn only_the_servers_user_has_access() {
    use std::os::unix::fs::PermissionsExt as _;
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("made/here");
    let engine = Engine::open(&root).unwrap();
    put(&engine, "a/k", "1").unwrap();
    for (path, mode) in [("", 0o700), ("_", 0o700), ("a", 0o700), ("a/_k", 0o600)] {
        let found = fs::metadata(root.join(path)).unwrap().permissions().mode() & 0o777;
        assert_eq!(found, mode, "{path:?}");
    }
}

#[test]
fn missing_folders_are_placed_with_their_files() {
    let (folder, engine) = new_store();
    // Files of an earlier, failed batch must not be placed.
    let left = folder.path().join("_/new/t/a/b");
    fs::create_dir_all(&left).unwrap();
    fs::write(left.join("_stale"), "{\"Value\":\"dg==\"}\n").unwrap();
    put(&engine, "a/b/c", "1").unwrap();
    let writes = ["a/b/d", "a/e/f/g", "a/e/h", "x/y", "top"]
        .map(|key| Write::Put(key.to_owned(), Bytes::copy_from_slice(key.as_bytes())));
    // The first folder is removed with its last key and then created again.
    let mut batch = vec![Write::Delete("a/b/c".to_owned())];
    batch.extend(writes);
    engine.write(op(), Vec::new(), batch).unwrap();
    let all = entries(&engine, "");
    let keys: Vec<_> = all.keys().map(String::as_str).collect();
    assert_eq!(keys, ["a/b/d", "a/e/f/g", "a/e/h", "top", "x/y"]);
    assert!(all.iter().all(|(key, value)| key.as_bytes() == value));
}

#[test]
fn an_ordinary_batch_does_not_share_the_reserve_of_another() {
    let (_folder, engine) = new_store();
    let batch = |key: &str| PendingBatch {
        op: op(),
        checks: Vec::new(),
        writes: vec![Write::Delete(key.to_owned())],
        result: Arc::default(),
    };
    engine.queue.lock().extend(["a", "b", RESERVE_KEY, RESERVE_KEY, "c"].map(batch));
    for size in [2, 2, 1, 0] {
        assert_eq!(engine.next_group().len(), size);
    }
}
