//! Supplies the credentials for the cloud keys that sandboxed plugins are granted.
//!
//! Each cloud has a cargo feature, which does not depend on the feature of its bundled seal.

use plugin_api::{Error, Result, Setting, Settings, variables};
use plugin_host::{CloudKey, KeyService};

/// Checks the settings of a key grant and returns its key. Sends no request.
pub(crate) fn open(service: KeyService, settings: Settings) -> Result<Box<dyn CloudKey>> {
    let (seal, feature) = match service {
        KeyService::AwsKms => ("awskms", "grant-aws"),
        KeyService::AzureKeyVault => ("azurekeyvault", "grant-azure"),
    };

    // Environment variables add missing settings, as they do for the bundled seal of this cloud.
    let completed = config::complete_key_grant(seal, settings.into_values(), &variables::get);
    let settings = Settings::new(completed.map_err(Error::config)?);

    match (service, settings) {
        #[cfg(feature = "grant-aws")]
        (KeyService::AwsKms, settings) => aws::open(settings),
        #[cfg(feature = "grant-azure")]
        (KeyService::AzureKeyVault, settings) => azure::open(settings),
        #[allow(unreachable_patterns, reason = "a build may lack the features")]
        _ => Err(Error::config(format!(
            "this build lacks it; build the server with --features {feature}"
        ))),
    }
}

/// Returns the declared settings of a kind of grant, or `None` if it grants no key in this build.
pub fn key_grant_settings(kind: &str) -> Option<&'static [Setting]> {
    match KeyService::from_word(kind) {
        #[cfg(feature = "grant-aws")]
        Some(KeyService::AwsKms) => Some(seal_awskms::GrantedKmsKey::SETTINGS),
        #[cfg(feature = "grant-azure")]
        Some(KeyService::AzureKeyVault) => Some(seal_azurekeyvault::GrantedVaultKey::SETTINGS),
        _ => None,
    }
}

#[cfg(feature = "grant-aws")]
mod aws {
    use std::sync::Arc;

    use async_trait::async_trait;
    use bytes::Bytes;
    use http::Response;
    use plugin_api::{Account, Op, Result, Settings, variables};
    use plugin_host::CloudKey;
    use seal_awskms::GrantedKmsKey;

    /// Adapter from the KMS client of the bundled seal to the interface of the plugin host.
    struct Key(GrantedKmsKey);

    pub(super) fn open(settings: Settings) -> Result<Box<dyn CloudKey>> {
        Ok(Box::new(Key(GrantedKmsKey::new(settings, Arc::new(variables::get))?)))
    }

    #[async_trait]
    impl CloudKey for Key {
        fn url(&self) -> &str {
            self.0.url()
        }

        fn id(&self) -> &str {
            self.0.id()
        }

        fn account(&self) -> Result<Option<Account>> {
            self.0.account()
        }

        async fn send(&self, op: Op, action: &str, body: String) -> Result<Response<Bytes>> {
            self.0.send(op, action, body).await
        }
    }
}

#[cfg(feature = "grant-azure")]
mod azure {
    use async_trait::async_trait;
    use bytes::Bytes;
    use http::Response;
    use plugin_api::{Account, Op, Result, Settings, variables};
    use plugin_host::CloudKey;
    use seal_azurekeyvault::GrantedVaultKey;

    /// Adapter from the Key Vault client of the bundled seal to the interface of the plugin host.
    struct Key(GrantedVaultKey);

    pub(super) fn open(settings: Settings) -> Result<Box<dyn CloudKey>> {
        Ok(Box::new(Key(GrantedVaultKey::new(settings, &variables::get)?)))
    }

    #[async_trait]
    impl CloudKey for Key {
        fn url(&self) -> &str {
            self.0.url()
        }

        fn id(&self) -> &str {
            self.0.id()
        }

        /// No secrets engine rotates the credentials of Azure.
        fn account(&self) -> Result<Option<Account>> {
            Ok(None)
        }

        async fn send(&self, op: Op, action: &str, body: String) -> Result<Response<Bytes>> {
            self.0.send(op, action, body).await
        }
    }
}
