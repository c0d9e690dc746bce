//! Sources that the import refuses, each with a sentence about the cause.

use std::{fs, path::Path, process::Command};

use serde_json::{Value, json};

use super::{VERSION, check_change_is_noticed, check_moves, check_refused, config, fill};
use crate::{
    import::harness::{Destination, OldVault, files},
    support::FILE,
};

fn folder_stanza(path: &Path) -> String {
    format!("storage \"file\" {{ path = {path:?} }}\n")
}

/// Returns the output of a shell command that runs in the folder of a Vault.
fn shell(vault: &OldVault, line: &str) -> Vec<u8> {
    let output =
        Command::new("sh").args(["-c", line]).current_dir(vault.folder()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

#[tokio::test]
async fn a_folder_must_be_stopped_and_unchanged() {
    let only_unix =
        format!("{}listener \"unix\" {{ address = \"{{folder}}/socket\" }}\n", OldVault::FILE);
    let mut vault = OldVault::start(VERSION, &only_unix).await;
    fill(&vault, 3).await;
    check_refused(&vault, &config(&vault, &only_unix), "a server answers at its listener").await;
    let address = vault.api.url().trim_start_matches("http://");
    let only_tcp = format!("{}listener \"tcp\" {{ address = {address:?} }}\n", OldVault::FILE);
    check_refused(&vault, &config(&vault, &only_tcp), "a server answers at its listener").await;
    let address = vault.api.tls_url.trim_start_matches("https://");
    let only_tls = format!("{}listener \"tcp\" {{ address = {address:?} }}\n", OldVault::FILE);
    check_refused(&vault, &config(&vault, &only_tls), "a server answers at its listener").await;

    // Without a listener, only a write shows that the server runs.
    let from = config(&vault, OldVault::FILE);
    let overwrite = async |vault: &mut OldVault| {
        vault.api.write("kv/a", json!({ "name": "a" })).await;
    };
    check_change_is_noticed(&mut vault, &from, overwrite).await;
    vault.api.write("kv/extra", json!({ "name": "a" })).await;
    let delete = async |vault: &mut OldVault| {
        vault.api.ok("DELETE kv/extra", Value::Null).await;
    };
    check_change_is_noticed(&mut vault, &from, delete).await;
    vault.stop().await;
    check_moves(&vault, &vault.config(), 3).await;
}

#[tokio::test]
async fn other_storages_and_contents_are_explained() {
    let mut vault = OldVault::start(VERSION, OldVault::FILE).await;
    fill(&vault, 0).await;
    vault.stop().await;
    let ours = Destination::new(&vault, FILE);
    let outcome = ours.import(&vault, &vault.config(), &[]).await;
    assert!(outcome.succeeded, "{}", outcome.text);
    shell(&vault, "mkdir empty other other/core && echo '{}' > other/core/_cluster");
    let folder = |name: &str| folder_stanza(&vault.folder().join(name));
    for (stanza, expected) in [
        (folder("missing"), "check the setting \"path\""),
        (folder("empty"), "is empty"),
        (folder("other"), "no Vault or OpenBao was initialized there"),
        (folder_stanza(&ours.folder().join("data")), "contains data of Strongroom"),
        ("storage \"cassandra\" {}\n".to_owned(), "vault operator migrate"),
        ("storage \"pebbledb\" {}\n".to_owned(), "bao operator migrate"),
        ("storage \"inmem\" {}\n".to_owned(), "exists only in the memory"),
    ] {
        check_refused(&vault, &config(&vault, &stanza), expected).await;
    }
    assert!(!vault.folder().join("missing").exists());

    // A file that a full disk has cut off stops the import at its secret.
    let secret = files(&vault.folder().join("data")).into_keys().find(|it| it.ends_with("_large"));
    fs::write(secret.unwrap(), "{\"Value\":\"AAAA").unwrap();
    check_refused(&vault, &vault.config(), "/large is damaged").await;
}

#[tokio::test]
async fn bad_snapshots_are_explained() {
    let mut vault = OldVault::start(VERSION, OldVault::RAFT).await;
    fill(&vault, 3).await;
    let snapshot = vault.snapshot().await;
    vault.stop().await;
    check_refused(&vault, &vault.config(), "vault operator raft snapshot save").await;

    let whole = fs::read(&snapshot).unwrap();
    let mut changed = shell(&vault, "gzip -dc < backup.snap");
    let middle = changed.len() / 2;
    changed[middle] ^= 1;
    fs::write(vault.folder().join("changed.tar"), changed).unwrap();
    let bad = vault.folder().join("bad.snap");
    for (content, expected) in [
        (Vec::new(), "the file is truncated"),
        (whole[..whole.len() / 2].to_vec(), "the file is truncated"),
        (whole[..whole.len() - 1].to_vec(), "the file is truncated"),
        (shell(&vault, "gzip < changed.tar"), "the file is damaged"),
        (b"{\"errors\":[\"permission denied\"]}".to_vec(), "is not a snapshot"),
        (shell(&vault, "tar cz vault.hcl"), "is not a snapshot"),
        (shell(&vault, "gzip -dc < backup.snap"), "compress it again with gzip"),
    ] {
        fs::write(&bad, content).unwrap();
        check_refused(&vault, &bad, expected).await;
    }
    check_refused(&vault, &vault.folder().join("missing.snap"), "No such file").await;

    // The name of the file does not matter.
    let renamed = vault.folder().join("backup");
    fs::rename(snapshot, &renamed).unwrap();
    let destination = Destination::new(&vault, FILE);
    let outcome = destination.import(&vault, &renamed, &[]).await;
    assert!(outcome.succeeded, "{}", outcome.text);
    let _server = destination.start(&vault).await;
    check_refused(&vault, &vault.snapshot().await, "was saved by Strongroom").await;
}
