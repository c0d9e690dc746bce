//! Runs the conformance suites on the frozen libraries in `tests/contracts`.

use std::path::PathBuf;

use plugin_api::Settings;
use plugin_host::{ProviderKind, load};
use testkit::native::c;

use crate::{RUNNING, Shared, opened, spec};

fn frozen(file: &str) -> PathBuf {
    c(&format!("tests/contracts/abi-0.4/{file}"), &[]).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn storage() {
    let _running = RUNNING.lock().await;
    let storage = opened(&frozen("storage.c"), ProviderKind::Storage).await;

    let report = conformance::storage::all(&storage).await;
    println!("{report}");
    report.assert_ok();

    let capabilities = report.capabilities.unwrap();
    assert!(capabilities.atomic_batch() && capabilities.checks, "{capabilities:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn seal() {
    let _running = RUNNING.lock().await;
    let loaded = load(&spec(ProviderKind::Seal, &frozen("seal.c"))).unwrap();
    let pairs = [("key_id".to_owned(), "one".to_owned()), ("key".to_owned(), "5a".repeat(32))];

    let seal = Shared(loaded.provider.open(Settings::new(pairs.into())).await.unwrap());
    conformance::seal::all(&seal).await.assert_ok();
}
