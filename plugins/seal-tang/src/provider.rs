//! The provider that opens the `tang` seal, and the settings of its stanza.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use plugin_api::{
    Account, Declaration, EnvironmentLookup, Op, Opened, Provider, Result, Setting, Settings,
    WrapMode,
    settings::{invalid, required},
};

use crate::{api::Api, jwk, seal::TangSeal};

/// Time limit of [`TangProvider::thumbprints`].
const THUMBPRINTS_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) const DECLARATION: Declaration =
    Declaration::new("A Tang server on your network unseals the server.", SETTINGS)
        .with_wrap_mode(WrapMode::Anonymous);

const SETTINGS: &[Setting] = &[
    required("url", "The URL of the Tang server, such as http://tang.example.com."),
    required("thumbprint", "The thumbprint of Tang's signing key, from `tang-show-keys`."),
];

/// Provider of the `tang` seal, whose secrets can be decrypted only with the help of a Tang server.
pub struct TangProvider {
    environment: EnvironmentLookup,
}

impl TangProvider {
    /// Creates a provider that reads the proxy variables with this function.
    pub fn new(environment: EnvironmentLookup) -> Self {
        Self { environment }
    }

    /// Returns the thumbprints of the current signing keys of the server at `url`, as
    /// `tang-show-keys` prints them. The list is never empty.
    ///
    /// Anybody on the network can forge the response, so a person must confirm the thumbprint.
    pub async fn thumbprints(&self, url: &str) -> Result<Vec<String>> {
        let api = Api::new(url, &*self.environment)?;
        let keys = api.current_keys(Op::within(THUMBPRINTS_TIMEOUT)).await?;
        Ok(keys.signing.iter().map(jwk::thumbprint).collect())
    }
}

#[async_trait]
impl Provider for TangProvider {
    fn name(&self) -> &str {
        "tang"
    }

    fn account(&self, _: Settings) -> Result<Option<Account>> {
        Ok(None)
    }

    fn declaration(&self) -> Declaration {
        DECLARATION
    }

    /// Opens the seal from its settings. Sends no request, so a server can start while Tang is
    /// unreachable.
    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        settings.declare(SETTINGS);
        let api = Api::new(&settings.require_filled("url")?, &*self.environment)?;

        let thumbprint = settings.require_filled("thumbprint")?.trim().to_owned();
        if !jwk::is_thumbprint(&thumbprint) {
            return invalid(
                "thumbprint",
                "must be one line of the output of \"tang-show-keys\" on the Tang server",
            );
        }

        settings.finish()?;
        Ok(Opened { seal: Some(Arc::new(TangSeal { api, thumbprint })), ..Opened::default() })
    }
}
