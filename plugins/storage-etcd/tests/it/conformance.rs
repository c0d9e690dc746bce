//! Runs the conformance suite on a single member. With Debian's etcd 3.4.23, only a single member
//! is linearizable.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use conformance::{Environment, Network, ha_lock, storage};
use etcd_client::ConnectOptions;
use plugin_api::{HaLock, Opened, Result, Storage};

use crate::cluster::{Cluster, op, open};

/// Factory that opens the storage and the HA lock for the conformance suites.
struct EtcdFactory(Cluster);

impl EtcdFactory {
    async fn opened_at(&self, host: &str) -> Result<Opened> {
        let address = format!("http://{host}");
        // Without `sync = false`, the provider would bypass the proxy of the suite.
        open(&[("address", &address), ("sync", "false"), ("ha_enabled", "true")]).await
    }

    async fn storage(&self) -> Result<Arc<dyn Storage>> {
        Ok(self.opened_at(&self.0.host(0)).await?.storage.unwrap())
    }

    async fn lock(&self) -> Result<Arc<dyn HaLock>> {
        Ok(self.opened_at(&self.0.host(0)).await?.ha_lock.unwrap())
    }
}

#[async_trait]
impl storage::Factory for EtcdFactory {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        self.storage().await
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        self.storage().await.map(Some)
    }

    async fn reopen(&self, storage: Arc<dyn Storage>) -> Result<Option<Arc<dyn Storage>>> {
        drop(storage);
        self.storage().await.map(Some)
    }

    async fn open_with(&self, name: &str, value: &str) -> Option<Result<Arc<dyn Storage>>> {
        let opened = open(&[("address", &self.0.address(0)), (name, value)]).await;
        Some(opened.map(|opened| opened.storage.unwrap()))
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl ha_lock::Factory for EtcdFactory {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        self.lock().await
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        self.lock().await.map(Some)
    }

    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        self.lock().await.map(Some)
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        Some(self)
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}

#[async_trait]
impl Network<dyn Storage> for EtcdFactory {
    fn upstream(&self) -> String {
        self.0.host(0)
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn Storage>> {
        Ok(self.opened_at(address).await?.storage.unwrap())
    }

    fn connections_max(&self) -> Option<usize> {
        Some(1)
    }
}

#[async_trait]
impl Network<dyn HaLock> for EtcdFactory {
    fn upstream(&self) -> String {
        self.0.host(0)
    }

    async fn open_at(&self, address: &str) -> Result<Arc<dyn HaLock>> {
        Ok(self.opened_at(address).await?.ha_lock.unwrap())
    }
}

#[async_trait]
impl Environment for EtcdFactory {
    async fn crash(&self) -> Result<bool> {
        self.0.kill(0);
        self.0.run(0);
        self.0.ready(ConnectOptions::new()).await;
        Ok(true)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_storage_conforms() {
    let report = storage::all(&EtcdFactory(Cluster::start(1, &[]).await)).await;
    println!("{report}");
    report.assert_ok();
    testkit::manual::assert_row("etcd", &report);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_conforms() {
    let factory = EtcdFactory(Cluster::start(1, &[]).await);
    testkit::ha_lock::assert_ttl_adapts(&factory).await;
    let report = ha_lock::all(&factory).await;
    println!("{report}");
    report.assert_ok();
    testkit::manual::assert_row("etcd", &report);
}

/// Checks that the HA lock grants a short TTL, although etcd has a minimum TTL that depends on its
/// election timeout.
#[tokio::test]
async fn a_short_time_to_live_is_granted() {
    let factory = EtcdFactory(Cluster::start(1, &[]).await);
    let (lock, ttl) = (factory.lock().await.unwrap(), Duration::from_millis(300));
    let granted = lock.acquire(crate::cluster::op(), "core/lock", "one", ttl).await.unwrap();
    assert_eq!(granted, Some(ttl));
}

/// Checks that an HA lock is an etcd key, but not a storage entry.
#[tokio::test]
async fn a_lock_is_no_entry() {
    let cluster = Cluster::start(1, &[]).await;
    let opened = cluster.open().await;
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    let ttl = Duration::from_secs(5);

    lock.acquire(op(), "core/lock", "one", ttl).await.unwrap().unwrap();
    storage.put(op(), "core/lock", "entry".into()).await.unwrap();
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["core/"]);

    storage.delete(op(), "core/lock").await.unwrap();
    assert!(lock.renew(op(), "core/lock", "one", ttl).await.unwrap().is_some());
}
