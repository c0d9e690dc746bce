//! Runs the conformance suites.

use std::sync::Arc;

use conformance::{Environment, Network, Options, ha_lock, storage};
use plugin_api::{HaLock, Opened, Result, Storage, async_trait};

use crate::support::{self, SECRET_KEY, Service};

async fn open(address: &str) -> Result<Opened> {
    support::open(address, &[("max_parallel", "16")]).await
}

#[async_trait]
impl storage::Factory for Service {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        Ok(open(&self.address()).await?.storage.unwrap())
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        Ok(open(&self.address()).await?.storage)
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        Ok(open(&self.address()).await?.storage)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(self.storage_with(&[(name, value)]).await)
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl ha_lock::Factory for Service {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        Ok(open(&self.address()).await?.ha_lock.unwrap())
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        Ok(open(&self.address()).await?.ha_lock)
    }

    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        Ok(open(&self.address()).await?.ha_lock)
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for Service {
    fn upstream(&self) -> String {
        self.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        Ok(open(address).await?.storage.unwrap())
    }

    async fn open_denied(&self, address: &str, key: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(support::open(address, &[("secret_key", key)]).await.map(|it| it.storage.unwrap()))
    }

    fn connections_max(&self) -> Option<usize> {
        // A request may get an unused connection while its own one is still being opened.
        Some(64)
    }
}

#[async_trait]
impl Network<dyn HaLock> for Service {
    fn upstream(&self) -> String {
        self.address()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn HaLock>> {
        Ok(open(address).await?.ha_lock.unwrap())
    }
}

impl Environment for Service {
    fn secrets(&self) -> Vec<String> {
        vec![SECRET_KEY.to_owned()]
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_storage_conforms() {
    let report = storage::all(&Service::start()).await;
    println!("{report}");
    testkit::manual::assert_row_with_double("dynamodb", &report);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_storage_passes_the_short_cases() {
    let cases = "S01 S02 S03 S04 S06 S08 L01 L02 L03 L04 L05 L06 V01 V02 B01 B02 B03 B09 F06";
    let only = cases.split(' ').map(String::from).collect();
    let options = Options { only, ..Options::from_environment() };
    storage::run(&Service::start(), &options).await.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_conforms() {
    let report = ha_lock::all(&Service::start()).await;
    println!("{report}");
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row_with_double("dynamodb", &report);
}
