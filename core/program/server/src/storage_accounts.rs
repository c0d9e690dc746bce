//! Keeps the secrets engines from rotating the credentials of the storage backend and the seals.

use async_trait::async_trait;
#[cfg(feature = "engine-database")]
use catalog::database_accounts::{Account, check_rotation};
use config::Config;
use logical::{Result, View};
use node::RotationGuard;

/// The accounts without which the server cannot start.
pub(crate) struct StorageAccounts {
    /// The database users of `storage` and `ha_storage`.
    #[cfg(feature = "engine-database")]
    databases: Vec<Account>,
    /// The settings of the storage backends and seals in AWS.
    #[cfg(feature = "engine-aws")]
    aws: Vec<std::collections::BTreeMap<String, String>>,
}

impl StorageAccounts {
    pub(crate) fn of(config: &Config) -> Self {
        let storages = || std::iter::once(&config.storage).chain(config.ha_storage.as_ref());
        Self {
            #[cfg(feature = "engine-database")]
            databases: storages()
                .filter_map(|it| Account::of_storage(&it.label, &it.settings))
                .collect(),
            #[cfg(feature = "engine-aws")]
            aws: storages()
                .chain(config.seals.iter().map(|seal| &seal.stanza))
                .filter(|it| matches!(it.label.as_str(), "awskms" | "dynamodb" | "s3"))
                .map(|it| it.settings.clone())
                .collect(),
        }
    }
}

#[async_trait]
impl RotationGuard for StorageAccounts {
    async fn check(
        &self,
        engine: &str,
        task: &str,
        own: (&str, &dyn View),
        mounts: &[(&str, &dyn View)],
    ) -> Result<Vec<String>> {
        #[cfg(not(feature = "engine-database"))]
        let _ = mounts;
        match engine {
            #[cfg(feature = "engine-database")]
            "database" => check_rotation(task, own, mounts, &self.databases).await,
            #[cfg(feature = "engine-aws")]
            "aws" => {
                catalog::aws_keys::check_task(task, own.1, &self.aws).await?;
                Ok(Vec::new())
            }
            _ => Ok(Vec::new()),
        }
    }
}
