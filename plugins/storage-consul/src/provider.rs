//! The Consul provider, which opens the storage and the HA lock.

use std::{sync::Arc, time::Duration};

use plugin_api::{
    Account, Declaration, EnvironmentLookup, Op, Opened, Provider, Result, Settings, Storage,
    async_trait,
};
use record_lock::RecordLock;

use crate::{agent::Agent, config::Config, lock::LockRecords, storage::ConsulStorage};

/// Time limit for the first call. An agent waits up to 7 s for a leader.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of concurrent requests of the HA lock.
const LOCK_REQUESTS_MAX: usize = 8;

/// Provider of the storage `consul` and its HA lock.
pub struct ConsulProvider {
    environment: EnvironmentLookup,
}

impl ConsulProvider {
    /// Creates the provider. It reads the variables of Consul's clients with `environment`.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for ConsulProvider {
    fn name(&self) -> &str {
        "consul"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Arc::new(Config::from_settings(settings, &*self.environment)?);
        let agent = Agent::new(Arc::clone(&config), config.max_parallel).await?;
        // Renewals of the lock must not wait behind the requests of a busy storage.
        let lock_agent = agent.with_own_request_limit(LOCK_REQUESTS_MAX);
        let storage = ConsulStorage::new(agent, &config);
        storage.health(Op::within(OPEN_TIMEOUT)).await?;

        // The server repeats `open` while Consul is down, so the warnings come only after success.
        for warning in &config.warnings {
            tracing::warn!("storage \"consul\": {warning}");
        }

        let lock = RecordLock::new(LockRecords::new(lock_agent, &config.path));
        Ok(Opened {
            storage: Some(Arc::new(storage)),
            ha_lock: config.ha_enabled.then(|| Arc::new(lock) as _),
            ..Opened::default()
        })
    }
}
