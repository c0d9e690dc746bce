//! Runs the conformance suites of storages and HA locks.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use conformance::{Environment, Network};
use plugin_api::{HaLock, Opened, Provider, Result, Settings, Storage};
use storage_postgresql::PostgresqlProvider;

use crate::server::{PASSWORD, Postgres, ShutdownMode};

/// Maximum number of database connections of one storage.
const CONNECTIONS_MAX: usize = 20;

/// Factory that opens the storage and the HA lock for the conformance suites.
struct PostgresFactory {
    server: Postgres,
}

async fn open(mut settings: BTreeMap<String, String>) -> Result<Opened> {
    settings.insert("max_parallel".to_owned(), CONNECTIONS_MAX.to_string());
    PostgresqlProvider.open(Settings::new(settings)).await
}

async fn open_at(address: &str) -> Result<Opened> {
    open(Postgres::settings_at(address, "sslmode=disable")).await
}

fn storage(opened: Opened) -> Arc<dyn Storage> {
    opened.storage.unwrap()
}

fn lock(opened: Opened) -> Arc<dyn HaLock> {
    opened.ha_lock.unwrap()
}

#[async_trait]
impl Environment for PostgresFactory {
    fn secrets(&self) -> Vec<String> {
        vec![PASSWORD.to_owned()]
    }

    async fn restart(&self) -> Result<bool> {
        self.server.restart(ShutdownMode::Fast);
        Ok(true)
    }

    async fn crash(&self) -> Result<bool> {
        self.server.restart(ShutdownMode::Immediate);
        Ok(true)
    }
}

#[async_trait]
impl conformance::storage::Factory for PostgresFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        open_at(&self.server.address()).await.map(storage)
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        open_at(&self.server.address()).await.map(|opened| Some(storage(opened)))
    }

    async fn reopen(&self, old: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(old);
        open_at(&self.server.address()).await.map(|opened| Some(storage(opened)))
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.server.open(&[(name, value)]).await.map(storage))
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for PostgresFactory {
    fn upstream(&self) -> String {
        self.server.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        open_at(address).await.map(storage)
    }

    async fn open_denied(&self, address: &str, password: &str) -> Option<Result<Arc<dyn Storage>>> {
        let mut settings = Postgres::settings_at(address, "sslmode=disable");
        for value in settings.values_mut() {
            *value = value.replace(PASSWORD, password);
        }
        Some(open(settings).await.map(storage))
    }

    /// Opens the storage with a TLS host name mismatch: connects to `127.0.0.1`, although the
    /// certificate is valid only for `localhost`.
    async fn open_misnamed(&self, address: &str) -> Option<Result<Arc<dyn Storage>>> {
        let authority = self.server.path("server.crt").display().to_string();
        let parameters = format!("sslmode=verify-full&sslrootcert={authority}");
        Some(open(Postgres::settings_at(address, &parameters)).await.map(storage))
    }

    fn connections_max(&self) -> Option<usize> {
        Some(CONNECTIONS_MAX)
    }
}

#[async_trait]
impl conformance::ha_lock::Factory for PostgresFactory {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        open_at(&self.server.address()).await.map(lock)
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        open_at(&self.server.address()).await.map(|opened| Some(lock(opened)))
    }

    async fn reopen(&self, old: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(old);
        open_at(&self.server.address()).await.map(|opened| Some(lock(opened)))
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn HaLock> for PostgresFactory {
    fn upstream(&self) -> String {
        self.server.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn HaLock>> {
        open_at(address).await.map(lock)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_conforms() {
    let factory = PostgresFactory { server: Postgres::start() };
    let report = conformance::storage::all(&factory).await;
    println!("{report}");
    report.assert_ok();
    testkit::manual::assert_row("postgresql", &report);
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_conforms() {
    let factory = PostgresFactory { server: Postgres::start() };
    testkit::ha_lock::assert_ttl_adapts(&factory).await;
    let report = conformance::ha_lock::all(&factory).await;
    println!("{report}");
    report.assert_ok();
    testkit::manual::assert_row("postgresql", &report);
}
