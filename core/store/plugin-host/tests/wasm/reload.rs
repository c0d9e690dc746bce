//! Tests of replacing a component while it is in use, and of its status for operators.

use std::{path::Path, time::Duration};

use plugin_api::{Bytes, Settings};
use plugin_host::{Change, PluginSpec, ProviderKind, Runtime, StagedProviders};
use serde_json::{Value, json};

use crate::fixtures::{component, op, runtime, settings, spec};

/// Writes a copy of a WASM component with another digest. The copy has one more custom section,
/// which has no effect.
fn new_version(first: &PluginSpec, folder: &Path) -> PluginSpec {
    let mut bytes = std::fs::read(&first.path).unwrap();
    bytes.extend_from_slice(b"\0\x0b\x0ageneration");
    let path = folder.join("again.wasm");
    std::fs::write(&path, bytes).unwrap();
    let read = spec(first.kind, &path);
    PluginSpec { path, sha256: read.sha256, ..first.clone() }
}

async fn reload(runtime: &Runtime, spec: PluginSpec, settings: Settings) -> Result<Change, String> {
    let mut reload = StagedProviders::new(runtime, runtime.catalog());
    reload.load(spec).await.unwrap();
    reload.backend(ProviderKind::Storage, "tested", settings).await.map_err(|it| it.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_storage_in_memory_is_not_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let first = spec(ProviderKind::Storage, &component("storage-rust-mem.wasm"));
    let runtime = runtime(&first);
    let storage = runtime.storage("tested", settings(&[]), None).await.unwrap().storage;
    storage.put(op(), "a", Bytes::from_static(b"value")).await.unwrap();
    let second = new_version(&first, folder.path());
    assert_ne!(reload(&runtime, second, settings(&[])).await, Ok(Change::Replaced));
    assert_eq!(storage.get(op(), "a").await.unwrap().unwrap().value, "value");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_version_takes_over_the_folder() {
    let (folder, data) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut first = spec(ProviderKind::Storage, &component("storage-file.wasm"));
    first.grants = vec![crate::fixtures::folder("data", data.path(), true)];
    let runtime = runtime(&first);
    let storage =
        runtime.storage("tested", settings(&[("path", "data")]), None).await.unwrap().storage;
    storage.put(op(), "a", Bytes::from_static(b"value")).await.unwrap();
    let second = new_version(&first, folder.path());
    assert_eq!(reload(&runtime, second, settings(&[("path", "data")])).await, Ok(Change::Replaced));
    assert_eq!(storage.get(op(), "a").await.unwrap().unwrap().value, "value");
    storage.put(op(), "b", Bytes::from_static(b"more")).await.unwrap();
    // A copy of the folder is refused, although it has the same keys.
    let copy = tempfile::tempdir().unwrap();
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .arg(data.path().join("."))
        .arg(copy.path())
        .status();
    assert!(copied.unwrap().success());
    let mut elsewhere = first.clone();
    elsewhere.grants = vec![crate::fixtures::folder("data", copy.path(), true)];
    let why = reload(&runtime, elsewhere, settings(&[("path", "data")])).await.unwrap_err();
    assert!(why.contains("does not see the data of the old one"), "{why}");
    assert_eq!(storage.get(op(), "b").await.unwrap().unwrap().value, "more");
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["a", "b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn status() {
    let folder = tempfile::tempdir().unwrap();
    let mut first = spec(ProviderKind::Storage, &component("misbehaving.wasm"));
    let report = folder.path().join("report.json");
    let document = json!({
        "suite_version": "1", "contract": "storage", "class": "quick",
        "subject": { "sha256": hex::encode(first.sha256.unwrap()) },
        "capabilities": { "checks": true },
        "summary": { "pass": 3, "skip": 1, "fail": 0, "excused": 0 },
    });
    std::fs::write(&report, document.to_string()).unwrap();
    first.report = Some(report.clone());
    first.limits.call_time = Duration::from_secs(2);
    let runtime = runtime(&first);
    assert_eq!(runtime.status()[0]["in_use"], false);
    let storage = runtime.storage("tested", settings(&[]), None).await.unwrap().storage;
    storage.get(op(), "a").await.unwrap();
    storage.get(op(), "panic").await.unwrap_err();
    storage.get(op(), "a").await.unwrap();
    let shown = Value::Object(runtime.status().remove(0));
    let is = |pointer: &str, want: Value| {
        assert_eq!(shown.pointer(pointer), Some(&want), "{pointer} in {shown:#}");
    };
    is("/kind", json!("storage"));
    is("/name", json!("tested"));
    is("/loader", json!("wasm"));
    is("/in_use", json!(true));
    is("/generation", json!(1));
    is("/sha256", json!(hex::encode(first.sha256.unwrap())));
    is("/calls/get/count", json!(3));
    is("/calls/get/errors", json!(1));
    is("/instances/open", json!(1));
    is("/instances/restarts", json!(1));
    is("/last_error/operation", json!("get"));
    is("/last_error/kind", json!("Panicked"));
    is("/capabilities/verified/checks", json!(true));
    is("/conformance/pass", json!(3));
    // The status shows an error if the conformance report belongs to another file.
    let other = document.to_string().replace(&hex::encode(first.sha256.unwrap()), "00");
    std::fs::write(&report, other).unwrap();
    let again = self::runtime(&first);
    let error = again.status()[0]["conformance"]["error"].as_str().unwrap().to_owned();
    assert!(error.contains("another file"), "{error}");
}
