//! Tests of the audit entries of a standby.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use audit::{DeclaredDevice, DeviceOptions};
use serde_json::{Value, json};

use super::{Pair, read, read_as, until, value};
use crate::{
    Forward,
    tests::{READ, server::TestRequest},
};

fn stanza(name: &str, file: &Path) -> DeclaredDevice {
    let options = [("file_path".to_owned(), file.to_str().unwrap().to_owned())].into();
    let device = DeviceOptions { kind: "file".to_owned(), options, ..DeviceOptions::default() };
    DeclaredDevice { name: name.to_owned(), device }
}

/// Starts two nodes whose device `file` writes to these files.
async fn audited(files: &[PathBuf; 2]) -> Pair {
    let pair = Pair::start_with(|node, is_standby| {
        node.settings.audit_devices = vec![stanza("file", &files[usize::from(is_standby)])];
    });
    pair.await.reading().await
}

/// Returns the entries of all reads of a path.
fn entries(file: &Path, path: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap();
    let all = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    all.filter(|it| it["request"]["path"] == path && it["request"]["operation"] == "read").collect()
}

#[tokio::test]
async fn the_answering_node_writes_one_pair_of_entries() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["active", "standby"].map(|name| folder.path().join(name));
    let pair = audited(&files).await;
    let change = pair.active.write("kv/a", json!({"k": "new"}));
    assert_eq!(pair.answers_after(change, &[read()]).await, [value("new")]);
    // The second read had two attempts. A refused read is left to the active node without a trace.
    assert_eq!(pair.answer(&read_as("s.unknown")).await, Err(Forward::Refused));
    let [_, _, request, response] = entries(&files[1], "kv/a").try_into().unwrap();
    assert_eq!((&request["type"], &response["type"]), (&json!("request"), &json!("response")));
    assert_eq!(request["request"]["id"], response["request"]["id"]);
    let hash = pair.active.active().audit.hash("file", "new").unwrap();
    assert_eq!(response["response"]["data"]["k"], hash);
    assert!(entries(&files[0], "kv/a").is_empty());

    let failing = TestRequest::new(READ, "sys/mounts/unmounted");
    assert_eq!(pair.answer(&failing).await, Err(Forward::Refused));
    let [request, response] = entries(&files[1], failing.path).try_into().unwrap();
    assert_eq!(request["request"]["id"], response["request"]["id"]);
    assert_eq!((&response["forwarded"], &response["response"]), (&json!(true), &Value::Null));

    let rotated = folder.path().join("rotated");
    std::fs::rename(&files[1], rotated).unwrap();
    pair.standby.node.reopen_audit().await;
    assert_eq!(pair.answer(&read()).await, value("new"));
    assert_eq!(entries(&files[1], "kv/a").len(), 2);
}

#[tokio::test]
async fn a_new_device_misses_no_read_and_a_disabled_one_gets_none() {
    let (pair, folder) = (Pair::start().await, tempfile::tempdir().unwrap());
    let file = folder.path().join("audit.log");
    let device = json!({"type": "file", "options": {"file_path": file}});
    let enable = pair.active.write("sys/audit/file", device);
    assert_eq!(pair.answers_after(enable, &[read()]).await, [Err(Forward::Conflict)]);
    pair.active.write("sys/config/auditing/request-headers/x-a", json!({})).await;
    assert_eq!(pair.answer(&read()).await, value("old"));
    assert!(pair.state().active.audit.headers().contains_key("x-a"));
    pair.delete("sys/audit/file").await;
    assert_eq!(pair.answer(&read()).await, value("old"));
    assert_eq!(entries(&file, "kv/a").len(), 2);
}

/// Waits until the standby reports that its audit devices fail, or that they work.
async fn until_audit_fails(pair: &Pair, fails: bool) {
    let problem = || pair.standby.node.standby_read_problem().unwrap_or_default();
    until(|| problem().contains("none of its audit devices works") == fails).await;
    assert_eq!(pair.standby.node.reads_on_standby(), !fails);
}

#[tokio::test]
async fn a_standby_without_a_working_device_forwards_until_the_repair() {
    let folder = tempfile::tempdir().unwrap();
    let obstacle = folder.path().join("obstacle");
    std::fs::write(&obstacle, "").unwrap();
    // No file can be created below another file.
    let files = [folder.path().join("active"), obstacle.join("standby")];
    let pair = audited(&files).await;

    assert_eq!(pair.answer(&read()).await, Err(Forward::Audit));
    until_audit_fails(&pair, true).await;

    std::fs::remove_file(obstacle).unwrap();
    until_audit_fails(&pair, false).await;
    assert_eq!(pair.answer(&read()).await, value("old"));
    assert_eq!(entries(&files[1], "kv/a").len(), 2);
}

#[tokio::test]
async fn a_standby_forwards_while_its_only_audit_file_hangs() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["active", "standby"].map(|name| folder.path().join(name));
    assert!(Command::new("mkfifo").arg(&files[1]).status().unwrap().success());
    // With both ends open, the pipe accepts entries until it is full.
    let mut pipe = File::options().read(true).write(true).open(&files[1]).unwrap();
    let pair = audited(&files).await;
    let state = pair.state();

    while let Ok(answer) = pair.answer(&read()).await {
        assert_eq!(Ok(answer), value("old"));
    }
    assert_eq!(pair.answer(&read()).await, Err(Forward::Audit));
    until_audit_fails(&pair, true).await;

    assert!(pipe.read(&mut vec![0; 1 << 20]).unwrap() > 0);
    until_audit_fails(&pair, false).await;
    assert_eq!(pair.answer(&read()).await, value("old"));
    assert!(Arc::ptr_eq(&state, &pair.state()), "a new session would open the file again");
}

#[tokio::test]
async fn a_standby_reads_only_with_the_stanzas_of_the_active_node() {
    let (pair, folder) = (Pair::start().await, tempfile::tempdir().unwrap());
    let files = ["active", "standby"].map(|name| folder.path().join(name));
    let declare = async {
        pair.active.node.configure_audit(vec![stanza("file", &files[0])]).await.unwrap();
    };
    assert_eq!(pair.answers_after(declare, &[read()]).await, [Err(Forward::Conflict)]);
    let problem = || pair.standby.node.standby_read_problem().unwrap_or_default();
    until(|| problem().contains("other audit stanzas")).await;
    assert_eq!(pair.begin(&read()).await.unwrap(), Err(Forward::Unavailable));
    pair.standby.node.configure_audit(vec![stanza("file", &files[1])]).await.unwrap();
    assert_eq!(pair.answer(&read()).await, value("old"));
    assert_eq!(entries(&files[1], "kv/a").len(), 2);
}
