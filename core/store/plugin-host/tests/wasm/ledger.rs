//! Conformance of a component that is a storage with checks, and an HA lock.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{HaLock, Opened, Result, Storage};
use plugin_host::{LoadedPlugin, PluginSpec, ProviderKind, load};

use crate::fixtures::{component, folder, op, open, spec};

/// Storage and HA lock of the component `ledger` in a temporary folder. All nodes of a test share
/// one instance, because the folder can be open only once.
struct Ledger {
    loaded: LoadedPlugin,
    opened: Mutex<Option<Opened>>,
    _folder: tempfile::TempDir,
}

fn granted(kind: ProviderKind, path: &std::path::Path) -> PluginSpec {
    let mut spec = spec(kind, &component("ledger.wasm"));
    spec.grants = vec![folder("/data", path, true)];
    spec
}

const SETTINGS: [(&str, &str); 1] = [("path", "/data")];

impl Ledger {
    fn new(kind: ProviderKind) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let loaded = load(&granted(kind, folder.path())).unwrap();
        assert_eq!(loaded.manifest.kinds, ["storage", "ha-lock"]);
        Self { loaded, opened: Mutex::new(None), _folder: folder }
    }

    async fn opened(&self) -> Result<Opened> {
        let opened = self.opened.lock().clone();
        match opened {
            Some(opened) => Ok(opened),
            None => {
                let opened = open(&self.loaded, &SETTINGS).await?;
                Ok(self.opened.lock().insert(opened).clone())
            }
        }
    }

    /// Closes the WASM storage component, and opens it again with the same data. Only one instance
    /// can use the data at a time.
    async fn close_and_open(&self) -> Result<Opened> {
        let before = self.opened.lock().take();
        if let Some(storage) = before.and_then(|opened| opened.storage) {
            storage.close().await?;
        }
        self.opened().await
    }
}

const TTL: Duration = Duration::from_millis(500);

#[async_trait]
impl conformance::storage::Factory for Ledger {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        Ok(self.opened().await?.storage.unwrap())
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        Ok(self.opened().await?.storage)
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        Ok(self.close_and_open().await?.storage)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        let settings = [("path", "/data"), (name, value)];
        Some(open(&self.loaded, &settings).await.map(|opened| opened.storage.unwrap()))
    }
}

#[async_trait]
impl conformance::ha_lock::Factory for Ledger {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        Ok(self.opened().await?.ha_lock.unwrap())
    }

    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        Ok(self.close_and_open().await?.ha_lock)
    }

    fn ttl(&self) -> Duration {
        TTL
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn conforms_as_a_storage() {
    let report = conformance::storage::all(&Ledger::new(ProviderKind::Storage)).await;
    println!("{report}");
    report.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn conforms_as_a_lock() {
    let report = conformance::ha_lock::all(&Ledger::new(ProviderKind::HaLock)).await;
    println!("{report}");
    report.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_outlives_its_instance() {
    let ledger = Ledger::new(ProviderKind::HaLock);
    let lock = ledger.opened().await.unwrap().ha_lock.unwrap();
    let ttl = Duration::from_secs(60);
    assert_eq!(lock.acquire(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
    let lock = ledger.close_and_open().await.unwrap().ha_lock.unwrap();
    assert_eq!(lock.acquire(op(), "core/lock", "two", ttl).await.unwrap(), None);
    assert_eq!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap(), Some(ttl));
}

#[tokio::test]
async fn the_lock_overtakes_the_calls_that_wait_for_an_instance() {
    const WRITES: usize = 200;
    let ledger = Ledger::new(ProviderKind::Storage);
    let Opened { storage: Some(storage), ha_lock: Some(lock), .. } = ledger.opened().await.unwrap()
    else {
        panic!("the ledger lacks a contract")
    };
    let mut writes = tokio::task::JoinSet::new();
    for number in 0..WRITES {
        let storage = storage.clone();
        writes.spawn(async move { storage.put(op(), &format!("{number}"), "a".into()).await });
    }
    writes.join_next().await.unwrap().unwrap().unwrap();
    lock.acquire(op(), "lock", "a", TTL).await.unwrap().unwrap();
    // The lock of the server and the write gate use entries.
    storage.put(op(), "core/writer", "a".into()).await.unwrap();
    storage.get(op(), "core/lock").await.unwrap();

    while writes.try_join_next().is_some() {}
    assert!(writes.len() > WRITES / 2, "only {} writes still wait", writes.len());
}
