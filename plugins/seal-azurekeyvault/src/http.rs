//! HTTP clients for the Azure SDK.

use std::{sync::Arc, time::Duration};

use azure_core::http::HttpClient;
use cloud::azure::IdentityClient;
use dial::{Resolver, http::DialSettings};
use plugin_api::{Error, Result};

use crate::config::Network;

/// Time limit for a connection to the managed-identity endpoint, which is on the same machine.
const IDENTITY_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The HTTP clients of the Azure seal.
pub(crate) struct HttpClients {
    /// Client for Key Vault and Microsoft Entra.
    pub(crate) azure: Arc<dyn HttpClient>,
    /// Client for the managed-identity endpoint.
    pub(crate) identity: Arc<dyn HttpClient>,
}

impl HttpClients {
    pub(crate) fn new(network: &Network) -> Result<Self> {
        let trust = outbound::trust(network.ca_file.as_deref(), "the setting \"tls_ca_file\"")?;
        let azure = outbound::client(trust.clone(), None, network.proxies.clone())?;

        // This client does not get the configured proxies, because its endpoint is local.
        let builder = outbound::builder(trust, None)?.dial_resolver(Resolver::ForProviders);
        let client = builder.dial_timeout(IDENTITY_CONNECT_TIMEOUT).build();
        let client = client
            .map_err(|error| Error::config(format!("cannot create an HTTP client: {error}")))?;
        let identity = IdentityClient::new(Arc::new(client), network.identity_endpoint.as_deref())?;

        Ok(Self { azure: Arc::new(azure), identity: Arc::new(identity) })
    }
}
