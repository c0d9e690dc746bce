//! Builds native plugins for tests.

use std::{fs, path::PathBuf, process::Command};

use plugin_api::digest;

use crate::{build, repository, target};

/// Returns the folder for the build output of tests.
fn output_folder() -> PathBuf {
    let folder = target().join("tmp");
    fs::create_dir_all(&folder).unwrap();
    folder
}

/// Compiles a plugin in C. Prints a note and returns `None` if there is no compiler.
pub fn c(source: &str, defines: &[&str]) -> Option<PathBuf> {
    let name = digest::sha256(format!("{source} {defines:?}").as_bytes());
    let folder = output_folder();
    let built = folder.join(format!("{}.so", hex::encode(name)));
    // Parallel tests may build the same library, so the compiler writes to a temporary file first.
    let own = tempfile::NamedTempFile::new_in(folder).unwrap().into_temp_path();
    let include = repository().join("core/plugin-api/include");
    let compiled = Command::new("gcc")
        .args(["-std=gnu11", "-O1", "-Wall", "-Wextra", "-Werror", "-fPIC", "-shared", "-pthread"])
        .args(defines)
        .arg("-I")
        .arg(include)
        .arg("-o")
        .arg(&own)
        .arg(repository().join(source))
        .output();
    let Ok(output) = compiled else {
        crate::skip("gcc is missing; install it (apt install gcc)");
        return None;
    };
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    own.persist(&built).unwrap();
    Some(built)
}

/// Builds the plugin in Rust that provides a storage, an HA lock and a seal.
pub fn everything() -> PathBuf {
    build::library("core/store/plugin-host/tests/native/everything")
}

/// Builds the plugin that keeps a storage and an HA lock in etcd.
pub fn gateway() -> PathBuf {
    build::library("tests/components/gateway")
}

/// Builds the provider with scripted answers.
pub fn scripted() -> PathBuf {
    build::library("tests/components/scripted")
}

/// Builds the provider with scripted answers as a clustered backend.
pub fn scripted_cluster() -> PathBuf {
    build::library("tests/components/scripted/scripted-cluster")
}

/// Builds the file storage as a native plugin.
pub fn storage_file() -> PathBuf {
    build::provider_library("storage-file")
}

/// Builds the transit seal that contacts its KMS when it opens.
pub fn transit_tcp() -> PathBuf {
    build::library("tests/components/transit-tcp")
}
