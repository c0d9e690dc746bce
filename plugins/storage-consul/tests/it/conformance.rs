//! Runs the conformance suites on a Consul server with ACLs.

use std::sync::Arc;

use conformance::{Environment, Network, ha_lock, storage};
use parking_lot::Mutex;
use plugin_api::{HaLock, Opened, Result, Storage, async_trait};
use serde_json::json;
use testkit::consul::{Consul, ROOT_TOKEN, acl};

use crate::support::{self, open_with};

/// Factory that opens the storage and the HA lock for the conformance suites.
struct ConsulFactory {
    consul: Mutex<Consul>,
    address: String,
}

impl ConsulFactory {
    fn start() -> Self {
        let consul = Consul::start_with(&json!({"acl": acl()}));
        Self { address: consul.address(), consul: Mutex::new(consul) }
    }
}

async fn open(address: &str) -> Result<Opened> {
    open_with(&[("address", address), ("token", ROOT_TOKEN), ("max_parallel", "16")], &[]).await
}

#[async_trait]
impl storage::Factory for ConsulFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        Ok(open(&self.address).await?.storage.unwrap())
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        Ok(open(&self.address).await?.storage)
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        Ok(open(&self.address).await?.storage)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(support::storage(&self.address, &[("token", ROOT_TOKEN), (name, value)]).await)
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl ha_lock::Factory for ConsulFactory {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        Ok(open(&self.address).await?.ha_lock.unwrap())
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        Ok(open(&self.address).await?.ha_lock)
    }

    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        Ok(open(&self.address).await?.ha_lock)
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for ConsulFactory {
    fn upstream(&self) -> String {
        self.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        Ok(open(address).await?.storage.unwrap())
    }

    async fn open_denied(&self, address: &str, token: &str) -> Option<Result<Arc<dyn Storage>>> {
        Some(support::storage(address, &[("token", token)]).await)
    }

    fn connections_max(&self) -> Option<usize> {
        // A request may get an unused connection while its own one is still being opened.
        Some(64)
    }
}

#[async_trait]
impl Network<dyn HaLock> for ConsulFactory {
    fn upstream(&self) -> String {
        self.address.clone()
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn HaLock>> {
        Ok(open(address).await?.ha_lock.unwrap())
    }
}

#[async_trait]
impl Environment for ConsulFactory {
    fn secrets(&self) -> Vec<String> {
        vec![ROOT_TOKEN.to_owned()]
    }

    async fn crash(&self) -> Result<bool> {
        self.consul.lock().restart();
        Ok(true)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_storage_conforms() {
    let report = storage::all(&ConsulFactory::start()).await;
    println!("{report}");
    testkit::manual::assert_row("consul", &report);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_conforms() {
    let factory = ConsulFactory::start();
    testkit::ha_lock::assert_ttl_adapts(&factory).await;
    let report = ha_lock::all(&factory).await;
    println!("{report}");
    assert!(report.warnings().is_empty(), "{report}");
    testkit::manual::assert_row("consul", &report);
}
