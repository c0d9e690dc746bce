//! Tests of the frozen components in `tests/contracts`.

use std::path::{Path, PathBuf};

use plugin_api::{ErrorKind, Existing};
use plugin_host::{GrantTls, LoadedPlugin, ProviderKind, load};

use crate::{
    fixtures::{folder, http_grant, open, root, settings, spec},
    kms::Kms,
    seal::SealFactory,
    storage::Components,
};

const SETTINGS: [(&str, &str); 1] = [("path", "/data")];

fn frozen(file: &str) -> PathBuf {
    root().join("tests/contracts/wit-0.2").join(file)
}

fn ledger(data: &Path) -> LoadedPlugin {
    let mut spec = spec(ProviderKind::Storage, &frozen("ledger.wasm"));
    spec.grants = vec![folder("/data", data, true)];
    load(&spec).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn storage() {
    let data = tempfile::tempdir().unwrap();
    let loaded = ledger(data.path());

    // The component always offers its lock, and does not know this setting.
    let opened = open(&loaded, &[("path", "/data"), ("ha_enabled", "true")]).await.unwrap();
    assert!(opened.ha_lock.is_some());
    opened.storage.unwrap().close().await.unwrap();

    let mut options = conformance::Options::from_environment();
    // The other cases open many instances or write many keys, which is slow.
    let cases = "S L01 L02 L03 L04 L05 L06 L07 L08 L09 L10 V B U C D03 Y01 Y04";
    options.only = cases.split(' ').map(str::to_owned).collect();

    let report =
        conformance::storage::run(&Components::new(loaded, &SETTINGS, true), &options).await;
    println!("{report}");
    report.assert_ok();
    assert!(report.capabilities.unwrap().checks);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_component_without_the_optional_functions_gets_their_defaults() {
    let data = tempfile::tempdir().unwrap();
    let loaded = ledger(data.path());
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
async fn seal() {
    let kms = Kms::start().await;
    let mut spec = spec(ProviderKind::Seal, &frozen("seal-rust-http.wasm"));
    spec.grants = vec![http_grant(&[&kms.address], GrantTls::default())];

    let loaded = load(&spec).unwrap();
    conformance::seal::all(&SealFactory { kms, loaded }).await.assert_ok();
}
