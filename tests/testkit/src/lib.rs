//! Helpers that the tests of several crates and the benchmarks share. Each module stands alone.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a test panics when it fails and prints when it is skipped"
)]

pub mod authority;
pub mod build;
pub mod cloud_kms;
pub mod consul;
pub mod delay;
pub mod dns;
pub mod emulation;
pub mod etcd;
pub mod flaky;
pub mod forward_proxy;
pub mod golden;
pub mod ha_lock;
pub mod http;
pub mod keycloak;
pub mod kubernetes;
pub mod listings;
#[cfg(feature = "log")]
pub mod log;
pub mod manual;
pub mod mysql;
pub mod native;
pub mod network;
pub mod objects;
pub mod oidc;
pub mod poll;
pub mod postgresql;
mod prepared;
pub mod process;
pub mod reverse_proxy;
pub mod slapd;
pub mod sshd;
pub mod system;
pub mod tang;
pub mod vault;

use std::{
    env,
    path::{Path, PathBuf},
};

pub use crate::system::{skip, skips_exhaustive_test};

/// Returns the root folder of the repository.
pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// Returns cargo's target folder, in which the running test program is `<profile>/deps/<name>`.
/// A benchmark is `<profile>/<name>`.
pub fn target() -> PathBuf {
    let program = env::current_exe().unwrap();
    let depth = if program.with_file_name("deps").is_dir() { 2 } else { 3 };
    program.ancestors().nth(depth).unwrap().to_owned()
}
