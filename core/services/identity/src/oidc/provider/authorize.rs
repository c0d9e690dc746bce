//! The authorization endpoint, which the UI calls with the user's token.

use jiff::Timestamp;
use sdk::{Context, Error, JsonSchema, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{admits, assignments, clients::Client, providers::Provider, scopes::OPENID};
use crate::{IdentityBackend, tickets::Tickets};

pub(super) const CODES: Tickets<Authorization> = Tickets::new("oidc/code/", 32);

/// Maximum length of `nonce` and of `redirect_uri`, which the code stores.
const TEXT_BYTES_MAX: usize = 2048;

/// The name of an error in OAuth, and its description.
pub(super) type Refusal = (&'static str, &'static str);

/// What an authorization code stands for.
#[derive(Deserialize, Serialize)]
pub(super) struct Authorization {
    pub(super) provider: String,
    pub(super) client_id: String,
    pub(super) entity_id: String,
    pub(super) redirect_uri: String,
    pub(super) nonce: String,
    pub(super) scopes: Vec<String>,
    /// Time of the user's login, if the client has set `max_age`.
    pub(super) auth_time: Option<Timestamp>,
    /// The challenge of PKCE, or empty.
    pub(super) challenge: String,
    /// Whether the challenge is a digest of the verifier.
    pub(super) is_hashed: bool,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Request {
    /// Name of the provider.
    name: String,
    /// ID of the client.
    client_id: String,
    /// Names of the scopes, separated by spaces. One must be "openid".
    scope: String,
    /// One of the client's redirect URIs.
    redirect_uri: String,
    /// Must be "code".
    response_type: String,
    /// Opaque value that is returned in the response.
    state: String,
    /// Value that is included in the ID token.
    nonce: String,
    /// Maximum time since the user's login, in seconds. 0 always requires a new login.
    max_age: Option<i64>,
    /// PKCE code challenge. Required for public clients.
    code_challenge: String,
    /// "S256" or "plain" (the default).
    code_challenge_method: String,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("oidc/provider/:name/authorize", "Returns an authorization code for the caller.")
        .read(authorize)
        .writes(Writes::Local)
        .survives_revocation(crate::oidc::SURVIVOR)
        .write(authorize)
        .writes(Writes::Local);
}

/// The response has `redirect_uri` only if the client has registered it. The UI opens no other address.
async fn authorize(backend: &IdentityBackend, cx: Context<'_>, request: Request) -> Result<Reply> {
    let (result, address) = match find_client(cx, &request).await? {
        Ok((provider, client)) => {
            (issue(backend, cx, &request, provider, client).await?, Some(&request.redirect_uri))
        }
        Err(refusal) => (Err(refusal), None),
    };
    let (status, mut body) = match result {
        Ok(code) => (200, json!({"code": code, "state": request.state})),
        Err((error, text)) => {
            (400, json!({"error": error, "error_description": text, "state": request.state}))
        }
    };
    if let Some((members, address)) = body.as_object_mut().zip(address) {
        members.insert("redirect_uri".to_owned(), address.as_str().into());
    }
    Ok(Reply::raw(status, "application/json", serde_json::to_vec(&body).map_err(Error::internal)?))
}

async fn find_client(
    cx: Context<'_>,
    request: &Request,
) -> Result<Result<(Provider, Client), Refusal>> {
    let provider = Provider::named(cx.view, &request.name).await?;
    Ok(Err(match (provider, Client::by_id(cx.view, &request.client_id).await?) {
        (None, _) => ("invalid_request", "provider not found"),
        _ if request.client_id.is_empty() => {
            ("invalid_client_id", "client_id parameter is required")
        }
        (_, None) => ("invalid_client_id", "client with client_id not found"),
        _ if request.redirect_uri.is_empty() => {
            ("invalid_request", "redirect_uri parameter is required")
        }
        (_, Some(client)) if !client.may_redirect(&request.redirect_uri) => {
            ("invalid_redirect_uri", "redirect_uri is not allowed for the client")
        }
        (Some(provider), Some(client)) => return Ok(Ok((provider, client))),
    }))
}

async fn issue(
    backend: &IdentityBackend,
    cx: Context<'_>,
    request: &Request,
    provider: Provider,
    client: Client,
) -> Result<Result<String, Refusal>> {
    if let Some(refusal) = request.flaw(cx, &provider, &client) {
        return Ok(Err(refusal));
    }
    let (Some(caller), Some(profile)) = (cx.caller, backend.caller(cx).await?) else {
        return Ok(Err(("access_denied", "identity entity must be associated with the request")));
    };
    if !assignments::admit(cx.view, &client.settings.assignments, &profile).await? {
        return Ok(Err(("access_denied", "identity entity not authorized by client assignment")));
    }
    let age = caller.logged_in.map_or(i64::MAX, |at| cx.now.duration_since(at).as_secs().max(0));
    if request.max_age.is_some_and(|max| age >= max) {
        return Ok(Err(("max_age_violation", "active re-authentication is required by max_age")));
    }
    let is_requested = |scope: &String| request.scope.split(' ').any(|it| it == scope);
    let authorization = Authorization {
        provider: request.name.clone(),
        client_id: client.id,
        entity_id: profile.entity.id.clone(),
        redirect_uri: request.redirect_uri.clone(),
        nonce: request.nonce.clone(),
        scopes: provider.scopes_supported.into_iter().filter(is_requested).collect(),
        auth_time: request.max_age.and(caller.logged_in),
        challenge: request.code_challenge.clone(),
        is_hashed: request.code_challenge_method == "S256",
    };
    CODES.issue(cx.view, &profile.entity.id, authorization, cx.now).await.map(Ok)
}

impl Request {
    /// Returns what is wrong with the request, whoever has sent it.
    fn flaw(&self, cx: Context<'_>, provider: &Provider, client: &Client) -> Option<Refusal> {
        let has = |name: &str| cx.request.data.get(name).is_some_and(|value| value != "");
        let (challenge, invalid) = (self.code_challenge.len(), "invalid_request");
        Some(match self.response_type.as_str() {
            _ if !admits(&provider.allowed_client_ids, &client.id) => {
                ("unauthorized_client", "client is not authorized to use the provider")
            }
            _ if has("request") => ("request_not_supported", "request parameter is not supported"),
            _ if has("request_uri") => {
                ("request_uri_not_supported", "request_uri parameter is not supported")
            }
            _ if !self.scope.split(' ').any(|it| it == OPENID) => {
                (invalid, "scope parameter must contain the \"openid\" value")
            }
            "" => (invalid, "response_type parameter is required"),
            kind if kind != "code" => {
                ("unsupported_response_type", "unsupported response_type value")
            }
            _ if challenge == 0 && client.is_public() => {
                (invalid, "PKCE is required for public clients")
            }
            _ if challenge > 0
                && !["", "plain", "S256"].contains(&&*self.code_challenge_method) =>
            {
                (invalid, "invalid code_challenge_method")
            }
            _ if challenge > 0 && !(43..=128).contains(&challenge) => {
                (invalid, "invalid code_challenge")
            }
            _ if self.max_age.is_some_and(|age| age < 0) => {
                (invalid, "max_age must not be negative")
            }
            _ if self.nonce.len().max(self.redirect_uri.len()) > TEXT_BYTES_MAX => {
                (invalid, "nonce and redirect_uri can have at most 2048 bytes")
            }
            _ => return None,
        })
    }
}
