//! Test helpers that find and damage the files of a storage.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// A way in which a test corrupts a storage file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Damage {
    /// The damaged storage file is empty.
    Emptied,
    /// The second half of the damaged storage file is missing.
    Truncated,
    /// One bit in the middle of the storage file is changed.
    BitFlip,
    /// The content of the storage file is replaced.
    Replaced,
}

/// All ways in which the tests corrupt a storage file.
pub(super) const ALL_DAMAGE: [Damage; 4] =
    [Damage::Emptied, Damage::Truncated, Damage::BitFlip, Damage::Replaced];

impl Damage {
    /// Damages a file and returns its previous content.
    pub(crate) fn apply(self, path: &Path) -> Vec<u8> {
        let before = fs::read(path).unwrap();
        fs::write(path, self.damaged(&before)).unwrap();
        before
    }

    /// Reports whether a storage file is unchanged since the test damaged it.
    pub(super) fn is_unchanged(self, path: &Path, before: &[u8]) -> bool {
        fs::read(path).unwrap() == self.damaged(before)
    }

    fn damaged(self, before: &[u8]) -> Vec<u8> {
        let mut after = before.to_vec();
        match self {
            Self::Emptied => after.clear(),
            Self::Truncated => after.truncate(before.len() / 2),
            Self::BitFlip => after[before.len() / 2] ^= 1,
            Self::Replaced => after = b"\0\xff rubbish".to_vec(),
        }
        after
    }
}

/// Returns the files of all storage entries, without those that the storage itself needs.
pub(super) fn entries(store: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    collect(store, &mut found);
    found.retain(|path| !path.starts_with(store.join("_")));
    found.sort();
    found
}

/// Returns the file of the only storage entry whose key ends with `name`.
pub(crate) fn entry(store: &Path, name: &str) -> PathBuf {
    let file = format!("_{name}");
    let mut all = entries(store);
    all.retain(|path| path.file_name().is_some_and(|name| name == file.as_str()));
    assert_eq!(all.len(), 1, "{file}: {all:?}");
    all.remove(0)
}

/// Returns the storage key that belongs to a file.
pub(super) fn key_of(store: &Path, file: &Path) -> String {
    let folder = file.strip_prefix(store).unwrap().parent().unwrap().display();
    let name = file.file_name().unwrap().to_string_lossy();
    format!("{folder}/{}", name.strip_prefix('_').unwrap()).trim_start_matches('/').to_owned()
}

fn collect(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect(&path, found);
        } else {
            found.push(path);
        }
    }
}
