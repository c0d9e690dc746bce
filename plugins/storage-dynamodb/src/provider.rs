//! The DynamoDB provider, which opens the storage and the HA lock.

use std::sync::Arc;

use plugin_api::{
    Account, Declaration, EnvironmentLookup, Existing, Opened, Provider, Result, Settings,
    async_trait,
};
use record_lock::RecordLock;

use crate::{
    client::Client,
    config::Config,
    lock::LockRecords,
    storage::{CAPABILITIES, DynamodbStorage},
    table,
};

/// Maximum number of concurrent requests of the HA lock.
const LOCK_REQUESTS_MAX: usize = 8;

/// Provider of the storage `dynamodb` and its HA lock.
pub struct DynamodbProvider {
    environment: EnvironmentLookup,
}

impl DynamodbProvider {
    /// Creates the provider. It reads proxies and missing credentials from `environment`.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for DynamodbProvider {
    fn name(&self) -> &str {
        "dynamodb"
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        cloud::aws::storage_account(settings, &self.environment)
    }

    async fn open_existing(&self, mut settings: Settings) -> Result<Existing> {
        let would_create_table = settings.take_bool("skip_create_table")? != Some(true);
        settings.set("skip_create_table", "true");

        match self.open(settings).await {
            Err(error) if would_create_table && error.is_missing_tables() => {
                Ok(Existing::NoTables(CAPABILITIES))
            }
            opened => opened.map(Existing::Open),
        }
    }

    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Arc::new(Config::new(settings, &self.environment).await?);
        let client = Client::new(Arc::clone(&config), config.max_parallel);
        let warning = table::open(&client, &config).await?;

        // The server repeats `open` while DynamoDB is unreachable, so the warnings come only now.
        for warning in config.warnings.iter().chain(&warning) {
            tracing::warn!("storage \"dynamodb\": {warning}");
        }

        // Renewals of the lock must not wait behind the requests of a busy storage.
        let records = LockRecords(Client::new(Arc::clone(&config), LOCK_REQUESTS_MAX));
        Ok(Opened {
            storage: Some(Arc::new(DynamodbStorage::new(client))),
            ha_lock: config.ha_enabled.then(|| Arc::new(RecordLock::new(records)) as _),
            ..Opened::default()
        })
    }
}
