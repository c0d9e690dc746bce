//! Finds the account, such as a database user, that an older plugin logs in with.
//!
//! The server needs these accounts so that no secrets engine rotates their credentials
//! (`storage_accounts.rs`). Plugin files of releases up to 0.5.0 cannot report an account, and
//! neither can the KMS plugins of OpenBao. Such a plugin usually takes the same settings as the
//! bundled provider of the same name, so this module asks that provider instead.

use plugin_api::{Account, Provider, Result, Settings};

use crate::providers::is_reserved;

/// Returns the account that the bundled provider with this label would report, or `None` if no
/// bundled provider has the label.
pub(crate) fn account(label: &str, settings: Settings) -> Option<Result<Option<Account>>> {
    if !is_reserved(label) {
        return None;
    }

    // The plugin may have settings that the bundled provider does not know.
    let settings = settings.tolerating_unknown(&[], drop);
    Some(bundled_provider(label).map_or(Ok(None), |original| original.account(settings)))
}

/// Returns the bundled provider with this label, if an engine of this build can rotate its credential.
fn bundled_provider(label: &str) -> Option<Box<dyn Provider>> {
    #[cfg(feature = "engine-aws")]
    let environment: plugin_api::EnvironmentLookup =
        std::sync::Arc::new(plugin_api::variables::get);
    let originals: Vec<Box<dyn Provider>> = vec![
        #[cfg(feature = "engine-database")]
        Box::new(storage_postgresql::PostgresqlProvider),
        #[cfg(feature = "engine-database")]
        Box::new(storage_mysql::MysqlProvider),
        #[cfg(feature = "engine-aws")]
        Box::new(seal_awskms::AwsKmsProvider::new(environment.clone())),
        #[cfg(feature = "engine-aws")]
        Box::new(storage_dynamodb::DynamodbProvider::new(environment.clone())),
        #[cfg(feature = "engine-aws")]
        Box::new(storage_s3::provider(environment)),
    ];
    originals.into_iter().find(|it| it.name() == label)
}
