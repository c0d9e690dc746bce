//! The provider that opens the Azure Key Vault seal.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Account, Declaration, EnvironmentLookup, Opened, Provider, Result, Settings};

use crate::{config::Config, seal::AzureSeal};

/// Provider of the `azurekeyvault` seal, which wraps secrets with a key in Azure Key Vault.
pub struct AzureKeyVaultProvider {
    environment: EnvironmentLookup,
}

impl AzureKeyVaultProvider {
    /// Creates an Azure Key Vault provider that reads environment variables with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for AzureKeyVaultProvider {
    fn name(&self) -> &str {
        "azurekeyvault"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    /// Opens the seal without a request to Azure, so that the server also starts while Azure cannot
    /// be reached.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Config::from_settings(settings, &*self.environment)?;
        let seal = AzureSeal::new(config)?;
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}
