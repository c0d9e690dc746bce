//! Tests of the command itself: its keys and seals, its destination, and its interruption.

mod destinations;
mod keys;
mod seals;

use std::{collections::BTreeMap, fs, path::PathBuf, process::Command};

use serde_json::json;

use super::harness::{Destination, MARKER, OldVault, files};

/// Starts a Vault with one secret, and with the further `stanzas`.
async fn small_vault(storage: &str, stanzas: &str) -> OldVault {
    let vault = OldVault::start("2.0.1", &format!("{storage}{stanzas}")).await;
    vault.api.mount("kv", "kv").await;
    vault.api.write("kv/a", json!({ "value": MARKER })).await;
    vault
}

/// Checks that the server at Vault's address has the secret of [`small_vault`].
async fn assert_has_secret(vault: &OldVault) {
    assert_eq!(vault.api.read("kv/a").await["value"], MARKER);
}

/// Runs a command, checks its exit code, and returns all that it has printed.
fn ends_with(code: i32, command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    assert!(!text.contains(MARKER), "{text}");
    text
}

/// Returns the import of a Vault's folder with its unseal keys.
fn import(vault: &OldVault, destination: &Destination) -> Command {
    let mut command = destination.command(&vault.config());
    command.arg("-keys-file").arg(vault.keys_file());
    command
}

/// The files of both sides, and the names in the folder of the destination, which may be folders.
fn state(vault: &OldVault, destination: &Destination) -> BTreeMap<PathBuf, Vec<u8>> {
    let names = fs::read_dir(destination.folder()).unwrap().map(|it| (it.unwrap().path(), vec![]));
    names.chain(files(destination.folder())).chain(files(&vault.folder().join("data"))).collect()
}

/// Checks that a command ends with this code and this text, and changes neither side.
fn assert_unchanged_by(
    command: &mut Command,
    (vault, destination): (&OldVault, &Destination),
    (code, expected): (i32, &str),
) -> String {
    let before = state(vault, destination);
    let text = ends_with(code, command);
    assert!(text.contains(expected), "{expected:?} is missing in:\n{text}");
    assert!(before == state(vault, destination), "files have changed:\n{text}");
    text
}
