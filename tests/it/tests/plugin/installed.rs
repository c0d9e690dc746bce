//! Tests that a project in Rust needs only the program and crates.io, and not this repository.

use std::{fs, path::Path, process::Command};

use serde_json::Value;
use testkit::build;

use crate::{plugin::projects::Projects, support::binary};

/// Copies the program out of the repository, as a package does, and creates the project `mine`.
fn create_project(kind: &str) -> Projects {
    let projects = Projects::new();
    let program = projects.path("strongroom");
    // A child process writes the copy. A descriptor of this process could reach the children of
    // other tests, and Linux does not run a file that is open for writing.
    assert!(Command::new("cp").arg(binary()).arg(&program).status().unwrap().success());
    let mut command = Command::new(&program);
    command.args(["plugin", "new", "-lang=rust", &format!("-kind={kind}"), "mine"]);
    run(command.env_clear().current_dir(projects.path(".")));
    fs::remove_file(program).unwrap();
    projects
}

fn cargo(project: &Path, arguments: &[&str]) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    run(build::use_shared_profile(cargo.args(arguments).current_dir(project)))
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}\n{out}\n{err}");
    out.into_owned()
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn a_project_in_rust_builds_without_the_repository() {
    let projects = create_project("storage");
    // The author can move the project, or check it out on another machine.
    let project = projects.path("moved");
    fs::rename(projects.path("mine"), &project).unwrap();
    let project = project.canonicalize().unwrap();
    let metadata = cargo(&project, &["metadata", "--format-version=1"]);
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let is_public =
            package["source"] == "registry+https://github.com/rust-lang/crates.io-index";
        assert!(is_public || manifest.starts_with(&project), "{}", manifest.display());
    }
    let built = projects.plugin("build -format=json moved").exits(0);
    let built: Value = serde_json::from_str(&built.out).unwrap();
    let test = format!("test -volatile -only=S {}", built["path"].as_str().unwrap());
    projects.plugin(&test).exits(0).prints(&["S01 pass", " 0 failed"]);
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_copied_sdk_runs_the_suite_and_builds_a_component() {
    let projects = create_project("ha-lock");
    let tested = cargo(&projects.path("mine"), &["test", "--release"]);
    assert!(tested.contains("test conforms ... ok"), "{tested}");
    if build::has_wasm_target() {
        projects
            .plugin("build -target=wasm mine")
            .exits(0)
            .prints(&["strongroom_plugin_mine.wasm"]);
    } else {
        testkit::skip("needs the target wasm32-wasip2: rustup target add wasm32-wasip2");
    }
}
