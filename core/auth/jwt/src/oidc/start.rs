//! The endpoint `oidc/auth_url`, which begins a browser login.

use sdk::{Context, Error, JsonSchema, Reply, Result, Sensitive};
use serde::{Deserialize, Serialize};
use url::{Host, Url, form_urlencoded};

use super::{pending::Pending, provider};
use crate::{
    JwtAuth,
    config::Config,
    prepared::Prepared,
    roles::{self, NamedRole, Rules},
};

const REDIRECT_URI_BYTES_MAX: usize = 2048;
const CLIENT_NONCE_BYTES_MAX: usize = 256;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct Start {
    /// Name of the role; empty for the default role.
    role: String,
    /// Redirect URI. The role must allow it.
    redirect_uri: String,
    /// Random value that the client repeats at `oidc/callback`.
    client_nonce: Sensitive,
}

#[derive(JsonSchema, Serialize)]
pub(crate) struct AuthUrl {
    /// URL that the user opens in a browser; empty if the role does not allow the redirect URI.
    auth_url: String,
}

/// Stores a pending login, and returns the provider's URL at which the user authenticates.
pub(crate) async fn begin(_: &JwtAuth, cx: Context<'_>, given: Start) -> Result<Reply<AuthUrl>> {
    let prepared = Prepared::load(cx.view).await?;
    let provider = provider(&prepared)?;
    let config = &prepared.config;
    let NamedRole { name, role } = roles::find(cx.view, config, &given.role).await?;

    if given.redirect_uri.is_empty() {
        return Err(Error::invalid("missing redirect_uri"));
    }
    sdk::check_size("'redirect_uri'", given.redirect_uri.len(), REDIRECT_URI_BYTES_MAX, "bytes")?;
    let nonce_bytes = given.client_nonce.expose().len();
    sdk::check_size("'client_nonce'", nonce_bytes, CLIENT_NONCE_BYTES_MAX, "bytes")?;

    let Redirect { uri: mut redirect_uri, namespace } = split_namespace(config, given.redirect_uri);
    let mut allowed = role.rules.allowed_redirect_uris.iter().flatten();
    if !allowed.any(|allowed| is_same_redirect(allowed, &redirect_uri)) {
        // Clients of Vault expect an empty URL instead of an error.
        let text = "The role does not allow this redirect_uri. Add it to allowed_redirect_uris.";
        return Ok(Reply::new(&AuthUrl { auth_url: String::new() })?.with_warning(text));
    }
    if config.uses_form_post() {
        // The pages of a user interface cannot receive a form, so the API receives it.
        redirect_uri = redirect_uri.replacen("/ui/vault/", "/v1/", 1);
    }

    // `once` keeps the document for a rerun of this handler.
    let discovery = cx.once((), provider.discovery()).await?;
    let allocated = Pending::allocate(cx.view, cx.now).await?;
    let login = Pending { role: name, redirect_uri, client_nonce: given.client_nonce, ..allocated };
    login.put(cx.view)?;

    let state = match namespace {
        Some(namespace) => format!("{},ns={namespace}", login.state),
        None => login.state.clone(),
    };
    let pairs = parameters(config, &role.rules, &login, state);
    auth_url(discovery.authorization_endpoint.as_deref(), pairs)
}

/// Returns the reply with the URL of the provider's authorization endpoint and these parameters.
fn auth_url(endpoint: Option<&str>, pairs: Vec<(&'static str, String)>) -> Result<Reply<AuthUrl>> {
    let endpoint = endpoint.and_then(|it| Url::parse(it).ok());
    let Some(mut url) = endpoint.filter(|url| matches!(url.scheme(), "http" | "https")) else {
        // Vault returns only the query in this case, and clients test that.
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let text = "The provider has no authorization endpoint. Use a role of the type jwt.";
        return Ok(Reply::new(&AuthUrl { auth_url: format!("?{query}") })?.with_warning(text));
    };

    url.query_pairs_mut().extend_pairs(pairs);
    Reply::new(&AuthUrl { auth_url: url.into() })
}

/// Returns the parameters of the request to the provider.
fn parameters(
    config: &Config,
    rules: &Rules,
    login: &Pending,
    state: String,
) -> Vec<(&'static str, String)> {
    let further = rules.oidc_scopes.iter().flatten().filter(|scope| *scope != "openid");
    let scope = further.fold("openid".to_owned(), |all, scope| format!("{all} {scope}"));
    let mut pairs = vec![
        ("client_id", config.oidc_client_id.clone()),
        ("nonce", login.nonce.clone()),
        ("redirect_uri", login.redirect_uri.clone()),
        ("response_type", if config.is_implicit() { "id_token" } else { "code" }.to_owned()),
        ("scope", scope),
        ("state", state),
    ];

    if !config.is_implicit() {
        let challenge = jose::base64url(&crypto::sha256(login.verifier.expose().as_bytes()));
        pairs.extend([("code_challenge", challenge), ("code_challenge_method", "S256".to_owned())]);
    }
    if config.uses_form_post() {
        pairs.push(("response_mode", "form_post".to_owned()));
    }
    if rules.max_age.0 > 0 {
        pairs.push(("max_age", rules.max_age.0.to_string()));
    }

    pairs.sort();
    pairs
}

/// A redirect URI, and the namespace that was taken out of it.
struct Redirect {
    uri: String,
    namespace: Option<String>,
}

/// Takes the parameter `namespace` out of a redirect URI, because many providers refuse a query.
/// The caller puts the namespace into the state.
fn split_namespace(config: &Config, uri: String) -> Redirect {
    if config.namespace_in_state == Some(false) {
        return Redirect { uri, namespace: None };
    }
    let Ok(mut url) = Url::parse(&uri) else { return Redirect { uri, namespace: None } };

    let pairs = url.query_pairs().into_owned();
    let (named, others): (Vec<_>, Vec<_>) = pairs.partition(|(name, _)| name == "namespace");
    let Some((_, namespace)) = named.into_iter().find(|(_, value)| !value.is_empty()) else {
        return Redirect { uri, namespace: None };
    };

    url.set_query(None);
    if !others.is_empty() {
        url.query_pairs_mut().extend_pairs(others);
    }
    Redirect { uri: url.into(), namespace: Some(namespace) }
}

/// Compares redirect URIs. A program on the user's machine may listen on any port (RFC 8252, 7.3).
fn is_same_redirect(allowed: &str, given: &str) -> bool {
    allowed.eq_ignore_ascii_case(given)
        || portless_loopback(given).is_some_and(|given| portless_loopback(allowed) == Some(given))
}

/// Returns a URI without its port, if its host is a loopback address.
fn portless_loopback(uri: &str) -> Option<Url> {
    // Browsers and providers do not agree on the meaning of these characters.
    if uri.contains(|it: char| !it.is_ascii_graphic() || matches!(it, '\\' | '@')) {
        return None;
    }

    let mut url = Url::parse(uri).ok()?;
    let is_loopback = match url.host()? {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(address) => address.is_loopback(),
        Host::Ipv6(address) => address.is_loopback(),
    };
    url.set_port(None).ok()?;
    if is_loopback { Some(url) } else { None }
}
