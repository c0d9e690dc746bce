//! Keeps the database secrets engine from rotating the password of the storage backend.

use async_trait::async_trait;
use catalog::database_accounts::{Account, check_rotation};
use config::Config;
use logical::{Result, View};
use node::RotationGuard;

/// The database users of `storage` and `ha_storage`.
pub(crate) struct StorageAccounts(Vec<Account>);

impl StorageAccounts {
    pub(crate) fn of(config: &Config) -> Self {
        let stanzas = std::iter::once(&config.storage).chain(config.ha_storage.as_ref());
        Self(stanzas.filter_map(|it| Account::of_storage(&it.label, &it.settings)).collect())
    }
}

#[async_trait]
impl RotationGuard for StorageAccounts {
    async fn check(
        &self,
        task: &str,
        own: (&str, &dyn View),
        mounts: &[(&str, &dyn View)],
    ) -> Result<Vec<String>> {
        check_rotation(task, own, mounts, &self.0).await
    }
}
