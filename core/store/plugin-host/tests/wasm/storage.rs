//! Runs the conformance suite on storage plugins that are WASM components.

use std::{
    fs,
    os::unix::net::UnixListener,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use conformance::{Options, storage::Factory};
use parking_lot::Mutex;
use plugin_api::{Result, Storage};
use plugin_host::{LoadedPlugin, Loader, ProviderKind, load};
use testkit::build;

use crate::fixtures::{component, folder, op, open, spec, storage};

/// Opens a WASM component for the conformance suite. All cases share one instance until it is
/// reopened.
pub(crate) struct Components {
    loaded: LoadedPlugin,
    settings: Vec<(&'static str, &'static str)>,
    /// Whether the data still exists after the storage was reopened.
    durable: bool,
    opened: Mutex<Option<Arc<dyn Storage>>>,
}

impl Components {
    pub(crate) fn new(
        loaded: LoadedPlugin,
        settings: &[(&'static str, &'static str)],
        durable: bool,
    ) -> Self {
        Self { loaded, settings: settings.to_vec(), durable, opened: Mutex::new(None) }
    }

    async fn fresh(&self) -> Result<Arc<dyn Storage>> {
        let storage = open(&self.loaded, &self.settings).await?.storage.unwrap();
        *self.opened.lock() = Some(storage.clone());
        Ok(storage)
    }
}

#[async_trait]
impl Factory for Components {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        let opened = self.opened.lock().clone();
        match opened {
            Some(storage) => Ok(storage),
            None => self.fresh().await,
        }
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        let mut settings = self.settings.clone();
        settings.push((name, value));
        let opened = open(&self.loaded, &settings).await;
        Some(opened.map(|opened| opened.storage.unwrap()))
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        if !self.durable {
            return Ok(None);
        }
        // A dropped storage closes in the background, and keeps its folder locked until then.
        storage.close().await?;
        self.opened.lock().take();
        Ok(Some(self.fresh().await?))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn in_memory() {
    let loaded = load(&spec(ProviderKind::Storage, &component("storage-rust-mem.wasm"))).unwrap();
    assert_eq!(loaded.loader, Loader::Wasm);
    assert_eq!(loaded.manifest.name, "mem-rust");
    assert_eq!(loaded.manifest.kinds, ["storage"]);
    assert_eq!(loaded.manifest.world.as_deref(), Some("strongroom:plugin/storage@0.2.0"));
    let report = conformance::storage::all(&Components::new(loaded, &[], false)).await;
    println!("{report}");
    report.assert_ok();
}

/// Builds the file storage as a WASM component. Returns the prebuilt component if the
/// target `wasm32-wasip2` is not installed.
fn storage_file() -> PathBuf {
    if build::has_wasm_target() {
        return build::provider_component("storage-file");
    }
    testkit::skip("needs the target wasm32-wasip2: rustup target add wasm32-wasip2");
    component("storage-file.wasm")
}

#[tokio::test(flavor = "multi_thread")]
async fn file() {
    // The other cases write many files or open many instances, which is slow. Other components and
    // the bundled file storage pass them in the default run.
    let cases = "S01 S02 S03 S04 S05 L01 L02 L03 B01 B02 U Y01";
    let only = cases.split(' ').map(str::to_owned).collect();
    check_file(&component("storage-file.wasm"), &Options { only, ..Options::from_environment() })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn file_with_all_cases() {
    check_file(&storage_file(), &Options::from_environment()).await;
}

async fn check_file(component: &Path, options: &Options) {
    let data = tempfile::tempdir().unwrap();
    let mut spec = spec(ProviderKind::Storage, component);
    spec.grants = vec![folder("/data", data.path(), true)];
    let loaded = load(&spec).unwrap();
    let files = Components::new(loaded, &[("path", "/data")], true);
    let report = conformance::storage::run(&files, options).await;
    println!("{report}");
    report.assert_ok();
}

/// Replaces a changed folder with a socket, so that an attempt to sync it fails.
#[tokio::test(flavor = "multi_thread")]
async fn file_syncs_its_folders() {
    let data = tempfile::tempdir().unwrap();
    let mut spec = spec(ProviderKind::Storage, &component("storage-file.wasm"));
    spec.grants = vec![folder("/data", data.path(), true)];
    let storage = storage(&spec, &[("path", "/data")]).await;
    storage.put(op(), "changed/key", "1".into()).await.unwrap();

    let changed = data.path().join("changed");
    fs::remove_dir_all(&changed).unwrap();
    UnixListener::bind(&changed).unwrap();

    let error = storage.close().await.unwrap_err();
    assert!(error.message.contains("/data/changed"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn closed() {
    let storage =
        storage(&spec(ProviderKind::Storage, &component("storage-rust-mem.wasm")), &[]).await;
    storage.put(op(), "a", "1".into()).await.unwrap();
    assert_eq!(storage.get(op(), "a").await.unwrap().unwrap().value, "1");
    storage.close().await.unwrap();
    let error = storage.get(op(), "a").await.unwrap_err();
    assert_eq!(error.message, "the plugin \"tested\" has been closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn settings() {
    let loaded = load(&spec(ProviderKind::Storage, &component("storage-rust-mem.wasm"))).unwrap();
    let error = open(&loaded, &[("pth", "/x")]).await.err().unwrap();
    assert!(error.message.contains("the setting \"pth\" is not known here"), "{error}");
    // Each instance has its own data.
    let (one, two) = (open(&loaded, &[]).await.unwrap(), open(&loaded, &[]).await.unwrap());
    let (one, two) = (one.storage.unwrap(), two.storage.unwrap());
    one.put(op(), "a", "1".into()).await.unwrap();
    assert_eq!(two.get(op(), "a").await.unwrap(), None);
}
