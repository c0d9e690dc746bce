//! The etcd provider, which opens the storage and the HA lock.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Account, Declaration, Opened, Provider, Result, Settings};

use crate::{cluster::Cluster, config::Config, keys::Keys, lock::EtcdLock, storage::EtcdStorage};

/// Provider of the `etcd` storage backend and its HA lock.
pub struct EtcdProvider;

#[async_trait]
impl Provider for EtcdProvider {
    fn name(&self) -> &str {
        "etcd"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Config::from_settings(settings)?;
        let keys = Keys::new(&config.path);

        let cluster = Cluster::new(config.clone());
        cluster.open().await?;

        let lock = config.ha_enabled.then(|| EtcdLock::new(cluster.separate(), keys.clone()));
        let storage = EtcdStorage::new(cluster, keys, &config);
        Ok(Opened {
            storage: Some(Arc::new(storage)),
            ha_lock: lock.map(|lock| Arc::new(lock) as _),
            ..Opened::default()
        })
    }
}
