//! Tests that every test is part of a test program, and that no test program is empty.

use std::{path::Path, process::Command};

use serde_json::Value;

use super::{File, assert_none, files};
use crate::support::repository;

/// Start of the module with which a test program includes private modules of its library.
pub(super) const UNIT: &str = "#[path = \"../../src\"]\nmod unit {\n";

fn has_tests(file: &File) -> bool {
    let mut lines = file.text.lines().map(str::trim_start);
    lines.any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
}

/// Returns the paths of the modules that a test program lists in `unit`, such as `kv/v2/merge`.
fn included_modules(main: &str) -> Vec<String> {
    let list = main.split_once(UNIT).map_or("", |(_, rest)| rest);
    let mut parents = Vec::new();
    let mut modules = Vec::new();

    for line in list.lines().take_while(|line| *line != "}") {
        let item = line.trim().trim_start_matches("pub(crate) ").trim_start_matches("mod ");
        if let Some(name) = item.strip_suffix(" {") {
            parents.push(format!("{name}/"));
        } else if let Some(name) = item.strip_suffix(';') {
            modules.push(parents.concat() + name);
        } else if item == "}" {
            parents.pop();
        }
    }
    modules
}

/// Reports whether a file is the module at `module`, a path without `.rs`, or lies below it.
fn is_in(file: &File, module: &Path) -> bool {
    Path::new(&file.path).with_extension("").starts_with(module)
}

/// Reports whether a file belongs to the target whose root file is `root`.
fn belongs_to(file: &File, root: &Path) -> bool {
    let folder = root.parent().unwrap();
    if root.ends_with("lib.rs") {
        return is_in(file, folder)
            && !is_in(file, &folder.join("bin"))
            && !is_in(file, &folder.join("main"));
    }

    let owns_folder =
        root.ends_with("main.rs") && !repository().join(folder).join("lib.rs").exists();
    if owns_folder { is_in(file, folder) } else { is_in(file, &root.with_extension("")) }
}

#[test]
fn all_tests_are_built_and_no_test_program_is_empty() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--no-deps", "--offline", "--format-version=1"]);
    let output = cargo.current_dir(repository()).output().unwrap();
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();

    let mut sources = files(".rs");
    let mut included = Vec::new();
    for file in &sources {
        if let Some((package, _)) = file.path.rsplit_once("/tests/") {
            let source = Path::new(package).join("src");
            included.extend(included_modules(&file.text).iter().map(|module| source.join(module)));
        }
    }
    sources.retain(|file| has_tests(file) && !included.iter().any(|module| is_in(file, module)));

    let mut complaints = Vec::new();
    for target in packages.iter().flat_map(|package| package["targets"].as_array().unwrap()) {
        if target["kind"][0] == "test" {
            continue;
        }

        let root = Path::new(target["src_path"].as_str().unwrap());
        let root = root.strip_prefix(repository()).unwrap();
        match sources.iter().find(|file| belongs_to(file, root)) {
            Some(File { path, .. }) if target["test"] == false => complaints.push(format!(
                "{path}: its tests never run: move them to tests/, or list the module in `mod unit`"
            )),
            None if target["test"] == true => {
                complaints.push(format!("{}: it has no tests: set test = false", root.display()));
            }
            _ => {}
        }
    }
    assert_none(complaints);
}
