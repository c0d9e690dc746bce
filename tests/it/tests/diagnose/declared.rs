//! Tests that the offline commands apply the properties that a plugin file declares.

use std::{fs, process::Command};

use tempfile::TempDir;

use super::{diagnose, write};
use crate::support::binary;

const MIGRATE: &str = "migrate -config=migration.hcl";
const IMPORT: &str = "import -as-original -from=old.hcl -config=server.hcl";
const RESTORE: &str = "snapshot restore -config=server.hcl unread.snap";

/// Builds the storage plugin `own` with these properties, and returns its stanza.
fn plugin(properties: &str) -> Option<String> {
    let manifest = format!(
        r#"{{"name": "own", "version": "1", "kinds": ["storage"], "abi": "0.4",
            "strongroom:declaration": {{"properties": {{{properties}}}}}}}"#
    );
    let flags = ["-Wno-unused-parameter", &format!("-DMANIFEST={manifest:?}")];
    let path = testkit::native::c("core/store/plugin-host/tests/native/declared.c", &flags)?;
    let sha256 = hex::encode(crypto::sha256(&fs::read(&path).unwrap()));

    Some(format!(
        r#"plugin "storage" "own" {{ path = {path:?} sha256 = "{sha256}" trust = "full" }}"#
    ))
}

#[track_caller]
fn assert_rejected(properties: &str, commands: &[&str], problem: &str) {
    let Some(plugin) = plugin(properties) else { return };
    let folder = TempDir::new().unwrap();
    let old = r#""file" { path = "data" }"#;
    let new = r#""own" { path = "data/new" }"#;
    fs::create_dir(folder.path().join("data")).unwrap();
    for (name, text) in [
        ("old.hcl", format!("storage {old}")),
        ("server.hcl", format!("storage {new}\n{plugin}")),
        ("migration.hcl", format!("storage_source {old}\nstorage_destination {new}\n{plugin}")),
    ] {
        fs::write(folder.path().join(name), text).unwrap();
    }

    for words in commands {
        let mut command = Command::new(binary());
        command.env_clear().current_dir(&folder).arg("operator").args(words.split(' '));
        let output = command.output().unwrap();

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(problem), "{words}: {stderr}");
    }
}

#[test]
fn no_command_moves_data_into_memory() {
    assert_rejected(r#""placement": "memory""#, &[MIGRATE, IMPORT, RESTORE], "keeps no data");
}

#[test]
fn the_directory_must_not_overlap_the_source() {
    let local = r#""placement": "local", "directory_setting": "path""#;
    assert_rejected(local, &[MIGRATE, IMPORT], "overlap");
}

#[test]
fn a_default_lock_needs_cluster_addresses() {
    let Some(plugin) = plugin(r#""lock_by_default": true"#) else { return };
    let folder = TempDir::new().unwrap();
    let config = write(folder.path(), &format!("storage \"own\" {{}}\n{plugin}"));

    diagnose(&config, &["-skip=storage"], &[]).expect("Check Cluster Address", "fail", "api_addr");
}
