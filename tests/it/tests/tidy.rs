//! Rules for the files of this repository.

mod api_versions;
mod components;
mod configs;
mod dialers;
mod files;
mod inputs;
mod layers;
mod links;
mod maps;
mod node;
mod pins;
mod planted_bugs;
mod provider_names;
mod providers;
mod shared_build;
mod targets;
mod troubleshooting;

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::support::repository;

/// Folders with build output or downloads.
const GENERATED: [&str; 2] = ["target", "node_modules"];

/// A file of the repository.
struct File {
    /// Path relative to the root of the repository.
    path: String,
    text: String,
}

impl File {
    fn is_test(&self) -> bool {
        self.path.split('/').any(|part| part == "tests" || part == "tests.rs")
    }
}

/// Returns all files whose names end with `ending`, without build output and downloads.
fn files(ending: &str) -> Vec<File> {
    let mut found = Vec::new();
    collect(&repository(), ending, &mut found);
    assert!(!found.is_empty(), "there is no {ending} file");
    found
}

fn collect(folder: &Path, ending: &str, found: &mut Vec<File>) {
    let mut entries: Vec<PathBuf> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    for path in entries {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        // A link to a folder would repeat the folder's files.
        let is_folder = path.is_dir() && !path.is_symlink();
        if is_folder && !GENERATED.contains(&name.as_str()) && !name.starts_with('.') {
            collect(&path, ending, found);
        } else if name.ends_with(ending) {
            let text = fs::read_to_string(&path).unwrap();
            let path = path.strip_prefix(repository()).unwrap().display().to_string();
            found.push(File { path, text });
        }
    }
}

/// Returns the names of the folders in a folder.
fn folders(of: &str) -> Vec<String> {
    let entries = fs::read_dir(repository().join(of)).unwrap();
    let mut names: Vec<_> = entries
        .map(|entry| entry.unwrap())
        .filter(|entry| entry.path().is_dir())
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| name != "target" && !name.starts_with('.'))
        .collect();
    names.sort();
    names
}

fn read(path: &str) -> String {
    fs::read_to_string(repository().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Fails the test if there are violations of repository rules, and prints all of them.
fn assert_none(complaints: Vec<String>) {
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}
