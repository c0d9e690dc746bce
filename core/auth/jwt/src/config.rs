//! The configuration of a mount.

use sdk::{Data, Error, Implied, Item, JsonSchema, Result, Sensitive};
use serde::{Deserialize, Serialize};

pub(crate) const CONFIG: Item<Config> = Item::new("config");

#[derive(Clone, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Config {
    /// Required value of the `iss` claim.
    pub(crate) bound_issuer: String,
    /// Role to use if the login request specifies none.
    pub(crate) default_role: String,
    /// CA certificates for `jwks_url`, in PEM format; empty for the system trust store.
    pub(crate) jwks_ca_pem: String,
    /// List of JWKS sources, each with `jwks_url` and `jwks_ca_pem`.
    #[schemars(extend("x-members" = ["jwks_url", "jwks_ca_pem"]))]
    pub(crate) jwks_pairs: Vec<JwksPair>,
    /// URL of a JSON Web Key Set (JWKS).
    pub(crate) jwks_url: String,
    /// Accepted signature algorithms; empty for all.
    pub(crate) jwt_supported_algs: Vec<String>,
    /// Public keys or certificates in PEM format.
    pub(crate) jwt_validation_pubkeys: Vec<String>,
    /// Moves the `namespace` parameter of a redirect URI into the state. The default is true.
    pub(crate) namespace_in_state: Option<bool>,
    /// Client ID from the OIDC provider, for browser login.
    pub(crate) oidc_client_id: String,
    /// Client secret from the OIDC provider.
    pub(crate) oidc_client_secret: Sensitive,
    /// CA certificates for the OIDC provider, in PEM format; empty for the system trust store.
    pub(crate) oidc_discovery_ca_pem: String,
    /// URL of the issuer, without `/.well-known/openid-configuration`.
    pub(crate) oidc_discovery_url: String,
    /// OIDC response mode: `query` (the default) or `form_post`.
    oidc_response_mode: String,
    /// OIDC response types: `code` (the default), or `id_token`, which requires `form_post`.
    oidc_response_types: Vec<String>,
    /// Provider-specific group handling. `provider` is `azure`, `ibmisam` or `secureauth`.
    pub(crate) provider_config: Data,
    /// Must be empty: certificates with unknown critical extensions are always rejected.
    unsupported_critical_cert_extensions: Vec<String>,
}

#[derive(Clone, Deserialize, JsonSchema, PartialEq, Serialize)]
pub(crate) struct JwksPair {
    /// URL of a JSON Web Key Set (JWKS).
    pub(crate) jwks_url: String,
    /// CA certificates for the URL, in PEM format; empty for the system trust store.
    #[serde(default)]
    pub(crate) jwks_ca_pem: String,
}

/// Returns the values of `jwks_url` and `jwks_ca_pem` in `jwks_pairs`, so that a policy for those
/// parameters also applies to the pairs.
pub(crate) fn split_pairs(pairs: &serde_json::Value) -> Option<Implied> {
    let pairs = Vec::<JwksPair>::deserialize(pairs).ok()?.into_iter();
    let all = pairs.flat_map(|it| [("jwks_url", it.jwks_url), ("jwks_ca_pem", it.jwks_ca_pem)]);
    Some(all.filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name, text.into())).collect())
}

impl Config {
    pub(crate) fn uses_form_post(&self) -> bool {
        self.oidc_response_mode == "form_post"
    }

    /// Reports whether the provider sends the ID token through the browser, instead of a code.
    pub(crate) fn is_implicit(&self) -> bool {
        self.oidc_response_types.iter().any(|kind| kind == "id_token")
    }

    /// Removes the blanks that values from files have at their ends.
    pub(crate) fn trim(&mut self) {
        let clean = |text: &str| sdk::trim(text).to_owned();
        let urls = self.jwks_pairs.iter_mut().map(|pair| &mut pair.jwks_url);
        let texts = [&mut self.jwks_url, &mut self.oidc_discovery_url, &mut self.oidc_client_id];
        for text in texts.into_iter().chain(urls).chain(&mut self.jwt_validation_pubkeys) {
            *text = clean(text);
        }
        self.oidc_client_secret = clean(self.oidc_client_secret.expose()).into();
    }

    /// Checks that there is exactly one source of keys, and that the other settings fit it.
    pub(crate) fn validate(&self) -> Result<()> {
        let has_pairs = !self.jwks_pairs.is_empty();
        let has_discovery = !self.oidc_discovery_url.is_empty();
        let has_keys = !self.jwt_validation_pubkeys.is_empty();
        let sources = [has_keys, !self.jwks_url.is_empty(), has_pairs, has_discovery];
        let has_client = !self.oidc_client_id.is_empty();
        let is_type = |kind: &String| matches!(kind.as_str(), "code" | "id_token");

        let text = if sources.into_iter().filter(|is_set| *is_set).count() != 1 {
            "exactly one of 'jwt_validation_pubkeys', 'jwks_url', 'jwks_pairs' or \
             'oidc_discovery_url' must be set"
        } else if has_client == self.oidc_client_secret.expose().is_empty() {
            "both 'oidc_client_id' and 'oidc_client_secret' must be set for OIDC"
        } else if has_client && !has_discovery {
            "'oidc_discovery_url' must be set for OIDC"
        } else if has_pairs && !self.jwks_ca_pem.is_empty() {
            "'jwks_ca_pem' does not apply to 'jwks_pairs'; give each pair its own 'jwks_ca_pem'"
        } else if has_pairs && !self.bound_issuer.is_empty() {
            "'bound_issuer' does not apply to 'jwks_pairs'; bind the claim iss in each role"
        } else if !self.oidc_response_types.iter().all(is_type) {
            "invalid 'oidc_response_types': 'code' and 'id_token' are allowed"
        } else if !matches!(self.oidc_response_mode.as_str(), "" | "query" | "form_post") {
            "invalid 'oidc_response_mode': 'query' and 'form_post' are allowed"
        } else if self.is_implicit() && !self.uses_form_post() {
            "'id_token' in 'oidc_response_types' needs the 'oidc_response_mode' 'form_post'"
        } else if !self.unsupported_critical_cert_extensions.is_empty() {
            "'unsupported_critical_cert_extensions' is not supported; give the provider a \
             certificate without these extensions"
        } else {
            return Ok(());
        };
        Err(Error::invalid(text))
    }
}
