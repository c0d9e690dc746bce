//! Tests that no case passes without its fault.

use std::sync::Arc;

use async_trait::async_trait;
use conformance::{CaseOutcome, Network, ha_lock, storage};
use plugin_api::{Capabilities, HaLock, Result, Storage};

use crate::{
    locks::Locks,
    options,
    store::{CAPABILITIES, Store},
};

/// A correct provider that ignores the address of the proxy.
struct Bypassing<F>(F);

#[async_trait]
impl storage::Factory for Bypassing<Store> {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        storage::Factory::open(&self.0).await
    }

    fn network(&self) -> Option<&dyn Network<dyn Storage>> {
        Some(self)
    }
}

#[async_trait]
impl Network<dyn Storage> for Bypassing<Store> {
    fn upstream(&self) -> String {
        String::new()
    }

    async fn open_at(&self, _address: &str) -> Result<Arc<dyn Storage>> {
        storage::Factory::open(self).await
    }

    fn connections_max(&self) -> Option<usize> {
        Some(1)
    }
}

#[async_trait]
impl ha_lock::Factory for Bypassing<Locks> {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        ha_lock::Factory::open(&self.0).await
    }

    fn ttl(&self) -> std::time::Duration {
        ha_lock::Factory::ttl(&self.0)
    }

    fn network(&self) -> Option<&dyn Network<dyn HaLock>> {
        Some(self)
    }
}

#[async_trait]
impl Network<dyn HaLock> for Bypassing<Locks> {
    fn upstream(&self) -> String {
        String::new()
    }

    async fn open_at(&self, _address: &str) -> Result<Arc<dyn HaLock>> {
        ha_lock::Factory::open(self).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_network_case_passes_if_the_provider_bypasses_the_proxy() {
    let store = Bypassing(Store::new(CAPABILITIES, None));
    let locks = Bypassing(Locks::new(None));
    // F18 would wait 30 s for the health check to fail.
    let network: Vec<String> = (1..=22).filter(|n| *n != 18).map(|n| format!("F{n:02}")).collect();
    let of_storage = options(&network.iter().map(String::as_str).collect::<Vec<_>>());
    let of_lock = options(&["H09", "H10", "H14", "H15", "H16", "H22"]);

    let unfenced = Bypassing(Store::new(Capabilities::basic(), None));
    let of_unfenced = options(&["F23"]);

    let reports = tokio::join!(
        storage::run(&store, &of_storage),
        storage::run(&unfenced, &of_unfenced),
        ha_lock::run(&locks, &of_lock)
    );

    for report in <[_; 3]>::from(reports) {
        assert!(report.cases.iter().all(|case| case.outcome != CaseOutcome::Pass), "{report}");
    }
}
