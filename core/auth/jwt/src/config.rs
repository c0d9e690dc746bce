//! The configuration of a mount.

use std::sync::Arc;

use jose::Algorithm;
use sdk::{
    Context, Data, Error, Implied, Item, JsonSchema, Nothing, Reply, Result, Sensitive, View,
};
use serde::{Deserialize, Serialize};

use crate::{JwtAuth, dialect::Dialect, keys::Keys};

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
    pub(crate) jwks_pairs: Vec<JwksPair>,
    /// URL of a JSON Web Key Set (JWKS).
    pub(crate) jwks_url: String,
    /// Accepted signature algorithms; empty for all.
    jwt_supported_algs: Vec<String>,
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
    provider_config: Data,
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

/// Returns the parameters that the items of `jwks_pairs` set.
pub(crate) fn split_pairs(pairs: &serde_json::Value) -> Option<Implied> {
    let pairs = Vec::<JwksPair>::deserialize(pairs).ok()?.into_iter();
    let all = pairs.flat_map(|it| [("jwks_url", it.jwks_url), ("jwks_ca_pem", it.jwks_ca_pem)]);
    Some(all.filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name, text.into())).collect())
}

/// The configuration with its parsed keys, its connections and the cached keys of its issuers.
pub(crate) struct Prepared {
    pub(crate) config: Config,
    pub(crate) algorithms: Vec<Algorithm>,
    pub(crate) dialect: Dialect,
    pub(crate) keys: Keys,
}

// === impl Config ===

impl Config {
    pub(crate) fn uses_form_post(&self) -> bool {
        self.oidc_response_mode == "form_post"
    }

    /// Reports whether the provider sends the ID token through the browser, instead of a code.
    pub(crate) fn is_implicit(&self) -> bool {
        self.oidc_response_types.iter().any(|kind| kind == "id_token")
    }

    /// Removes the blanks that values from files have at their ends.
    fn trim(&mut self) {
        let clean = |text: &str| text.trim_start_matches('\u{feff}').trim().to_owned();
        let urls = self.jwks_pairs.iter_mut().map(|pair| &mut pair.jwks_url);
        let texts = [&mut self.jwks_url, &mut self.oidc_discovery_url, &mut self.oidc_client_id];
        for text in texts.into_iter().chain(urls).chain(&mut self.jwt_validation_pubkeys) {
            *text = clean(text);
        }
        self.oidc_client_secret = clean(self.oidc_client_secret.expose()).into();
    }

    fn validate(&self) -> Result<()> {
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

// === impl Prepared ===

impl Prepared {
    /// Checks a new configuration, without a call to its issuers.
    pub(crate) fn checked(mut config: Config) -> Result<Self> {
        config.trim();
        config.validate()?;
        Self::try_from(config)
    }

    /// Returns a setting that the other settings leave without effect.
    fn unused_field(&self) -> Option<String> {
        let (config, is_azure) = (&self.config, matches!(self.dialect, Dialect::Azure { .. }));
        let is_used = |key: &str| key == "provider" || (is_azure && key == "fetch_groups");
        if let Some(key) = config.provider_config.keys().find(|key| !is_used(key)) {
            return Some(format!("{key:?} in 'provider_config'"));
        }
        let has_provider = is_azure || !config.oidc_discovery_url.is_empty();
        if !config.oidc_discovery_ca_pem.is_empty() && !has_provider {
            return Some("'oidc_discovery_ca_pem'".to_owned());
        }
        (!config.jwks_ca_pem.is_empty() && config.jwks_url.is_empty())
            .then(|| "'jwks_ca_pem'".to_owned())
    }

    /// Returns the configuration of a mount, which logins need.
    pub(crate) async fn load(view: &dyn View) -> Result<Arc<Self>> {
        CONFIG.get_parsed(view).await?.ok_or_else(|| Error::invalid("could not load configuration"))
    }
}

impl TryFrom<Config> for Prepared {
    type Error = Error;

    fn try_from(config: Config) -> Result<Self> {
        let algorithm = |name: &String| {
            Algorithm::from_name(name).ok_or_else(|| {
                let known = Algorithm::ALL.map(Algorithm::name).join(", ");
                Error::invalid(format!(
                    "invalid jwt_supported_algs: unsupported signing algorithm {name:?}; use {known}"
                ))
            })
        };
        let algorithms = match config.jwt_supported_algs.as_slice() {
            [] => Algorithm::ALL.to_vec(),
            names => names.iter().map(algorithm).collect::<Result<_>>()?,
        };
        let dialect = Dialect::new(&config.provider_config, &config.oidc_discovery_ca_pem)?;
        Ok(Self { algorithms, dialect, keys: Keys::new(&config)?, config })
    }
}

pub(crate) async fn read(_: &JwtAuth, cx: Context<'_>, _: Nothing) -> Result<Reply<Config>> {
    Reply::found(CONFIG.get(cx.view).await?)
}

/// Replaces the configuration. As in Vault, only `namespace_in_state` keeps its value.
pub(crate) async fn write(_: &JwtAuth, cx: Context<'_>, mut config: Config) -> Result<Reply> {
    let before = CONFIG.get_or_default(cx.view).await?;
    config.namespace_in_state =
        config.namespace_in_state.or(before.namespace_in_state).or(Some(true));
    let prepared = Prepared::checked(config)?;
    cx.once_at(cx.path, prepared.config.clone(), prepared.keys.check()).await?;
    let mut reply = Reply::none();
    if let Err(why) =
        cx.once_at(cx.path, prepared.config.clone(), prepared.keys.check_discovered()).await
    {
        reply =
            reply.with_warning(format!("nobody can log in until the keys can be fetched: {why}"));
    }
    if let Some(field) = prepared.unused_field() {
        reply = reply.with_warning(format!("{field} has no effect in this configuration"));
    }
    if let Some(text) = lifted_restrictions(&before, &prepared.config, &cx.request.data) {
        reply = reply.with_warning(text);
    }
    CONFIG.put(cx.view, &prepared.config)?;
    Ok(reply)
}

/// Returns a warning with the restrictions that a write has reset by omitting them.
fn lifted_restrictions(old: &Config, new: &Config, given: &Data) -> Option<String> {
    let has_discovery = !new.oidc_discovery_url.is_empty();
    let set = [
        ("bound_issuer", !old.bound_issuer.is_empty()),
        ("jwt_supported_algs", !old.jwt_supported_algs.is_empty()),
        ("jwks_ca_pem", !old.jwks_ca_pem.is_empty() && !new.jwks_url.is_empty()),
        ("oidc_discovery_ca_pem", !old.oidc_discovery_ca_pem.is_empty() && has_discovery),
    ];
    sdk::reset_warning(given, set)
}
