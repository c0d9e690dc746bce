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

    /// Fails for an unknown member of `provider_config`, and for a CA under the wrong name, which
    /// would leave the system's CAs trusted.
    pub(crate) fn refuse_unused(&self) -> Result<()> {
        let config = &self.config;
        let is_azure = matches!(self.dialect, Dialect::Azure { .. });
        let is_used = |key: &str| key == "provider" || (is_azure && key == "fetch_groups");
        let unused: Vec<&str> =
            config.provider_config.keys().map(String::as_str).filter(|key| !is_used(key)).collect();
        let why = "this provider has no such setting in provider_config";
        sdk::refuse_unused(&config.provider_config, &unused, why)?;

        let has_discovery_ca = !config.oidc_discovery_ca_pem.is_empty();
        let has_jwks_ca = !config.jwks_ca_pem.is_empty();
        let problem = if has_jwks_ca && !has_discovery_ca && !config.oidc_discovery_url.is_empty() {
            "jwks_ca_pem does not apply to oidc_discovery_url; use oidc_discovery_ca_pem"
        } else if has_discovery_ca && !has_jwks_ca && !is_azure && !config.jwks_url.is_empty() {
            "oidc_discovery_ca_pem does not apply to jwks_url; use jwks_ca_pem"
        } else if has_discovery_ca
            && !is_azure
            && config.jwks_pairs.iter().any(|pair| pair.jwks_ca_pem.is_empty())
        {
            "oidc_discovery_ca_pem does not apply to jwks_pairs; give each pair its jwks_ca_pem"
        } else {
            return Ok(());
        };
        Err(Error::invalid(problem))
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
