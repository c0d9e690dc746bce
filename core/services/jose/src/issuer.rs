//! The keys of an issuer of tokens, from its JWKS URL or by OpenID Connect discovery.

use std::sync::Arc;

use logical::{Code, Error, Result};
use sdk::http::{self, Client};
use serde::Deserialize;
use serde_json::Value;

mod cached;

use self::cached::Cached;
use crate::{Algorithm, Claims, Jwk, Jwt, PublicKey, jwt::no_known_key};

/// Maximum number of keys of an issuer. A token without a key ID is tried with each of them.
const KEYS_MAX: usize = 256;

/// Where an issuer publishes its keys.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Source {
    /// The URL of the issuer, without `/.well-known/openid-configuration`.
    Discovery(String),
    /// The URL of a JSON web key set.
    Jwks(String),
}

/// The discovery document of an issuer. Only issuers with browser logins have the endpoints.
#[derive(Debug, Deserialize)]
pub struct Discovery {
    /// The claim `iss` of the issuer's tokens.
    pub issuer: String,
    /// URL of the keys.
    pub jwks_uri: String,
    /// URL at which a browser begins a login.
    pub authorization_endpoint: Option<String>,
    /// URL at which a client exchanges a code for tokens.
    pub token_endpoint: Option<String>,
    /// URL of further claims about a user.
    pub userinfo_endpoint: Option<String>,
}

/// An issuer with its cached keys. Keep it with the parsed configuration of a mount, and call its
/// methods inside `Context::once`. Failures of the issuer have the code `Upstream`.
pub struct Issuer {
    client: Client,
    source: Source,
    discovery: Cached<Discovery>,
    keys: Cached<KeySet>,
}

/// The usable keys of an issuer, with their IDs.
struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    public: PublicKey,
}

impl Issuer {
    /// Creates an issuer. It sends no request yet.
    pub fn new(client: Client, source: Source) -> Self {
        Self { client, source, discovery: Cached::new(), keys: Cached::new() }
    }

    /// Returns the client, which trusts the authorities of the issuer.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the discovery document. The caller compares its `issuer` with the expected one.
    pub async fn discovery(&self) -> Result<Arc<Discovery>> {
        let Source::Discovery(base) = &self.source else {
            return Err(Error::invalid("the issuer has no discovery URL"));
        };
        let fetch = async {
            let url = format!("{}/.well-known/openid-configuration", base.trim_end_matches('/'));
            http::json("the discovery endpoint of the issuer", &self.client.get_public(&url).await?)
        };
        // Each level of async functions copies an unboxed future, which can overflow the stack.
        self.discovery.get(Box::pin(fetch)).await
    }

    /// Fetches the keys if they are not cached, to check a configuration.
    pub async fn check_keys(&self) -> Result<()> {
        self.keys.get(Box::pin(self.fetch_keys())).await.map(drop)
    }

    /// Returns the claims of a token that the issuer has signed with an allowed algorithm. No claim
    /// is checked. If no cached key fits, the keys are fetched again, within a rate limit.
    pub async fn verify(&self, jwt: &Jwt, allowed: &[Algorithm]) -> Result<Claims> {
        jwt.check_algorithm(allowed)?;
        let known = self.keys.get(Box::pin(self.fetch_keys())).await?;
        if known.has_signed(jwt) {
            return Ok(jwt.unverified_claims().clone());
        }

        // The issuer may have rotated its keys. At the rate limit, `refresh` returns the known
        // keys.
        let fresh = self.keys.refresh(&known, Box::pin(self.fetch_keys())).await?;
        let is_renewed = !Arc::ptr_eq(&known, &fresh);
        if is_renewed && fresh.has_signed(jwt) {
            return Ok(jwt.unverified_claims().clone());
        }
        Err(no_known_key())
    }

    /// Returns the destination for `Context::once_at` when `issuers` verify a token.
    ///
    /// Each destination has its own limit of waiting requests. Tokens that name a cached key get a
    /// separate one, so they are still accepted while other requests wait for a hanging issuer.
    pub fn destination(issuers: &[Self], jwt: &Jwt) -> &'static str {
        let has_id = |keys: Arc<KeySet>| keys.0.iter().any(|key| key.id.as_deref() == jwt.key_id());
        let is_cached = issuers.iter().filter_map(|issuer| issuer.keys.last()).any(has_id);
        if is_cached { "cached keys" } else { "keys" }
    }

    /// Reports whether a cached key has signed a token. Sends no request.
    pub fn has_cached_key_of(&self, jwt: &Jwt) -> bool {
        self.keys.last().is_some_and(|keys| keys.has_signed(jwt))
    }

    async fn fetch_keys(&self) -> Result<KeySet> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Value>,
        }

        let url = match &self.source {
            Source::Jwks(url) => url.clone(),
            Source::Discovery(_) => self.discovery().await?.jwks_uri.clone(),
        };

        let response = self.client.get_public(&url).await?;
        let document: Document = http::json("the JWKS endpoint of the issuer", &response)?;
        if document.keys.len() > KEYS_MAX {
            let text = format!("the issuer has more than {KEYS_MAX} keys; remove its old keys");
            return Err(Error::new(Code::Upstream, text));
        }

        // A key of an unknown type must not make the other keys unusable (RFC 7517, section 5).
        Ok(KeySet(document.keys.iter().filter_map(Key::parse).collect()))
    }
}

impl KeySet {
    fn has_signed(&self, jwt: &Jwt) -> bool {
        self.0.iter().any(|key| key.may_have_signed(jwt) && jwt.is_signed_by(&key.public))
    }
}

impl Key {
    fn parse(value: &Value) -> Option<Self> {
        let jwk = Jwk::deserialize(value).ok()?;
        Some(Self { id: jwk.key_id().map(str::to_owned), public: jwk.public_key()? })
    }

    /// Reports whether the key IDs agree. A missing ID, on either side, excludes nothing.
    fn may_have_signed(&self, jwt: &Jwt) -> bool {
        match (self.id.as_deref(), jwt.key_id()) {
            (Some(own), Some(named)) => own == named,
            _ => true,
        }
    }
}
