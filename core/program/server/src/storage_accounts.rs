//! Asks the storage backend, the HA lock and the seals which accounts they log in with.
//!
//! A secrets engine must not rotate the credential of such an account, because the server could
//! then no longer reach the provider.

use std::sync::Arc;

use async_trait::async_trait;
use logical::ServerAccounts;
use plugin_api::{Account, ErrorKind, Provider, Result, Settings};
use plugin_host::{ProviderInUse, Runtime};
use tokio::task::spawn_blocking;

use crate::bundled_accounts;

/// The warning has no details, because a client in any namespace can get it.
const UNKNOWN: &str = "The server could not check whether its storage backend or seal uses this \
    credential; its log says why. If one does, give it a valid credential before the next restart.";

/// The accounts of the open providers. Each call asks again, because files and seals can change.
pub(crate) struct ProviderAccounts(pub(crate) Arc<Runtime>);

#[async_trait]
impl ServerAccounts for ProviderAccounts {
    async fn read(&self, warnings: &mut Vec<String>) -> Vec<Account> {
        let mut accounts = Vec::new();
        for ProviderInUse { label, provider, settings } in self.0.in_use() {
            let name = label.clone();
            let error = match spawn_blocking(move || account(&name, &*provider, settings)).await {
                Ok(Ok(account)) => {
                    accounts.extend(account);
                    continue;
                }
                Ok(Err(error)) => error.message,
                Err(panic) => panic.to_string(),
            };
            tracing::warn!(
                provider = label,
                error,
                "cannot check whether a rotation affects a provider"
            );
            warnings.push(UNKNOWN.to_owned());
        }

        warnings.dedup();
        accounts
    }
}

/// Returns the account of a provider. For a plugin that cannot report one, asks the bundled
/// provider of the same name.
fn account(label: &str, provider: &dyn Provider, settings: Settings) -> Result<Option<Account>> {
    match provider.account(settings.clone()) {
        Err(error) if error.kind == ErrorKind::Unsupported => {
            bundled_accounts::account(label, settings).unwrap_or(Err(error))
        }
        reported => reported,
    }
}

#[cfg(test)]
mod tests {
    use plugin_api::Opened;
    use plugin_host::{Catalog, ProviderKind};

    use super::*;

    /// A provider that reports no account, like a plugin file of release 0.5.0.
    struct Silent(&'static str);

    #[async_trait]
    impl Provider for Silent {
        fn name(&self) -> &str {
            self.0
        }

        async fn open(&self, _: Settings) -> Result<Opened> {
            storage::InmemProvider.open(Settings::default()).await
        }
    }

    async fn read(name: &'static str, pairs: &[(&str, &str)]) -> (Vec<Account>, Vec<String>) {
        let provider: Arc<dyn Provider> = Arc::new(Silent(name));
        let runtime = Runtime::new(Catalog::new(vec![(ProviderKind::Storage, provider)]));
        let mut settings = Settings::default();
        pairs.iter().for_each(|(name, value)| settings.set(name, value));
        runtime.storage(name, settings, None).await.unwrap();

        let mut warnings = Vec::new();
        (ProviderAccounts(Arc::new(runtime)).read(&mut warnings).await, warnings)
    }

    #[tokio::test]
    async fn an_unknown_account_gives_a_warning() {
        assert_eq!(read("custom", &[]).await.1, [UNKNOWN]);
        assert!(read("file", &[]).await.1.is_empty());
    }

    #[cfg(all(feature = "engine-aws", feature = "engine-database"))]
    #[tokio::test]
    async fn a_plugin_with_a_bundled_name_has_an_account() {
        let user = [Account::Database { user: "u".into(), hosts: vec![("db".into(), 7)] }];
        assert_eq!(
            read("postgresql", &[("connection_url", "postgres://u:a/b@db:7")]).await.0,
            user
        );
        assert_eq!(read("postgresql", &[("connection_url", "nonsense")]).await.1, [UNKNOWN]);
        assert_eq!(read("mysql", &[("address", "db:7"), ("username", "u")]).await.0, user);

        let key = [("access_key", "ID"), ("secret_key", "s"), ("kms_key_id", "k"), ("other", "x")];
        for name in ["awskms", "dynamodb", "s3"] {
            assert_eq!(read(name, &key).await.0, [Account::AwsAccessKey("ID".into())], "{name}");
        }
    }
}
