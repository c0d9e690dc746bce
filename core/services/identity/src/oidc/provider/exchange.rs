//! The endpoints that an application calls itself: `token` and `userinfo`.

use std::sync::Arc;

use base64::{
    Engine,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use percent_encoding::percent_decode_str;
use sdk::{Context, Data, Error, JsonSchema, PathAuth, Reply, Result, Routes, Sensitive, Writes};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Named,
    access_token::AccessToken,
    admits, assignments,
    authorize::{Authorization, CODES, Refusal},
    clients::Client,
    providers::Provider,
    scopes,
};
use crate::{
    IdentityBackend, Profile,
    oidc::key_ring::{KEYS, Signer, after},
};

const INVALID_CLIENT: Refusal = ("invalid_client", "client failed to authenticate");
const NOT_ALLOWED: &str = "client is not authorized to use the provider";
const CONFLICT: Refusal = ("invalid_request", "found scopes with conflicting top-level keys");

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct Request {
    /// Name of the provider.
    name: String,
    /// Must be "authorization_code".
    grant_type: String,
    /// The authorization code.
    code: Sensitive,
    /// The redirect URI used in the authorization request.
    redirect_uri: String,
    /// PKCE code verifier, if the authorization request had a code challenge.
    code_verifier: Sensitive,
    /// Client ID, unless it is sent in the Authorization header.
    client_id: String,
    /// Client secret, unless it is sent in the Authorization header.
    client_secret: Sensitive,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("oidc/provider/:name/token", "Exchanges an authorization code for tokens.")
        .auth(PathAuth::None)
        .survives_revocation(crate::oidc::SURVIVOR)
        .write(token)
        .writes(Writes::Local);
    routes
        .at("oidc/provider/:name/userinfo", "Returns the claims about the user of an access token.")
        .auth(PathAuth::None)
        .read(userinfo)
        .write(userinfo)
        .writes(Writes::Nothing);
}

/// Returns a response in the format of OAuth. A refusal keeps the writes, so a code gets one attempt.
fn respond(result: Result<Value, Refusal>) -> Result<Reply> {
    let (status, challenge) = match result {
        Ok(_) => (200, None),
        Err(("invalid_client", _)) => (401, Some("Basic".to_owned())),
        Err((error @ "invalid_token", text)) => {
            (401, Some(format!("Bearer error={error:?},error_description={text:?}")))
        }
        Err(("access_denied", _)) => (403, None),
        Err(_) => (400, None),
    };
    let body =
        result.unwrap_or_else(|(error, text)| json!({"error": error, "error_description": text}));
    let reply =
        Reply::raw(status, "application/json", serde_json::to_vec(&body).map_err(Error::internal)?);
    let reply = reply.with_header("Pragma", "no-cache");
    Ok(challenge.into_iter().fold(reply, |reply, text| reply.with_header("WWW-Authenticate", text)))
}

async fn token(backend: &IdentityBackend, cx: Context<'_>, request: Request) -> Result<Reply> {
    let Some(provider) = Provider::named(cx.view, &request.name).await? else {
        return respond(Err(("invalid_request", "provider not found")));
    };
    let (id, secret) = basic_credentials(cx)
        .unwrap_or_else(|| (request.client_id.clone(), request.client_secret.clone()));
    let client = Client::by_id(cx.view, &id).await?.filter(|it| it.accepts(secret.expose()));
    let refusal = match (client, request.grant_type.as_str()) {
        _ if id.is_empty() => ("invalid_request", "client_id parameter is required"),
        (None, _) => INVALID_CLIENT,
        _ if !admits(&provider.allowed_client_ids, &id) => ("invalid_client", NOT_ALLOWED),
        (_, "") => ("invalid_request", "grant_type parameter is required"),
        (_, kind) if kind != "authorization_code" => {
            ("unsupported_grant_type", "unsupported grant_type value")
        }
        _ if request.code.expose().is_empty() => ("invalid_request", "code parameter is required"),
        (Some(client), _) => {
            return respond(redeem(backend, cx, &request, &provider, &client).await?);
        }
    };
    respond(Err(refusal))
}

/// Returns the ID and the secret in the header `Authorization` (RFC 6749, section 2.3.1).
fn basic_credentials(cx: Context<'_>) -> Option<(String, Sensitive)> {
    let (scheme, encoded) = cx.request.header("authorization")?.trim().split_once(' ')?;
    let bytes = BASE64_STANDARD
        .decode(encoded.trim())
        .ok()
        .filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (id, secret) = str::from_utf8(&bytes).ok()?.split_once(':')?;
    let [id, secret] =
        [id, secret].map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned());
    Some((id, secret.into()))
}

