//! The provider that opens the `transit` seal.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Account, Declaration, EnvironmentLookup, Opened, Provider, Result, Settings};

use crate::{config::Config, seal::TransitSeal};

/// Provider of the `transit` seal, which wraps secrets with a key of another secrets server.
pub struct TransitProvider {
    environment: EnvironmentLookup,
}

impl TransitProvider {
    /// Creates a provider that reads proxy variables and `env://NAME` with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for TransitProvider {
    fn name(&self) -> &str {
        "transit"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    /// Opens the seal from its settings, and starts the renewal of its token. Waits for no
    /// response, so a server can start while the transit server is unreachable.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let seal = TransitSeal::new(Config::from_settings(settings, &*self.environment)?)?;
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}
