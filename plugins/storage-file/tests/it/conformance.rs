//! Runs the conformance suite on the file storage.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use async_trait::async_trait;
use conformance::storage::Factory;
use parking_lot::Mutex;
use plugin_api::{ErrorKind, Provider, Result, Settings, Storage};
use storage_file::{FileConfig, FileProvider, FileStorage};

/// Factory that opens the storage for the conformance suite. Only one instance can use the folder,
/// so all cases share it.
struct FileFactory {
    folder: tempfile::TempDir,
    opened: Mutex<Option<Arc<dyn Storage>>>,
}

impl FileFactory {
    async fn open_new(&self) -> Result<Arc<dyn Storage>> {
        let config = FileConfig { path: self.folder.path().to_owned() };
        let storage: Arc<dyn Storage> = Arc::new(FileStorage::open(config).await?);
        *self.opened.lock() = Some(storage.clone());
        Ok(storage)
    }
}

#[async_trait]
impl Factory for FileFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        let opened = self.opened.lock().clone();
        match opened {
            Some(storage) => Ok(storage),
            None => self.open_new().await,
        }
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        self.opened.lock().take();
        Ok(Some(self.open_new().await?))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn conforms() {
    let folder = tempfile::tempdir().unwrap();
    let factory = FileFactory { folder, opened: Mutex::new(None) };
    let report = conformance::storage::all(&factory).await;
    println!("{report}");
    report.assert_ok();
    testkit::manual::assert_row("file", &report);
}

async fn check(settings: &[(&str, &str)], words: &str) {
    let values = settings.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    let values = Settings::new(values.collect::<BTreeMap<_, _>>());
    let error = FileProvider.open(values).await.err().map(|error| (error.kind, error.message));
    let right = error.as_ref().is_some_and(|(kind, message)| {
        *kind == ErrorKind::ConfigInvalid && message.contains(words)
    });
    assert!(right, "{settings:?}: {error:?}");
}

#[tokio::test]
async fn settings() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_str().unwrap();
    check(&[], "\"path\" is missing").await;
    check(&[("path", "")], "\"path\" is empty").await;
    check(&[("path", path), ("pathh", path)], "\"pathh\" is not known").await;
    let settings = BTreeMap::from([("path".to_owned(), path.to_owned())]);
    let opened = FileProvider.open(Settings::new(settings)).await.unwrap();
    assert!(opened.storage.is_some() && opened.ha_lock.is_none() && opened.seal.is_none());
    assert!(Path::new(path).join("_/lock").exists());
}
