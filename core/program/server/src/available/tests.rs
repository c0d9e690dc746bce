//! Tests of the list of providers.

use std::{fs, path::Path};

use testkit::manual::{check_generated_part, escape};

use super::*;

const KINDS: [ProviderKind; 3] = [ProviderKind::Storage, ProviderKind::HaLock, ProviderKind::Seal];

fn catalog() -> Catalog {
    crate::Providers::new().into_catalog().unwrap()
}

fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."))
}

#[test]
fn every_bundled_provider_is_offered() {
    let all = available_providers(&catalog(), None);
    for kind in KINDS {
        for name in catalog().labels(kind) {
            assert!(crate::providers::is_reserved(&name), "{name}");
            let is_offered = all.iter().any(|it| it.kind == kind && it.name == name);
            assert_eq!(is_offered, name != "inmem", "{kind} {name}");
        }
    }
    assert!(
        all.iter().all(|it| it.description != CUSTOM_DESCRIPTION),
        "each one needs a declaration"
    );
    let first = |kind| all.iter().find(|it| it.kind == kind).unwrap();
    assert_eq!(first(ProviderKind::Seal).name, "shamir");
}

#[cfg(all(feature = "raft", feature = "gcs"))]
#[test]
fn raft_and_buckets_are_offered_as_locks() {
    let all = available_providers(&catalog(), None);
    let is_lock = |name| all.iter().any(|it| it.kind == ProviderKind::HaLock && it.name == name);

    assert_eq!(["raft", "gcs", "file", "inmem"].map(is_lock), [true, true, false, false]);
}

/// Returns the path of a provider's reference page, below `docs/`.
fn reference_page(provider: &str) -> String {
    let seal = format!("reference/seals/{provider}.md");
    match provider {
        "s3" | "azure" | "gcs" => "reference/storage/object-storage.md".to_owned(),
        _ if repository().join("docs").join(&seal).exists() => seal,
        _ => format!("reference/storage/{provider}.md"),
    }
}

fn table_row(setting: &Setting) -> String {
    assert!(setting.help.ends_with('.'), "{}", setting.name);
    let default = match &setting.default {
        Some(value) => format!("`{value}`"),
        None if setting.is_required => "Required".to_owned(),
        None => "–".to_owned(),
    };
    format!("| `{}` | {default} | {} |\n", setting.name, escape(&setting.help))
}

#[test]
fn the_reference_of_provider_settings_is_current() {
    let all = available_providers(&catalog(), None);
    for ProviderInfo { name, settings, .. } in all.iter().filter(|it| !it.settings.is_empty()) {
        let rows: String = settings.iter().map(table_row).collect();
        let table = format!("| Setting | Default | Description |\n|---|---|---|\n{rows}");
        check_generated_part(&reference_page(name), name, &table);
    }
}

#[test]
fn only_known_settings_are_not_secret() {
    use ProviderKind::{Seal, Storage};
    let all = available_providers(&catalog(), None);
    for (kind, provider, setting, is_secret) in [
        (Seal, "static", "current_key", true),
        (Seal, "static", "current_key_id", false),
        (Seal, "pkcs11", "pin", true),
        (Seal, "awskms", "secret_key", true),
        (Seal, "awskms", "kms_key_id", false),
        (Seal, "azurekeyvault", "client_secret", true),
        (Seal, "azurekeyvault", "cert_bytes", true),
        (Seal, "azurekeyvault", "unknown", true),
        (Storage, "postgresql", "connection_url", true),
        (Storage, "etcd", "password", true),
        (Storage, "etcd", "address", false),
        (Storage, "file", "address", true),
        (Storage, "file", "ha_enabled", false),
    ] {
        for found in all.iter().filter(|it| it.kind == kind && it.name == provider) {
            assert_eq!(found.is_secret(setting), is_secret, "{provider} {setting}");
        }
    }
}

#[cfg(feature = "wasm")]
#[test]
fn a_plugin_in_the_folder_is_offered_with_a_stanza_that_loads_it() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["storage-rust-mem.wasm", "storage-file.wasm", "seal-rust-http.wasm"] {
        let source = repository().join("tests/components").join(name);
        fs::copy(source, folder.path().join(name)).unwrap();
    }
    fs::write(folder.path().join("README"), "no plugin").unwrap();
    let plugin = |kind| {
        let mut all = available_providers(&catalog(), Some(folder.path()));
        all.retain(|it| it.kind == kind && it.plugin_stanza.is_some());
        // The bundled storage `file` hides the plugin with this name.
        assert_eq!(all.len(), 1, "{all:?}");
        all.remove(0)
    };
    plugin(ProviderKind::Storage);

    assert!(plugin(ProviderKind::Seal).description.contains("seal-rust-http.wasm.grants"));
    let grant = "\u{feff}grant \"http\" \"kms\" {\r\n origins = [\"http://127.0.0.1:1\"]\r\n}";
    fs::write(folder.path().join("seal-rust-http.wasm.grants"), grant).unwrap();
    let text = plugin(ProviderKind::Seal).plugin_stanza.unwrap();
    let loaded = config::Config::from_texts("", &[&text, "storage \"inmem\" {}"], &|_| None);
    let specs = crate::plugins::specs(&loaded.unwrap().config).unwrap();
    assert_eq!(specs[0].grants.len(), 1);
}
