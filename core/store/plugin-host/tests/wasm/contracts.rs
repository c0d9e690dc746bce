//! Tests of the components of each version of the WIT package in `tests/contracts`.

use std::path::{Path, PathBuf};

use plugin_api::{ErrorKind, Existing};
use plugin_host::{EarlierContract, GrantTls, LoadedPlugin, ProviderKind, check_file, load};

use crate::{
    fixtures::{folder, http_grant, open, root, settings, spec},
    kms::Kms,
    seal::SealFactory,
    storage::Components,
};

const SETTINGS: [(&str, &str); 1] = [("path", "/data")];

fn frozen(file: &str) -> PathBuf {
    root().join("tests/contracts").join(file)
}

fn ledger(version: &str, data: &Path) -> LoadedPlugin {
    let mut spec = spec(ProviderKind::Storage, &frozen(&format!("{version}/ledger.wasm")));
    spec.grants = vec![folder("/data", data, true)];
    load(&spec).unwrap()
}

async fn storage_conforms(loaded: LoadedPlugin) {
    let mut options = conformance::Options::from_environment();
    // The other cases open many instances or write many keys. That is slow, whatever the version.
    let cases = "S L01 L02 L03 L04 L05 L06 L07 L08 L09 L10 V B U C D03 Y01 Y04";
    options.only = cases.split(' ').map(str::to_owned).collect();
    let report =
        conformance::storage::run(&Components::new(loaded, &SETTINGS, true), &options).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.capabilities.unwrap().checks);
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_of_wit_0_1() {
    let data = tempfile::tempdir().unwrap();
    let loaded = ledger("wit-0.1", data.path());
    assert_eq!(loaded.earlier_contract, Some(EarlierContract::Wit01));
    let error = open(&loaded, &[("ha_enabled", "true")]).await.err().unwrap();
    assert!(error.message.contains("built for WIT 0.1 and serves only a single node"), "{error}");
    let opened = open(&loaded, &SETTINGS).await.unwrap();
    let storage = opened.storage.unwrap();
    assert!(opened.ha_lock.is_none() && !storage.capabilities().changes);
    storage.close().await.unwrap();
    storage_conforms(loaded).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_of_wit_0_2() {
    let data = tempfile::tempdir().unwrap();
    let loaded = ledger("wit-0.2", data.path());
    // The component always offers its lock, and does not know this setting.
    let opened = open(&loaded, &[("path", "/data"), ("ha_enabled", "true")]).await.unwrap();
    assert!(opened.ha_lock.is_some());
    opened.storage.unwrap().close().await.unwrap();
    storage_conforms(loaded).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_component_without_the_optional_functions_gets_their_defaults() {
    let data = tempfile::tempdir().unwrap();
    let loaded = ledger("wit-0.2", data.path());
    assert!(!loaded.has_open_existing);

    let provider = loaded.provider;
    assert_eq!(provider.account(settings(&SETTINGS)).unwrap_err().kind, ErrorKind::Unsupported);
    assert_eq!(provider.inspect(settings(&SETTINGS)), Ok(None));

    let Ok(Existing::Open(opened)) = provider.open_existing(settings(&SETTINGS)).await else {
        panic!("open_existing has not called open");
    };
    assert!(!opened.ha_lock.unwrap().renews_in_any_order());
}

#[tokio::test(flavor = "multi_thread")]
async fn seals() {
    for file in ["wit-0.1/seal-rust-http.wasm", "wit-0.2/seal-rust-http.wasm"] {
        let kms = Kms::start().await;
        let mut spec = spec(ProviderKind::Seal, &frozen(file));
        spec.grants = vec![http_grant(&[&kms.address], GrantTls::default())];
        let loaded = load(&spec).unwrap();
        conformance::seal::all(&SealFactory { kms, loaded }).await.assert_ok();
    }
}

/// Loading checks the name and the type of each import.
#[test]
fn all_functions_of_the_server_exist_for_wit_0_1() {
    let loaded = load(&spec(ProviderKind::Seal, &frozen("wit-0.1/imports.wasm"))).unwrap();
    assert_eq!(loaded.manifest.world.as_deref(), Some("strongroom:plugin/seal@0.1.0"));
}

#[test]
fn a_lock_of_wit_0_1_is_refused() {
    let spec = spec(ProviderKind::HaLock, &frozen("wit-0.1/ledger.wasm"));
    let words = "was built for WIT 0.1, whose HA locks do not say";
    assert!(load(&spec).unwrap_err().to_string().contains(words));
    assert!(check_file(&spec).iter().any(|error| error.to_string().contains(words)));
}
