//! Runs the conformance suites of storages and HA locks.

use std::sync::Arc;

use async_trait::async_trait;
use conformance::{Environment, Network};
use plugin_api::{HaLock, Opened, Result, Storage};
use testkit::mysql::{Flavor, PASSWORD};

use crate::database::Database;

/// Maximum number of database connections of one storage.
const CONNECTIONS_MAX: usize = 20;

on_both_servers!(storage_conforms, lock_conforms);

/// Factory that opens the storage and the HA lock for the conformance suites.
struct Factory(Database);

impl Factory {
    async fn opened(&self, more: &[(&str, &str)]) -> Result<Opened> {
        let limit = CONNECTIONS_MAX.to_string();
        self.0.open(&[&[("max_parallel", limit.as_str())], more].concat()).await
    }

    async fn storage(&self, more: &[(&str, &str)]) -> Result<Arc<dyn Storage>> {
        Ok(self.opened(more).await?.storage.unwrap())
    }

    async fn lock(&self, more: &[(&str, &str)]) -> Result<Arc<dyn HaLock>> {
        Ok(self.opened(more).await?.ha_lock.unwrap())
    }
}

#[async_trait]
impl Environment for Factory {
    fn secrets(&self) -> Vec<String> {
        vec![PASSWORD.to_owned()]
    }

    async fn crash(&self) -> Result<bool> {
        self.0.restart();
        Ok(true)
    }
}

#[async_trait]
impl conformance::storage::Factory for Factory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.storage(&[]).await
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        self.storage(&[]).await.map(Some)
    }

    async fn reopen(&self, old: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(old);
        self.storage(&[]).await.map(Some)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.storage(&[(name, value)]).await)
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for Factory {
    fn upstream(&self) -> String {
        self.0.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        self.storage(&[("address", address)]).await
    }

    async fn open_denied(&self, address: &str, password: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.storage(&[("address", address), ("password", password)]).await)
    }

    /// Connects to `127.0.0.1`, although the certificate is valid only for `localhost`.
    async fn open_misnamed(&self, address: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.storage(&[("address", address), ("tls_ca_file", &self.0.file("ca.crt"))]).await)
    }

    fn connections_max(&self) -> Option<usize> {
        Some(CONNECTIONS_MAX)
    }
}

#[async_trait]
impl conformance::ha_lock::Factory for Factory {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        self.lock(&[]).await
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        self.lock(&[]).await.map(Some)
    }

    async fn reopen(&self, old: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(old);
        self.lock(&[]).await.map(Some)
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn HaLock> for Factory {
    fn upstream(&self) -> String {
        self.0.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn HaLock>> {
        self.lock(&[("address", address)]).await
    }
}

/// The server has the smallest packets that the storage accepts, and unsuitable defaults.
async fn storage_conforms(flavor: Flavor) {
    let options = [
        "--max-allowed-packet=4M",
        "--transaction-isolation=READ-UNCOMMITTED",
        "--autocommit=0",
        "--sql-mode=ANSI,NO_BACKSLASH_ESCAPES",
    ];
    let report = conformance::storage::all(&Factory(Database::start(flavor, &options))).await;
    println!("{report}");
    report.assert_ok();
    if flavor == Flavor::Mariadb {
        testkit::manual::assert_row("mysql", &report);
    }
}

async fn lock_conforms(flavor: Flavor) {
    let database = Database::start(flavor, &["--default-time-zone=+09:00"]);
    let factory = Factory(database);
    testkit::ha_lock::assert_ttl_adapts(&factory).await;
    let report = conformance::ha_lock::all(&factory).await;
    println!("{report}");
    report.assert_ok();
    if flavor == Flavor::Mariadb {
        testkit::manual::assert_row("mysql", &report);
    }
}
