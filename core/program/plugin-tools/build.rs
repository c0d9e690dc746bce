//! Lists the files of the Rust SDK, so that `src/sdk.rs` can embed them in the program.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

/// Files and folders of the repository that a plugin in Rust needs to build and to run its tests.
const SDK: [&str; 8] = [
    "LICENSE",
    "core/plugin-api/Cargo.toml",
    "core/plugin-api/include",
    "core/plugin-api/src",
    "core/plugin-api/wit",
    "tests/conformance/Cargo.toml",
    "tests/conformance/src",
    "wit",
];

fn main() -> io::Result<()> {
    let folder = |name| env::var(name).map(PathBuf::from).map_err(io::Error::other);
    let repository = folder("CARGO_MANIFEST_DIR")?.join("../../..");
    let mut entries = String::new();
    for path in SDK {
        println!("cargo::rerun-if-changed=../../../{path}");
        add(&repository, path, &mut entries)?;
    }
    fs::write(folder("OUT_DIR")?.join("sdk_files.rs"), format!("&[\n{entries}]\n"))
}

/// Appends an entry for a file, or for each file below a folder. The order is fixed, so that builds
/// are reproducible.
fn add(repository: &Path, path: &str, entries: &mut String) -> io::Result<()> {
    let full = repository.join(path);
    if !full.is_dir() {
        entries.push_str(&format!("({path:?}, include_str!({full:?})),\n"));
        return Ok(());
    }
    let names = fs::read_dir(full)?.map(|entry| Ok(entry?.file_name().display().to_string()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    // Editors leave hidden files and backups.
    names.retain(|name| !name.starts_with('.') && !name.ends_with('~'));
    names.sort();
    names.iter().try_for_each(|name| add(repository, &format!("{path}/{name}"), entries))
}
