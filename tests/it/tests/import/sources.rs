//! Tests of the sources of an import: each type of storage, and sources that must be refused.

mod refusals;
mod services;

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

use super::harness::{Destination, OldVault, files};
use crate::support::FILE;

const VERSION: &str = "2.0.1";
/// Vault stores this issuer under a key with a final slash, which each storage treats differently.
const ISSUER: &str = "https://issuer.example.com";
const TIMEOUT: Duration = Duration::from_secs(300);

/// Returns the paths and contents of `count` secrets, and of some with unusual names or sizes.
fn secrets(count: usize) -> Vec<(String, Value)> {
    let odd = ["a", "a/b", "a/_c", "a b/ü+'x", "d.temp"].map(str::to_owned);
    let names = (0..count).map(|number| format!("many/{number}")).chain(odd);
    let secrets = names.map(|name| (format!("kv/{name}"), json!({ "name": name })));
    secrets.chain([("kv/large".to_owned(), json!({ "text": "x".repeat(300_000) }))]).collect()
}

async fn fill(vault: &OldVault, count: usize) {
    vault.api.mount("kv", "kv").await;
    vault.api.write("identity/oidc/config", json!({ "issuer": ISSUER })).await;
    let write = |(path, content): (String, Value)| async move {
        vault.api.write(&path, content).await;
    };
    // SeaweedFS accepts the key `a` only before `a/b`, and then omits it from listings.
    let (first, others): (Vec<_>, _) = secrets(count).into_iter().partition(|it| it.0 == "kv/a");
    stream::iter(first).for_each(write).await;
    stream::iter(others).for_each_concurrent(16, write).await;
}

/// Imports a stopped Vault, and reads what [`fill`] has written with the old root token.
async fn check_moves(vault: &OldVault, from: &Path, count: usize) {
    let destination = Destination::new(vault, FILE);
    let outcome = destination.import(vault, from, &[]).await;
    assert!(outcome.succeeded, "{}", outcome.text);
    let _server = destination.start(vault).await;
    for (path, content) in secrets(count) {
        assert!(vault.api.read(&path).await == content, "{path}");
    }
    assert_eq!(vault.api.read("identity/oidc/config").await["issuer"], ISSUER);
}

/// Checks that an import fails with this text, and leaves no entry in the destination.
async fn check_refused(vault: &OldVault, from: &Path, expected: &str) -> String {
    let destination = Destination::new(vault, FILE);
    let before = files(destination.folder());
    let outcome = destination.import(vault, from, &[]).await;
    assert!(!outcome.succeeded && outcome.text.contains(expected), "{expected}: {}", outcome.text);
    assert_eq!(files(destination.folder()), before);
    outcome.text
}

/// Writes a configuration without listeners, like that of a server on another machine.
fn config(vault: &OldVault, stanzas: &str) -> PathBuf {
    let path = vault.folder().join("other.hcl");
    fs::write(&path, stanzas.replace("{folder}", vault.folder().to_str().unwrap())).unwrap();
    path
}

/// Runs `change` after an import has copied its source, and checks that the import fails.
async fn check_change_is_noticed(
    vault: &mut OldVault,
    from: &Path,
    change: impl AsyncFnOnce(&mut OldVault),
) {
    // The import reads the keys after the copy. A named pipe tells when it does, and holds it there.
    let (destination, pipe) = (Destination::new(vault, FILE), vault.folder().join("pipe"));
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let mut command = destination.command(from);
    command.arg(format!("-keys-file={}", pipe.display()));
    let mut import = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let start = Instant::now();
    // The import ends early if a running Vault replaces a file during the copy.
    while import.try_wait().unwrap().is_none() {
        if let Ok(sender) = tokio::net::unix::pipe::OpenOptions::new().open_sender(&pipe) {
            change(vault).await;
            let mut keys = fs::File::from(sender.into_blocking_fd().unwrap());
            keys.write_all(&fs::read(vault.keys_file()).unwrap()).unwrap();
            break;
        }
        assert!(start.elapsed() < TIMEOUT, "the import does not read its keys");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let output = import.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && text.contains("has changed during the import"), "{text}");
    assert!(!destination.folder().join("data/core/_keyring").exists());
    fs::remove_file(pipe).unwrap();
}
