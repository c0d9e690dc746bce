//! Tests of the declaration in a component's manifest.

use std::fs;

use plugin_api::{Placement, Properties, manifest::WASM_SECTION};
use plugin_host::{ProviderKind, load};

use crate::fixtures::{component, open, spec};

const MANIFEST: &str = r#"{"name": "a", "version": "1", "kinds": ["storage"],
    "strongroom:declaration": {
        "settings": [{"name": "passphrase", "required": true, "secret": true}],
        "properties": {"placement": "local", "directory_setting": "path"}}}"#;

#[tokio::test]
async fn a_component_declares_settings_and_properties() {
    let size = 1 + WASM_SECTION.len() + MANIFEST.len();
    let header = [0, size as u8 | 0x80, (size >> 7) as u8, WASM_SECTION.len() as u8];
    let mut bytes = fs::read(component("storage-rust-mem.wasm")).unwrap();
    // The first manifest of a file counts.
    bytes.splice(8..8, [&header, WASM_SECTION.as_bytes(), MANIFEST.as_bytes()].concat());
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();

    let loaded = load(&spec(ProviderKind::Storage, file.path())).unwrap();
    assert_eq!(loaded.provider.properties(), Properties::new(Placement::Local));
    let error = open(&loaded, &[]).await.err().unwrap();
    assert_eq!(error.message, "the setting \"passphrase\" is missing; set it");

    // The component quotes the name of its first unknown setting.
    let error = open(&loaded, &[("hunter2", ""), ("passphrase", "hunter2")]).await.err().unwrap();
    assert!(error.message.contains("\"[redacted]\""), "{error}");
}