async fn redeem(
    backend: &IdentityBackend,
    cx: Context<'_>,
    request: &Request,
    provider: &Provider,
    client: &Client,
) -> Result<Result<Value, Refusal>> {
    let Some(granted) = CODES.take(cx.view, request.code.expose(), cx.now).await? else {
        return Ok(Err(("invalid_grant", "authorization grant is invalid or expired")));
    };
    if let Some(refusal) = request.mismatch(&granted, client) {
        return Ok(Err(refusal));
    }
    let Some(profile) = assigned_user(backend, cx, client, &granted.entity_id).await? else {
        return Ok(Err(("invalid_request", "identity entity not authorized by client assignment")));
    };
    let signer = KEYS.get_parsed::<Signer>(cx.view, &client.settings.key).await?;
    let Some(signer) = signer.filter(|it| admits(&it.settings.allowed_client_ids, &client.id))
    else {
        return Ok(Err(("invalid_client", "client is not authorized to use the key")));
    };
    let Ok(mut claims) = user_claims(cx, provider, &granted.scopes, &profile).await? else {
        return Ok(Err(CONFLICT));
    };
    let Authorization { provider: name, client_id, entity_id, nonce, scopes, auth_time, .. } =
        granted;
    let (ttl, issuer) = (client.settings.access_token_ttl, provider.issuer(backend, cx, &name));
    let access =
        AccessToken { provider: name, client_id, entity_id, scopes, expires: after(cx.now, ttl) };
    let (access_token, algorithm) = (access.encode(client)?, &signer.settings.algorithm);
    let standard: [(&str, Value); 9] = [
        ("iss", issuer.into()),
        ("aud", client.id.as_str().into()),
        ("namespace", (*cx.request.namespace.id).into()),
        ("iat", cx.now.as_second().into()),
        ("exp", after(cx.now, client.settings.id_token_ttl).into()),
        ("at_hash", half_digest(algorithm, &access_token).into()),
        ("c_hash", half_digest(algorithm, request.code.expose()).into()),
        ("nonce", Some(nonce).filter(|it| !it.is_empty()).into()),
        ("auth_time", auth_time.map(|time| time.as_second()).into()),
    ];
    claims.extend(
        standard.into_iter().filter(|it| !it.1.is_null()).map(|(it, value)| (it.to_owned(), value)),
    );
    let id_token = signer.sign(&claims).await?;
    Ok(Ok(
        json!({"access_token": access_token, "id_token": id_token, "token_type": "Bearer", "expires_in": ttl.0}),
    ))
}

impl Request {
    /// Returns why this request must not redeem a code.
    fn mismatch(&self, granted: &Authorization, client: &Client) -> Option<Refusal> {
        let verifier = self.code_verifier.expose();
        let computed = match granted.is_hashed {
            true => BASE64_URL_SAFE_NO_PAD.encode(crypto::sha256(verifier.as_bytes())),
            false => verifier.to_owned(),
        };
        Some(match (granted.challenge.as_str(), verifier) {
            _ if granted.client_id != client.id => {
                ("invalid_grant", "authorization code was not issued to the client")
            }
            _ if granted.provider != self.name => {
                ("invalid_grant", "authorization code was not issued by the provider")
            }
            _ if self.redirect_uri.is_empty() => {
                ("invalid_request", "redirect_uri parameter is required")
            }
            _ if granted.redirect_uri != self.redirect_uri => (
                "invalid_grant",
                "redirect_uri does not match the redirect_uri used in the authorization request",
            ),
            ("", "") => return None,
            ("", _) => ("invalid_request", "unexpected code_verifier for token exchange"),
            (_, "") => ("invalid_request", "expected code_verifier for token exchange"),
            (challenge, _) if crypto::ct_eq(challenge.as_bytes(), computed.as_bytes()) => {
                return None;
            }
            _ => ("invalid_grant", "invalid code_verifier for token exchange"),
        })
    }
}

/// Returns the left half of a text's digest, with the hash function of a signature algorithm.
fn half_digest(algorithm: &str, text: &str) -> String {
    let mut digest = match algorithm {
        "RS256" | "ES256" => crypto::sha256(text.as_bytes()).to_vec(),
        "RS384" | "ES384" => crypto::sha384(text.as_bytes()).to_vec(),
        _ => crypto::sha512(text.as_bytes()).to_vec(),
    };
    digest.truncate(digest.len() / 2);
    BASE64_URL_SAFE_NO_PAD.encode(digest)
}

/// Returns the profile of an entity that is enabled, and may still use a client.
async fn assigned_user(
    backend: &IdentityBackend,
    cx: Context<'_>,
    client: &Client,
    id: &str,
) -> Result<Option<Arc<Profile>>> {
    // After a merge, the token must not become that of another subject.
    let found =
        backend.profile(cx.view, id).await?.filter(|it| it.entity.id == id && !it.entity.disabled);
    let Some(profile) = found else { return Ok(None) };
    Ok(assignments::admit(cx.view, &client.settings.assignments, &profile)
        .await?
        .then_some(profile))
}

/// Returns `sub`, and the claims of the `granted` scopes that the provider still has.
async fn user_claims(
    cx: Context<'_>,
    provider: &Provider,
    granted: &[String],
    profile: &Profile,
) -> Result<Result<Data, String>> {
    let names =
        Vec::from_iter(granted.iter().filter(|it| provider.scopes_supported.contains(it)).cloned());
    let mut claims = scopes::claims(cx.view, &names, Some(profile), cx.now).await?;
    if let Ok(claims) = &mut claims {
        claims.insert("sub".to_owned(), profile.entity.id.as_str().into());
    }
    Ok(claims)
}

async fn userinfo(
    backend: &IdentityBackend,
    cx: Context<'_>,
    Named { name }: Named,
) -> Result<Reply> {
    let text = cx.request.token.as_ref().map_or("", |token| token.expose().as_str());
    let found =
        AccessToken::decode(cx.view, text, cx.now).await?.filter(|it| it.0.provider == name);
    let (Some((token, client)), Some(provider)) = (found, Provider::named(cx.view, &name).await?)
    else {
        return respond(Err(("invalid_token", "permission denied")));
    };
    respond(match assigned_user(backend, cx, &client, &token.entity_id).await? {
        _ if !admits(&provider.allowed_client_ids, &client.id) => {
            Err(("access_denied", NOT_ALLOWED))
        }
        None => Err(("access_denied", "identity entity not authorized by client assignment")),
        Some(profile) => user_claims(cx, &provider, &token.scopes, &profile)
            .await?
            .map(Value::Object)
            .map_err(|_| CONFLICT),
    })
}
