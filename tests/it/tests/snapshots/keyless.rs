//! Tests of the safety snapshots that an offline restore saves without any keys.

use std::{fs, path::Path};

use super::{FILE, command, get, put, run};
use crate::support::{TestServer, mount_kv};

/// Runs `operator snapshot` without a token, checks its exit code, and returns its standard error.
fn ends_with(code: i32, server: &TestServer, arguments: &[&str], file: &Path) -> String {
    let output = command(server, "", arguments, file).output().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[tokio::test]
async fn the_readable_entries_are_saved_and_can_be_verified_and_restored() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    mount_kv(&root).await;
    let file = server.folder().join("a.snap");
    run(&server, &keys.root_token, &["save"], &file);
    put(&root, "a", "later").await;

    let restore = ["restore", &format!("-config={}", server.config().display())];
    assert!(!ends_with(2, &server, &restore, &file).contains("set another"));

    assert!(server.stop().success());
    fs::write(server.folder().join("data/logical/_broken"), "corrupt").unwrap();
    let warning = ends_with(0, &server, &[restore[0], restore[1], "-allow-unsaved"], &file);
    let (_, rest) = warning.split_once("readable entries is at ").expect(&warning);
    let partial = Path::new(rest.split('"').nth(1).unwrap());

    let undo = ends_with(0, &server, &restore, &file);
    let (_, rest) = undo.split_once("SERVER_CONFIG ").expect(&undo);
    let whole = Path::new(rest.lines().next().unwrap());

    let keys_file = server.folder().join("keys");
    fs::write(&keys_file, keys.keys_base64.join("\n")).unwrap();
    let flag = format!("-keys-file={}", keys_file.display());
    assert!(ends_with(2, &server, &["verify", &flag], whole).contains("add -force"));
    assert!(ends_with(0, &server, &["verify", "-force", &flag], whole).contains("WARNING"));
    ends_with(3, &server, &["verify", "-force", &flag], partial);

    server.start_again().await;
    server.unseal(&keys).await;
    assert!(get(&root, "a").await.is_null());
    run(&server, &keys.root_token, &["restore", "-force"], partial);
    assert_eq!(get(&root, "a").await, "later");
}
