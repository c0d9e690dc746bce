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
    authorize::{Authorization, CODES},
    clients::Client,
    providers::Provider,
    refusal::{
        ErrorCode::{
            AccessDenied, InvalidClient, InvalidGrant, InvalidRequest, InvalidToken,
            UnsupportedGrantType,
        },
        Refusal,
    },
    scopes,
};
use crate::{
    IdentityBackend, Profile,
    oidc::key_ring::{KEYS, Signer, unix_time_after},
};

const NOT_ALLOWED: &str = "client is not authorized to use the provider";
const NOT_ASSIGNED: &str = "identity entity not authorized by client assignment";
const CONFLICT: Refusal = InvalidRequest.because("found scopes with conflicting top-level keys");

/// The ID and the secret with which a client authenticates.
struct Credentials {
    id: String,
    secret: Sensitive,
}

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
        .survives_revocation(crate::oidc::STILL_VALID_WARNING)
        .write(token)
        .ignoring_unknown_parameters()
        .writes(Writes::Local);
    routes
        .at("oidc/provider/:name/userinfo", "Returns the claims about the user of an access token.")
        .auth(PathAuth::None)
        .read(userinfo)
        .write(userinfo)
        .ignoring_unknown_parameters()
        .writes(Writes::Nothing);
}

/// Returns a response in the format of OAuth. A refusal is not an `Err`, so the request still
/// commits its writes. A code that [`redeem`] has taken is therefore used up even after a refusal.
fn respond(result: Result<Value, Refusal>) -> Result<Reply> {
    let refusal = match result {
        Ok(body) => return json_reply(200, &body),
        Err(refusal) => refusal,
    };

    let error = refusal.code.name();
    let text = refusal.description;
    let body = json!({"error": error, "error_description": text});

    match refusal.code {
        InvalidClient => challenge(&body, "Basic".to_owned()),
        InvalidToken => {
            challenge(&body, format!("Bearer error={error:?},error_description={text:?}"))
        }
        AccessDenied => json_reply(403, &body),
        _ => json_reply(400, &body),
    }
}

/// Returns a response that asks the client to authenticate.
fn challenge(body: &Value, header: String) -> Result<Reply> {
    Ok(json_reply(401, body)?.with_header("WWW-Authenticate", header))
}

fn json_reply(status: u16, body: &Value) -> Result<Reply> {
    let bytes = serde_json::to_vec(body).map_err(Error::internal)?;
    Ok(Reply::raw(status, "application/json", bytes).with_header("Pragma", "no-cache"))
}

async fn token(backend: &IdentityBackend, cx: Context<'_>, request: Request) -> Result<Reply> {
    let Some(provider) = Provider::named(cx.view, &request.name).await? else {
        return respond(Err(InvalidRequest.because("provider not found")));
    };

    let Credentials { id, secret } = basic_credentials(cx).unwrap_or_else(|| request.credentials());
    let client = Client::by_id(cx.view, &id).await?.filter(|found| found.accepts(secret.expose()));
    if id.is_empty() {
        return respond(Err(InvalidRequest.because("client_id parameter is required")));
    }
    let Some(client) = client else {
        return respond(Err(InvalidClient.because("client failed to authenticate")));
    };
    if !admits(&provider.allowed_client_ids, &id) {
        return respond(Err(InvalidClient.because(NOT_ALLOWED)));
    }

    if let Err(refusal) = request.check_grant() {
        return respond(Err(refusal));
    }

    respond(redeem(backend, cx, &request, &provider, &client).await?)
}

/// Returns the ID and the secret in the header `Authorization` (RFC 6749, section 2.3.1).
fn basic_credentials(cx: Context<'_>) -> Option<Credentials> {
    let (scheme, encoded) = cx.request.header("authorization")?.trim().split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }

    let bytes = BASE64_STANDARD.decode(encoded.trim()).ok()?;
    let (id, secret) = str::from_utf8(&bytes).ok()?.split_once(':')?;

    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    Some(Credentials { id: decode(id), secret: decode(secret).into() })
}

