//! The keys with which a mount verifies signatures.

use std::sync::Arc;

use futures_util::{StreamExt, future::try_join_all, stream::FuturesUnordered};
use jose::{Algorithm, Claims, Discovery, Issuer, Jwt, PublicKey, Source};
use sdk::{
    Code, Context, Error, Result,
    http::{Client, Limits, Settings},
};

use crate::config::Config;

/// Maximum number of items of `jwt_validation_pubkeys`, and of `jwks_pairs`.
const SOURCES_MAX: usize = 100;
/// Maximum number of redirects within a provider's origin. Only public documents may leave it.
const REDIRECTS_MAX: usize = 3;

/// The source of a mount's keys.
pub(crate) enum Keys {
    /// The keys of `jwt_validation_pubkeys`.
    Static(Vec<PublicKey>),
    /// The key sets of `jwks_url` or `jwks_pairs`.
    Sets(Vec<Issuer>),
    /// The keys that the discovery document at `oidc_discovery_url` names.
    Provider(Box<Provider>),
}

/// An issuer with a discovery document.
pub(crate) struct Provider {
    url: String,
    pub(crate) issuer: Issuer,
}

// === impl Keys ===

impl Keys {
    pub(crate) fn new(config: &Config) -> Result<Self> {
        let count = config.jwt_validation_pubkeys.len().max(config.jwks_pairs.len());
        sdk::check_size("'jwt_validation_pubkeys' and 'jwks_pairs'", count, SOURCES_MAX, "items")?;

        Ok(if !config.oidc_discovery_url.is_empty() {
            let client = client(&config.oidc_discovery_ca_pem, "oidc_discovery_ca_pem")?;
            let url = config.oidc_discovery_url.clone();
            let issuer = Issuer::new(client, Source::Discovery(url.clone()));
            Self::Provider(Box::new(Provider { url, issuer }))
        } else if !config.jwks_url.is_empty() {
            Self::Sets(vec![key_set(&config.jwks_url, &config.jwks_ca_pem)?])
        } else if !config.jwks_pairs.is_empty() {
            let sets = config.jwks_pairs.iter().map(|it| key_set(&it.jwks_url, &it.jwks_ca_pem));
            Self::Sets(sets.collect::<Result<_>>()?)
        } else {
            let keys = config.jwt_validation_pubkeys.iter().map(|it| jose::public_key_from_pem(it));
            let keys = keys.collect::<Result<_>>();
            Self::Static(keys.map_err(|why| refusal("error parsing public key", &why))?)
        })
    }

    /// Checks that the issuers of a new configuration answer.
    pub(crate) async fn check(&self) -> Result<()> {
        match self {
            Self::Static(_) => Ok(()),
            Self::Sets(sets) => match try_join_all(sets.iter().map(Issuer::check_keys)).await {
                Ok(_) => Ok(()),
                Err(why) => Err(refusal("error checking jwks URL", &why)),
            },
            Self::Provider(provider) => match provider.discovery().await {
                Ok(_) => Ok(()),
                Err(why) => Err(refusal("error checking oidc discovery URL", &why)),
            },
        }
    }

    /// Checks the keys that a discovery document names. A new issuer may publish them later.
    pub(crate) async fn check_discovered(&self) -> Result<()> {
        match self {
            Self::Provider(provider) => provider.issuer.check_keys().await,
            Self::Static(_) | Self::Sets(_) => Ok(()),
        }
    }

    /// Returns the claims of a token that one of the keys has signed.
    pub(crate) async fn verify(
        &self,
        cx: Context<'_>,
        token: &str,
        allowed: &[Algorithm],
    ) -> Result<Claims> {
        let jwt = Jwt::parse(token)?;
        // Verification does not yield, so `spend` lets other tasks run first.
        sdk::budget::spend(jwt.verification_units()).await;

        // `once_at` keeps the result for a rerun of the handler, and limits the waiting requests
        // for each `destination`. A token with a cached key has its own destination, so it does not
        // queue behind requests to an issuer that hangs.
        let verified = match self {
            Self::Static(keys) => return jwt.verify(keys, allowed),
            Self::Sets(sets) => {
                let destination = Issuer::destination(sets, &jwt);
                cx.once_at(destination, (), Box::pin(verify_with_any(sets, &jwt, allowed))).await
            }
            Self::Provider(provider) => {
                let destination = Issuer::destination(std::slice::from_ref(&provider.issuer), &jwt);
                cx.once_at(destination, (), Box::pin(provider.verify(&jwt, allowed))).await
            }
        };
        verified.map(Arc::unwrap_or_clone)
    }
}

// === impl Provider ===

impl Provider {
    /// Returns the discovery document, which must name the configured URL as its issuer.
    pub(crate) async fn discovery(&self) -> Result<Arc<Discovery>> {
        let discovery = self.issuer.discovery().await?;
        if discovery.issuer.trim_end_matches('/') != self.url.trim_end_matches('/') {
            let text = "the discovery document names another issuer; set 'oidc_discovery_url' to \
                        the value of its field \"issuer\"";
            return Err(Error::new(Code::Upstream, text));
        }
        Ok(discovery)
    }

    async fn verify(&self, jwt: &Jwt, allowed: &[Algorithm]) -> Result<Claims> {
        // This fails if the discovery document names another issuer.
        self.discovery().await?;
        self.issuer.verify(jwt, allowed).await
    }
}

/// Asks all key sets at once, so that one that hangs does not delay the tokens of the others.
async fn verify_with_any(sets: &[Issuer], jwt: &Jwt, allowed: &[Algorithm]) -> Result<Claims> {
    // The other key sets are not fetched again for a token whose key is known.
    if sets.len() > 1
        && let Some(set) = sets.iter().find(|set| set.has_cached_key_of(jwt))
    {
        return set.verify(jwt, allowed).await;
    }

    let mut running = FuturesUnordered::new();
    for set in sets {
        running.push(set.verify(jwt, allowed));
    }

    let mut failure = None::<Error>;
    while let Some(result) = running.next().await {
        match result {
            Ok(claims) => return Ok(claims),
            // A key set that has not answered may have the key, so the client should try again.
            Err(_) if failure.as_ref().is_some_and(|it| it.code == Code::Upstream) => {}
            Err(error) => failure = Some(error),
        }
    }
    Err(failure.unwrap_or_else(|| Error::internal("a mount has no key set")))
}

fn key_set(url: &str, ca_pem: &str) -> Result<Issuer> {
    Ok(Issuer::new(client(ca_pem, "jwks_ca_pem")?, Source::Jwks(url.to_owned())))
}

/// Returns a client that trusts `ca_pem`, which is the value of the parameter `field`.
pub(crate) fn client(ca_pem: &str, field: &str) -> Result<Client> {
    let limits = Limits { redirects_max: REDIRECTS_MAX, ..Limits::default() };
    let client = Client::new(&Settings { ca_pem, limits, ..Settings::default() });
    client.map_err(|why| refusal(&format!("error checking {field}"), &why))
}

fn refusal(context: &str, cause: &Error) -> Error {
    Error::invalid(format!("{context}: {cause}"))
}
