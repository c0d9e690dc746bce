//! Tests that `cargo test` reuses all that `cargo build` has compiled.

use std::{collections::BTreeSet, process::Command};

use super::assert_none;
use crate::support::repository;

/// Returns the packages that the default members need through these edges, with their features.
fn packages(edges: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--color=never", "--prefix=none", "--format={p} [{f}]"]);
    let output = cargo.args(["--edges", edges]).current_dir(repository()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn tests_enable_no_further_feature() {
    let built = packages("normal,build");
    let tested = packages("normal,build,dev");
    assert!(built.iter().any(|package| package.starts_with("tokio ")));

    let complaint = |package| {
        format!("{package}: a dev-dependency adds a feature, so all its users are compiled twice")
    };
    assert_none(built.difference(&tested).map(complaint).collect::<Vec<_>>());
}
