//! Builds the server and plugins in Rust for tests. Plugins share a target folder, and are not optimised.
//!
//! With one folder and one profile, cargo compiles the dependencies of all plugins once. The folder
//! is not the usual one, because cargo may lock that one.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

use crate::{repository, target};

/// Rust target of WASM components.
const WASM: &str = "wasm32-wasip2";

/// Returns the target folder of all plugins that tests build.
pub fn folder() -> PathBuf {
    target().join("plugins")
}

/// Returns the folder for the machine code of WASM components, which all tests share.
pub fn code_cache() -> PathBuf {
    folder().join("code-cache")
}

/// Makes `cargo build --release` in a command use the shared folder and profile. The profile is
/// called `release`, because `strongroom plugin build` uses that one.
pub fn use_shared_profile(command: &mut Command) -> &mut Command {
    command.env("CARGO_TARGET_DIR", folder()).envs([
        ("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0"),
        ("CARGO_PROFILE_RELEASE_LTO", "false"),
        ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16"),
        ("CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS", "true"),
        ("CARGO_PROFILE_RELEASE_STRIP", "debuginfo"),
    ])
}

/// Reports whether Rust can compile components on this machine.
pub fn has_wasm_target() -> bool {
    let mut rustc = Command::new("rustc");
    let output = rustc.args(["--print", "target-libdir", "--target", WASM]).output().unwrap();
    Path::new(String::from_utf8_lossy(&output.stdout).trim()).exists()
}

/// Builds a provider in `plugins/`, such as `storage-file`, as a native library.
pub fn provider_library(package: &str) -> PathBuf {
    library(&format!("plugins/{package}"))
}

/// Builds a provider in `plugins/` as a WASM component.
pub fn provider_component(package: &str) -> PathBuf {
    cargo(&format!("plugins/{package}"), &["--features", "wasm", "--target", WASM]);
    folder().join(format!("{WASM}/release/{}.wasm", package.replace('-', "_")))
}

/// Builds a crate of the repository as a native library. The crate is named after its folder.
pub(crate) fn library(project: &str) -> PathBuf {
    cargo(project, &["--features", "native"]);
    let name = project.rsplit('/').next().unwrap().replace('-', "_");
    folder().join(format!("release/lib{name}.so"))
}

/// Brings the programs of the package `strongroom` up to date, with the profile of the running test.
/// Returns the path of the server.
pub fn server() -> PathBuf {
    // target/debug/deps/main-… → target/debug
    let own = env::current_exe().unwrap();
    let folder = own.ancestors().nth(2).unwrap();
    let profile = folder.file_name().filter(|name| *name != "debug").unwrap_or("dev".as_ref());
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--locked", "--package=strongroom", "--bins", "--examples"]);
    cargo.arg("--profile").arg(profile).arg("--target-dir").arg(target());
    // Cargo has set these variables for the test. Build scripts that watch them would run again.
    let is_of_test =
        |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_of_test)) {
        cargo.env_remove(name);
    }
    let status = cargo.current_dir(repository()).status().unwrap();
    assert!(status.success(), "cargo cannot build the server; see its errors above");
    folder.join("strongroom")
}

fn cargo(project: &str, arguments: &[&str]) {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(repository().join(project));
    cargo
        .args(["rustc", "--quiet", "--locked", "--release", "--crate-type", "cdylib"])
        .args(arguments);
    // The workspace sets a level for these crates, which no environment variable can override.
    for package in ["aws-lc-sys", "reqwest", "wasmparser"] {
        cargo.args(["--config", &format!("profile.release.package.{package}.opt-level=0")]);
    }
    // The plugin's side of the C ABI is in no other test program.
    cargo.args(["--config", "profile.release.package.plugin-api.overflow-checks=true"]);
    let output = use_shared_profile(&mut cargo).output().unwrap();
    assert!(output.status.success(), "{project}: {}", String::from_utf8_lossy(&output.stderr));
}
