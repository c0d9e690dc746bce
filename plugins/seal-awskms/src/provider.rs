//! The provider that opens the `awskms` seal.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Account, Declaration, EnvironmentLookup, Opened, Provider, Result, Settings};

use crate::{config::Config, http::Http, seal::KmsSeal};

/// Provider of the `awskms` seal, which wraps secrets with a key in AWS KMS.
pub struct AwsKmsProvider {
    environment: EnvironmentLookup,
}

impl AwsKmsProvider {
    /// Creates a provider that reads the environment variables of AWS with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for AwsKmsProvider {
    fn name(&self) -> &str {
        "awskms"
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    fn account(&self, settings: Settings) -> Result<Option<Account>> {
        let config = Config::from_settings(settings, &*self.environment)?;
        cloud::aws::account(&crate::environment::variables(&config, &self.environment))
    }

    /// Opens the seal from its settings. The seal does not connect to AWS KMS until its first call,
    /// so a server can start while KMS is unreachable.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Config::from_settings(settings, &*self.environment)?;
        let http = Http::new(&config, &self.environment).await?;
        let seal = KmsSeal::new(config, self.environment.clone(), http);
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}
