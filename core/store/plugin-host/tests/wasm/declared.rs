//! Tests of the declaration in a component's manifest.

use std::{fs, net::TcpListener, time::Duration};

use plugin_api::{Op, Placement, Properties, Secret, manifest::WASM_SECTION};
use plugin_host::{GrantTls, ProviderKind, load};
use tempfile::NamedTempFile;

use crate::fixtures::{component, http_grant, op, open, spec};

const MANIFEST: &str = r#"{"name": "a", "version": "1", "kinds": ["storage"],
    "strongroom:declaration": {
        "settings": [{"name": "passphrase", "required": true, "secret": true}],
        "properties": {"placement": "local", "directory_setting": "path"}}}"#;

/// Returns a copy of a component with another manifest.
fn with_manifest(name: &str, manifest: &str) -> NamedTempFile {
    let size = 1 + WASM_SECTION.len() + manifest.len();
    let header = [0, size as u8 | 0x80, (size >> 7) as u8, WASM_SECTION.len() as u8];
    let mut bytes = fs::read(component(name)).unwrap();
    // The first manifest of a file counts.
    bytes.splice(8..8, [&header, WASM_SECTION.as_bytes(), manifest.as_bytes()].concat());
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    file
}

#[tokio::test]
async fn the_limit_of_calls_holds_for_all_instances() {
    let manifest = r#"{"name": "a", "version": "1", "kinds": ["seal"],
        "strongroom:declaration": {"max_concurrent_calls": 1}}"#;
    let file = with_manifest("seal-rust-http.wasm", manifest);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", silent.local_addr().unwrap());
    let mut spec = spec(ProviderKind::Seal, file.path());
    spec.grants = vec![http_grant(&[&address], GrantTls::default())];

    let loaded = load(&spec).unwrap();
    let settings = [("address", address.as_str()), ("token", "a"), ("key_name", "a")];
    let first = open(&loaded, &settings).await.unwrap().seal.unwrap();
    let second = open(&loaded, &settings).await.unwrap().seal.unwrap();

    let secret = Secret::new(vec![1]);
    let hanging = tokio::spawn(async move { first.status(op()).await });
    silent.set_nonblocking(true).unwrap();
    let _connection =
        testkit::poll::retry_async(async || silent.accept().map_err(|it| it.to_string())).await;

    second.wrap(Op::within(Duration::from_millis(500)), &secret, b"").await.unwrap_err();
    silent.accept().unwrap_err();
    hanging.abort();
}

#[tokio::test]
async fn a_component_declares_settings_and_properties() {
    let file = with_manifest("storage-rust-mem.wasm", MANIFEST);
    let loaded = load(&spec(ProviderKind::Storage, file.path())).unwrap();
    assert_eq!(loaded.provider.properties(), Properties::new(Placement::Local));
    let error = open(&loaded, &[]).await.err().unwrap();
    assert_eq!(error.message, "the setting \"passphrase\" is missing; set it");

    // The component quotes the name of its first unknown setting.
    let error = open(&loaded, &[("hunter2", ""), ("passphrase", "hunter2")]).await.err().unwrap();
    assert!(error.message.contains("\"[redacted]\""), "{error}");
}
