//! The configuration of a mount in the form that logins use.

use std::sync::Arc;

use jose::Algorithm;
use sdk::{Error, Result, View};

use crate::{
    config::{CONFIG, Config},
    dialect::Dialect,
    keys::Keys,
};

/// The configuration with its parsed keys, its connections and the cached keys of its issuers.
pub(crate) struct Prepared {
    pub(crate) config: Config,
    pub(crate) algorithms: Vec<Algorithm>,
    pub(crate) dialect: Dialect,
    pub(crate) keys: Keys,
}

impl Prepared {
    /// Checks a new configuration, without a call to its issuers.
    pub(crate) fn checked(mut config: Config) -> Result<Self> {
        config.trim();
        config.validate()?;
        Self::try_from(config)
    }

    /// Returns the name of a setting that has no effect with the other settings, for a warning.
    pub(crate) fn unused_field(&self) -> Option<String> {
        let config = &self.config;
        let is_azure = matches!(self.dialect, Dialect::Azure { .. });
        let is_used = |key: &str| key == "provider" || (is_azure && key == "fetch_groups");
        if let Some(key) = config.provider_config.keys().find(|key| !is_used(key)) {
            return Some(format!("{key:?} in 'provider_config'"));
        }

        let has_provider = is_azure || !config.oidc_discovery_url.is_empty();
        if !config.oidc_discovery_ca_pem.is_empty() && !has_provider {
            return Some("'oidc_discovery_ca_pem'".to_owned());
        }
        if !config.jwks_ca_pem.is_empty() && config.jwks_url.is_empty() {
            return Some("'jwks_ca_pem'".to_owned());
        }
        None
    }

    /// Returns the configuration of a mount, which logins need.
    pub(crate) async fn load(view: &dyn View) -> Result<Arc<Self>> {
        CONFIG.get_parsed(view).await?.ok_or_else(|| Error::invalid("could not load configuration"))
    }
}

impl TryFrom<Config> for Prepared {
    type Error = Error;

    fn try_from(config: Config) -> Result<Self> {
        let algorithms = match config.jwt_supported_algs.as_slice() {
            [] => Algorithm::ALL.to_vec(),
            names => names.iter().map(|name| algorithm(name)).collect::<Result<_>>()?,
        };
        let dialect = Dialect::new(&config.provider_config, &config.oidc_discovery_ca_pem)?;
        Ok(Self { algorithms, dialect, keys: Keys::new(&config)?, config })
    }
}

fn algorithm(name: &str) -> Result<Algorithm> {
    Algorithm::from_name(name).ok_or_else(|| {
        let known = Algorithm::ALL.map(Algorithm::name).join(", ");
        Error::invalid(format!(
            "invalid jwt_supported_algs: unsupported signing algorithm {name:?}; use {known}"
        ))
    })
}
