//! Tests that the built `strongroom` program prints its version. Because of this test, `cargo test`
//! builds the program for all other tests. It also tells what a plain `cargo test` leaves out.

use std::{
    env,
    io::{self, Write},
    process::Command,
};

#[test]
fn the_program_prints_its_version() {
    let output = Command::new(env!("CARGO_BIN_EXE_strongroom")).arg("version").output().unwrap();
    assert!(output.status.success());
    let text = String::from_utf8(output.stdout).unwrap();
    let commit = env!("STRONGROOM_COMMIT");
    assert_eq!(text, format!("Strongroom v{} ({commit})\n", env!("CARGO_PKG_VERSION")));
    // A clone has a commit. Sources without a history may lack one.
    let is_clone = Command::new("git")
        .args(["ls-files", "--error-unmatch", "build.rs"])
        .output()
        .is_ok_and(|it| it.status.success());
    assert!(!is_clone || u32::from_str_radix(commit, 16).is_ok(), "{commit}");
}

#[test]
fn cargo_test_names_the_suites_that_it_skips() {
    let note = "note: plain `cargo test` skips the integration tests, the UI, and most providers, \
        secrets engines and auth methods; tests/run runs them\n";
    if env::var_os("NEXTEST").is_none() {
        // The test harness would hide the output of `eprintln!`.
        io::stderr().write_all(note.as_bytes()).unwrap();
    }
}
