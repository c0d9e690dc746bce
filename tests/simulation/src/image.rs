//! Images of the disk of a running machine.

use std::{fs, path::Path};

/// Copies a directory with all its content. The copy shows one instant, because no other thread runs
/// in the meantime.
pub fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();

    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_directory(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