/// Uses up an authorization code, and returns the body with the access token and the ID token.
async fn redeem(
    backend: &IdentityBackend,
    cx: Context<'_>,
    request: &Request,
    provider: &Provider,
    client: &Client,
) -> Result<Result<Value, Refusal>> {
    let Some(granted) = CODES.take(cx.view, request.code.expose(), cx.now).await? else {
        return Ok(Err(InvalidGrant.because("authorization grant is invalid or expired")));
    };
    if let Err(refusal) = request.check_matches(&granted, client) {
        return Ok(Err(refusal));
    }

    let Some(profile) = assigned_user(backend, cx, client, &granted.entity_id).await? else {
        return Ok(Err(InvalidRequest.because(NOT_ASSIGNED)));
    };

    let signer = KEYS.get_parsed::<Signer>(cx.view, &client.settings.key).await?;
    let signer = signer.filter(|signer| admits(&signer.settings.allowed_client_ids, &client.id));
    let Some(signer) = signer else {
        return Ok(Err(InvalidClient.because("client is not authorized to use the key")));
    };

    let Ok(mut claims) = user_claims(cx, provider, &granted.scopes, &profile).await? else {
        return Ok(Err(CONFLICT));
    };

    let issuer = provider.issuer(backend, cx, &granted.provider);
    let ttl = client.settings.access_token_ttl;
    let access = AccessToken {
        provider: granted.provider,
        client_id: granted.client_id,
        entity_id: granted.entity_id,
        scopes: granted.scopes,
        expires: unix_time_after(cx.now, ttl),
    };
    let access_token = access.encode(client)?;

    let algorithm = &signer.settings.algorithm;
    let standard: [(&str, Value); 9] = [
        ("iss", issuer.into()),
        ("aud", client.id.as_str().into()),
        ("namespace", (*cx.request.namespace.id).into()),
        ("iat", cx.now.as_second().into()),
        ("exp", unix_time_after(cx.now, client.settings.id_token_ttl).into()),
        ("at_hash", half_digest(algorithm, &access_token).into()),
        ("c_hash", half_digest(algorithm, request.code.expose()).into()),
        ("nonce", Some(granted.nonce).filter(|nonce| !nonce.is_empty()).into()),
        ("auth_time", granted.auth_time.map(|time| time.as_second()).into()),
    ];
    let present = standard.into_iter().filter(|(_, value)| !value.is_null());
    claims.extend(present.map(|(name, value)| (name.to_owned(), value)));
    let id_token = signer.sign(&claims).await?;

    Ok(Ok(json!({
        "access_token": access_token,
        "id_token": id_token,
        "token_type": "Bearer",
        "expires_in": ttl.0,
    })))
}

impl Request {
    /// Returns the credentials in the parameters.
    fn credentials(&self) -> Credentials {
        Credentials { id: self.client_id.clone(), secret: self.client_secret.clone() }
    }

    /// Checks that the request presents an authorization code.
    fn check_grant(&self) -> Result<(), Refusal> {
        if self.grant_type.is_empty() {
            return Err(InvalidRequest.because("grant_type parameter is required"));
        }
        if self.grant_type != "authorization_code" {
            return Err(UnsupportedGrantType.because("unsupported grant_type value"));
        }
        if self.code.expose().is_empty() {
            return Err(InvalidRequest.because("code parameter is required"));
        }

        Ok(())
    }

    /// Checks that the request matches the authorization request that has got the code.
    fn check_matches(&self, granted: &Authorization, client: &Client) -> Result<(), Refusal> {
        if granted.client_id != client.id {
            return Err(InvalidGrant.because("authorization code was not issued to the client"));
        }
        if granted.provider != self.name {
            return Err(InvalidGrant.because("authorization code was not issued by the provider"));
        }

        if self.redirect_uri.is_empty() {
            return Err(InvalidRequest.because("redirect_uri parameter is required"));
        }
        if granted.redirect_uri != self.redirect_uri {
            return Err(InvalidGrant.because(
                "redirect_uri does not match the redirect_uri used in the authorization request",
            ));
        }

        self.check_verifier(granted)
    }

    /// Checks the verifier of PKCE against the challenge of the authorization request.
    fn check_verifier(&self, granted: &Authorization) -> Result<(), Refusal> {
        let verifier = self.code_verifier.expose();
        let computed = if granted.is_hashed {
            BASE64_URL_SAFE_NO_PAD.encode(crypto::sha256(verifier.as_bytes()))
        } else {
            verifier.to_owned()
        };

        match (granted.challenge.as_str(), verifier) {
            ("", "") => Ok(()),
            ("", _) => Err(InvalidRequest.because("unexpected code_verifier for token exchange")),
            (_, "") => Err(InvalidRequest.because("expected code_verifier for token exchange")),
            (challenge, _) if crypto::ct_eq(challenge.as_bytes(), computed.as_bytes()) => Ok(()),
            _ => Err(InvalidGrant.because("invalid code_verifier for token exchange")),
        }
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
    let Some(profile) = backend.profile(cx.view, id).await? else { return Ok(None) };
    // After a merge, the token must not become that of another subject.
    if profile.entity.id != id || profile.entity.disabled {
        return Ok(None);
    }

    let is_admitted = assignments::admit(cx.view, &client.settings.assignments, &profile).await?;
    Ok(is_admitted.then_some(profile))
}

/// Returns `sub`, and the claims of the `granted` scopes that the provider still has. The inner
/// error is the name of a claim that two of these scopes set.
async fn user_claims(
    cx: Context<'_>,
    provider: &Provider,
    granted: &[String],
    profile: &Profile,
) -> Result<Result<Data, String>> {
    let supported = granted.iter().filter(|scope| provider.scopes_supported.contains(scope));
    let names = Vec::from_iter(supported.cloned());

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
    let found = AccessToken::decode(cx.view, text, cx.now).await?;
    let found = found.filter(|(token, _)| token.provider == name);
    let provider = Provider::named(cx.view, &name).await?;
    let (Some((token, client)), Some(provider)) = (found, provider) else {
        return respond(Err(InvalidToken.because("permission denied")));
    };

    let profile = assigned_user(backend, cx, &client, &token.entity_id).await?;
    if !admits(&provider.allowed_client_ids, &client.id) {
        return respond(Err(AccessDenied.because(NOT_ALLOWED)));
    }
    let Some(profile) = profile else { return respond(Err(AccessDenied.because(NOT_ASSIGNED))) };

    let claims = user_claims(cx, &provider, &token.scopes, &profile).await?;
    respond(claims.map(Value::Object).map_err(|_| CONFLICT))
}
