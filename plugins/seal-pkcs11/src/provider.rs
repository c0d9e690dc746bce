//! The provider that opens the `pkcs11` seal.

use std::sync::Arc;

use async_trait::async_trait;
use plugin_api::{Account, Declaration, EnvironmentLookup, Opened, Provider, Result, Settings};

use crate::{config::Config, library, seal::Pkcs11Seal};

/// Provider of the `pkcs11` seal, which wraps secrets with a key in an HSM.
pub struct Pkcs11Provider {
    environment: EnvironmentLookup,
}

impl Pkcs11Provider {
    /// Creates a provider. If the setting `pin` names an environment variable, the provider reads
    /// it with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }
}

#[async_trait]
impl Provider for Pkcs11Provider {
    fn name(&self) -> &str {
        "pkcs11"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        crate::config::DECLARATION
    }

    /// Loads the library of the HSM. The first call of the seal connects to the HSM, so a server
    /// can start while the HSM cannot be reached.
    async fn open(&self, settings: Settings) -> Result<Opened> {
        let config = Config::from_settings(settings, &*self.environment)?;
        let path = config.library.clone();
        let library = library::blocking(move || library::load(&path)).await?;
        let seal = Pkcs11Seal::new(config, library);
        Ok(Opened { seal: Some(Arc::new(seal)), ..Opened::default() })
    }
}
