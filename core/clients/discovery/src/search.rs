//! A search, with the limits that apply to all services.

use std::{net::SocketAddr, time::Duration};

use plugin_api::{Error, Result};
use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};
use tracing::{instrument::WithSubscriber, subscriber::NoSubscriber};

use crate::{
    k8s::K8s,
    keys::Keys,
    provider::{Peer, Provider, Session, Variables, failed},
};

/// Maximum number of addresses that a search may find. A node tries one after the other.
pub const ADDRESSES_MAX: usize = 256;
/// Time limit of a search, including the login and all pages.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a result or an error is reused. The services limit the rate of requests, and a
/// client without a token can make a node search.
const RESULT_LIFETIME: Duration = Duration::from_secs(5);
/// Time for which credentials are reused, unless a search fails.
const SESSION_LIFETIME: Duration = Duration::from_secs(240);

/// A search for the nodes of a cluster.
pub struct Search {
    /// Value of the key `provider`.
    name: String,
    provider: Box<dyn Provider>,
    unknown_keys: Vec<String>,
    cache: Mutex<Cache>,
}

/// The error of a search, with its message.
#[derive(Debug)]
pub enum SearchError {
    /// The search has worked, and has found no node.
    NoNode(String),
    /// The search has failed, so nodes may exist.
    Failed(String),
}

/// The last session and the last result, each with the end of its lifetime.
#[derive(Default)]
struct Cache {
    session: Option<(Instant, Box<dyn Session>)>,
    result: Option<(Instant, Result<Vec<Peer>>)>,
}

impl Search {
    /// Checks the value of `auto_join`. Reads no file and sends no request. Errors contain no secret.
    pub fn parse(text: &str, mut variables: Variables) -> Result<Self> {
        variables.retain(|_, value| !value.is_empty());
        let mut keys = Keys::parse(text)?;

        let name = keys.take("provider").unwrap_or_default();
        let provider: Box<dyn Provider> = match name.as_str() {
            "k8s" => Box::new(K8s::new(&mut keys, variables)?),
            #[cfg(feature = "aws")]
            "aws" => Box::new(crate::aws::Aws::new(&mut keys, variables)?),
            #[cfg(feature = "azure")]
            "azure" => Box::new(crate::azure::Azure::new(&mut keys, variables)?),
            other if ["aws", "azure"].contains(&other) => {
                return Err(Error::config(format!(
                    "this program was built without provider={other}; build it with the feature \
                     discovery-{other}"
                )));
            }
            _ => {
                return Err(Error::config(
                    "needs provider=k8s, provider=aws or provider=azure; with other services, \
                     write a host name that resolves to the nodes",
                ));
            }
        };

        Ok(Self { name, provider, unknown_keys: keys.unknown(), cache: Mutex::default() })
    }

    /// Returns the keys that the provider does not know and ignores.
    pub fn unknown_keys(&self) -> &[String] {
        &self.unknown_keys
    }

    /// Returns the addresses of the nodes, each once. `port` applies unless the service names one.
    /// Fails if there is no node. The result may be a few seconds old.
    pub async fn addresses(&self, port: u16) -> Result<Vec<SocketAddr>, SearchError> {
        let mut cache = self.cache.lock().await;
        let peers = match &cache.result {
            Some((end, result)) if Instant::now() < *end => result.clone(),
            _ => {
                // At the level `trace`, the SDKs log requests that contain tokens.
                let search = self.run(&mut cache).with_subscriber(NoSubscriber::default());
                let result = timeout(TIMEOUT, search).await.unwrap_or_else(|_| {
                    Err(failed(format!("no result within {TIMEOUT:?}; check the network")))
                });
                cache.result = Some((Instant::now() + RESULT_LIFETIME, result.clone()));
                result
            }
        };

        let name = &self.name;
        let peers =
            peers.map_err(|error| SearchError::Failed(format!("provider={name}: {error}")))?;
        if peers.is_empty() {
            return Err(SearchError::NoNode(format!(
                "provider={name}: found no running node; check the keys of auto_join, and the tags \
                 or labels of the nodes. A pod must be ready"
            )));
        }

        let mut addresses = Vec::new();
        for address in peers.into_iter().map(|peer| peer.address(port)) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        Ok(addresses)
    }

    /// Asks the service, with the cached session or a new one. A session is kept only after the
    /// service has answered.
    async fn run(&self, cache: &mut Cache) -> Result<Vec<Peer>> {
        let (end, session) = match cache.session.take() {
            Some((end, session)) if Instant::now() < end => (end, session),
            _ => (Instant::now() + SESSION_LIFETIME, self.provider.connect().await?),
        };
        let peers = session.peers().await?;
        cache.session = Some((end, session));

        match peers.len() {
            ..=ADDRESSES_MAX => Ok(peers),
            _ => Err(failed(format!(
                "found more than {ADDRESSES_MAX} addresses; use a tag or label that only the nodes \
                 of this cluster have"
            ))),
        }
    }
}
