//! Support for the plugin files of releases up to 0.5.0, which cannot report their account.
//!
//! Such a file is usually another build of the bundled provider whose name it has. The same holds for
//! a KMS plugin of OpenBao, whose protocol has no such call.

use plugin_api::{Account, Provider, Result, Settings};

use crate::providers::is_reserved;

/// Returns the account that the bundled provider with this label would report, or `None` if no
/// bundled provider has the label.
pub(crate) fn account(label: &str, settings: Settings) -> Option<Result<Option<Account>>> {
    if !is_reserved(label) {
        return None;
    }

    let settings = settings.tolerating_unknown(&[], drop);
    Some(original(label).map_or(Ok(None), |original| original.account(settings)))
}

/// Returns the bundled provider with this label, if an engine of this build can rotate its credential.
fn original(label: &str) -> Option<Box<dyn Provider>> {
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
