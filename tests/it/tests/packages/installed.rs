//! Installs and runs the packages and the image, in containers. The scripts are in
//! `tests/it/packages`.

use std::{fs, process::Command};

use tempfile::TempDir;

use super::{bash, build, build_compressed, run, script};
use crate::{
    external::{PROBE, program},
    support::{can_become_root, repository},
};

/// Returns a new folder with the packages of these formats, and with a plugin of each kind.
fn prepare(formats: &[&str]) -> TempDir {
    let folder = TempDir::new().unwrap();
    run(build(&folder.path().join("1")).args(formats));
    let native = testkit::native::c("plugins/examples/storage-c/storage.c", &[]).unwrap();
    fs::copy(native, folder.path().join("storage.so")).unwrap();
    let component = repository().join("tests/components/storage-rust-mem.wasm");
    fs::copy(component, folder.path().join("storage.wasm")).unwrap();
    folder
}

/// Runs `tests/it/packages/service` in a container with systemd.
fn check_service(format: &str) {
    if !can_become_root() {
        return;
    }
    let folder = prepare(&[format]);
    fs::copy(program(PROBE).0, folder.path().join("probe")).unwrap();
    run(build(&folder.path().join("2")).args(["--revision", "2", format]));
    let log = run(Command::new(script("container")).arg(folder.path()).arg(format));
    assert!(log.contains("all checks have passed"), "{log}");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_debian_package_works_under_systemd() {
    check_service("deb");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_rpm_works_under_systemd() {
    check_service("rpm");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_image_works_with_a_read_only_root() {
    let folder = prepare(&["image"]);
    let log = run(Command::new(script("image")).arg(folder.path()));
    assert!(log.contains("all checks have passed"), "{log}");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_chart_works_in_real_pods() {
    if !can_become_root() {
        return;
    }
    let folder = TempDir::new().unwrap();
    run(build(folder.path()).args(["--without-manual", "image"]));

    let log = run(Command::new(script("kubernetes/pods")).arg(folder.path()));
    assert!(log.contains("all checks have passed"), "{log}");
}

/// `STRONGROOM_CHARTS` can name folders with the charts of Vault and OpenBao, separated by colons.
#[test]
#[ignore = "slow: tests/run full runs it"]
fn the_vault_image_runs_under_charts_and_compose_files() {
    if !can_become_root() {
        return;
    }
    let folder = TempDir::new().unwrap();
    run(build(folder.path()).args(["--without-manual", "vault-image"]));
    let charts = std::env::var("STRONGROOM_CHARTS").unwrap_or_default();
    let mut command = Command::new(script("vault-image"));
    let log = run(command.arg(folder.path()).args(charts.split_terminator(':')));
    assert!(log.contains("all checks have passed"), "{log}");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn lintian_is_clean() {
    let folder = TempDir::new().unwrap();
    run(build_compressed(folder.path()).arg("deb"));
    bash(folder.path(), "lintian --allow-root --fail-on error,warning *.deb");
}
