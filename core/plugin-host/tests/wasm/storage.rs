//! Runs the conformance suite on storage plugins that are WASM components.

use std::{path::PathBuf, process::Command, sync::Arc};

use async_trait::async_trait;
use conformance::storage::Factory;
use parking_lot::Mutex;
use plugin_api::{Result, Storage};
use plugin_host::{LoadedPlugin, Loader, ProviderKind, load};

use crate::fixtures::{component, folder, op, open, root, spec, storage, target_folder};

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
        drop(storage);
        if !self.durable {
            return Ok(None);
        }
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
    let target = target_folder();
    let built = Command::new(env!("CARGO"))
        .current_dir(root().join("plugins/storage-file"))
        .args(["rustc", "--quiet", "--release", "--target", "wasm32-wasip2", "--features", "wasm"])
        .args(["--crate-type", "cdylib", "--target-dir"])
        .arg(&target)
        .output()
        .unwrap();
    if built.status.success() {
        return target.join("wasm32-wasip2/release/storage_file.wasm");
    }
    let stderr = String::from_utf8_lossy(&built.stderr);
    let absent = stderr.contains("target may not be installed");
    assert!(absent, "the file storage does not build as a component:\n{stderr}");
    println!(
        "the prebuilt component is tested; to build one, run: rustup target add wasm32-wasip2"
    );
    component("storage-file.wasm")
}

#[tokio::test(flavor = "multi_thread")]
async fn file() {
    let data = tempfile::tempdir().unwrap();
    let mut spec = spec(ProviderKind::Storage, &storage_file());
    spec.grants = vec![folder("/data", data.path(), true)];
    let loaded = load(&spec).unwrap();
    let files = Components::new(loaded, &[("path", "/data")], true);
    let report = conformance::storage::all(&files).await;
    println!("{report}");
    report.assert_ok();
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
