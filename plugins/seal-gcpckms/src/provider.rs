//! The provider that opens the `gcpckms` seal.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Account, Declaration, EnvironmentLookup, Opened, Provider, Result, Settings};

use crate::{api::Api, config::Config, seal::KmsSeal};

/// Provider of the `gcpckms` seal, which wraps secrets with a key in Google Cloud KMS.
pub struct GcpKmsProvider {
    environment: EnvironmentLookup,
}

impl GcpKmsProvider {
    /// Creates a provider that reads the environment variables of Google with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for GcpKmsProvider {
    fn name(&self) -> &str {
        "gcpckms"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    /// Opens the seal from its settings. The seal does not connect until its first call, so a
    /// server can start while Cloud KMS is unreachable.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Config::from_settings(settings, &*self.environment)?;
        let seal = KmsSeal(Api::new(config, &*self.environment)?);
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}
