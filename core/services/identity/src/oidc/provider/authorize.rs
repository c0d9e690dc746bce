//! The authorization endpoint, which the UI calls with the user's token.

use jiff::Timestamp;
use sdk::{Context, Error, JsonSchema, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    admits, assignments,
    clients::Client,
    providers::Provider,
    refusal::{
        ErrorCode::{
            AccessDenied, InvalidClientId, InvalidRedirectUri, InvalidRequest, MaxAgeViolation,
            RequestNotSupported, RequestUriNotSupported, UnauthorizedClient,
            UnsupportedResponseType,
        },
        Refusal,
    },
    scopes::OPENID,
};
use crate::{IdentityBackend, tickets::Tickets};

/// Maximum number of unused authorization codes of one entity. A further code replaces the oldest.
const CODES_PER_ENTITY_MAX: usize = 32;

/// The stored authorization codes. The ID of a ticket is the code.
pub(super) const CODES: Tickets<Authorization> = Tickets::new("oidc/code/", CODES_PER_ENTITY_MAX);

/// Maximum length of `nonce` and of `redirect_uri`, which the code stores.
const TEXT_BYTES_MAX: usize = 2048;

/// The provider and the client of a request whose `redirect_uri` the client has registered.
struct Parties {
    provider: Provider,
    client: Client,
}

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
        .survives_revocation(crate::oidc::STILL_VALID_WARNING)
        .write(authorize)
        .ignoring_unknown_parameters()
        .writes(Writes::Local);
}

/// Answers an authorization request. The response has `redirect_uri` only if the client has
/// registered that address, and the UI opens no other address.
async fn authorize(backend: &IdentityBackend, cx: Context<'_>, request: Request) -> Result<Reply> {
    let provider = Provider::named(cx.view, &request.name).await?;
    let client = Client::by_id(cx.view, &request.client_id).await?;

    match request.parties(provider, client) {
        Ok(parties) => {
            let result = issue(backend, cx, &request, parties).await?;
            respond(result, &request.state, Some(&request.redirect_uri))
        }
        Err(refusal) => respond(Err(refusal), &request.state, None),
    }
}

/// Returns the response with a code or a refusal.
fn respond(
    result: Result<String, Refusal>,
    state: &str,
    redirect_uri: Option<&str>,
) -> Result<Reply> {
    let status = if result.is_ok() { 200 } else { 400 };
    let mut body = match result {
        Ok(code) => json!({"code": code, "state": state}),
        Err(Refusal { code, description }) => {
            json!({"error": code.name(), "error_description": description, "state": state})
        }
    };

    if let Some((members, address)) = body.as_object_mut().zip(redirect_uri) {
        members.insert("redirect_uri".to_owned(), address.into());
    }

    Ok(Reply::raw(status, "application/json", serde_json::to_vec(&body).map_err(Error::internal)?))
}

/// Checks the request and its caller, and returns a new code.
async fn issue(
    backend: &IdentityBackend,
    cx: Context<'_>,
    request: &Request,
    Parties { provider, client }: Parties,
) -> Result<Result<String, Refusal>> {
    if let Err(refusal) = request.check(cx, &provider, &client) {
        return Ok(Err(refusal));
    }

    let (Some(caller), Some(profile)) = (cx.caller, backend.caller(cx).await?) else {
        return Ok(
            Err(AccessDenied.because("identity entity must be associated with the request")),
        );
    };
    if !assignments::admit(cx.view, &client.settings.assignments, &profile).await? {
        return Ok(
            Err(AccessDenied.because("identity entity not authorized by client assignment")),
        );
    }

    let age = caller.logged_in.map_or(i64::MAX, |at| cx.now.duration_since(at).as_secs().max(0));
    if request.max_age.is_some_and(|max| age >= max) {
        return Ok(Err(MaxAgeViolation.because("active re-authentication is required by max_age")));
    }

    let is_requested = |scope: &String| request.has_scope(scope);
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
    fn has_scope(&self, name: &str) -> bool {
        self.scope.split(' ').any(|scope| scope == name)
    }

    /// Checks that the provider and the client exist, and that the client allows the `redirect_uri`.
    fn parties(
        &self,
        provider: Option<Provider>,
        client: Option<Client>,
    ) -> Result<Parties, Refusal> {
        let provider = provider.ok_or(InvalidRequest.because("provider not found"))?;

        if self.client_id.is_empty() {
            return Err(InvalidClientId.because("client_id parameter is required"));
        }
        let client = client.ok_or(InvalidClientId.because("client with client_id not found"))?;

        if self.redirect_uri.is_empty() {
            return Err(InvalidRequest.because("redirect_uri parameter is required"));
        }
        if !client.may_redirect(&self.redirect_uri) {
            return Err(InvalidRedirectUri.because("redirect_uri is not allowed for the client"));
        }

        Ok(Parties { provider, client })
    }

    /// Makes the checks that do not depend on the caller.
    fn check(&self, cx: Context<'_>, provider: &Provider, client: &Client) -> Result<(), Refusal> {
        if !admits(&provider.allowed_client_ids, &client.id) {
            return Err(UnauthorizedClient.because("client is not authorized to use the provider"));
        }

        self.check_flow(cx)?;
        self.check_challenge(client)?;

        if self.max_age.is_some_and(|age| age < 0) {
            return Err(InvalidRequest.because("max_age must not be negative"));
        }
        if self.nonce.len().max(self.redirect_uri.len()) > TEXT_BYTES_MAX {
            let text = "nonce and redirect_uri can have at most 2048 bytes";
            return Err(InvalidRequest.because(text));
        }

        Ok(())
    }

    /// Checks that the request asks for the code flow of OpenID Connect, without a request object.
    fn check_flow(&self, cx: Context<'_>) -> Result<(), Refusal> {
        let has = |name: &str| cx.request.data.get(name).is_some_and(|value| value != "");
        if has("request") {
            return Err(RequestNotSupported.because("request parameter is not supported"));
        }
        if has("request_uri") {
            return Err(RequestUriNotSupported.because("request_uri parameter is not supported"));
        }

        if !self.has_scope(OPENID) {
            let text = "scope parameter must contain the \"openid\" value";
            return Err(InvalidRequest.because(text));
        }

        match self.response_type.as_str() {
            "code" => Ok(()),
            "" => Err(InvalidRequest.because("response_type parameter is required")),
            _ => Err(UnsupportedResponseType.because("unsupported response_type value")),
        }
    }

    /// Checks the parameters of PKCE.
    fn check_challenge(&self, client: &Client) -> Result<(), Refusal> {
        if self.code_challenge.is_empty() {
            if client.is_public() {
                return Err(InvalidRequest.because("PKCE is required for public clients"));
            }
            return Ok(());
        }

        if !["", "plain", "S256"].contains(&self.code_challenge_method.as_str()) {
            return Err(InvalidRequest.because("invalid code_challenge_method"));
        }
        // RFC 7636 allows these lengths.
        if !(43..=128).contains(&self.code_challenge.len()) {
            return Err(InvalidRequest.because("invalid code_challenge"));
        }

        Ok(())
    }
}
