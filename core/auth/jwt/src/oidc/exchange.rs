//! The requests to the provider that complete a browser login.

use base64::{Engine, prelude::BASE64_STANDARD};
use jose::{Claims, Jwt};
use sdk::{
    Code, Error, Result, Sensitive,
    http::{self, Request, header},
};
use serde::Deserialize;
use url::form_urlencoded::{Serializer, byte_serialize};

use super::{pending::Pending, provider};
use crate::{config::Config, prepared::Prepared};

/// Maximum length of the code of a provider's error, such as `invalid_grant`.
const ERROR_CODE_BYTES_MAX: usize = 64;

/// The response of the token endpoint.
#[derive(Deserialize)]
pub(super) struct Tokens {
    pub(super) id_token: Sensitive,
    #[serde(default)]
    pub(super) access_token: Sensitive,
}

/// The error response of the token endpoint.
#[derive(Deserialize)]
struct Refusal {
    error: String,
}

/// The part of a request that has the client's ID and secret.
#[derive(Clone, Copy)]
enum SecretPlace {
    Header,
    Form,
}

/// Exchanges the code of a login for tokens.
pub(super) async fn redeem(prepared: &Prepared, login: &Pending, code: &str) -> Result<Tokens> {
    let provider = provider(prepared)?;
    let discovery = provider.discovery().await?;
    let url = discovery.token_endpoint.as_deref().unwrap_or_default();

    let mut error = String::new();
    // A provider accepts the client secret either in a header or in the form, often depending on
    // the client. So both are tried.
    for place in [SecretPlace::Header, SecretPlace::Form] {
        let request = token_request(url, &prepared.config, login, code, place)?;
        let response = provider.issuer.client().send(request).await?;
        if !matches!(response.status().as_u16(), 400 | 401 | 403) {
            return http::json("the token endpoint of the provider", &response);
        }

        // The description of an error may quote the request, so only its code is reported.
        let refusal = serde_json::from_slice::<Refusal>(response.body()).ok().map(|it| it.error);
        error =
            refusal.filter(|it| is_error_code(it)).unwrap_or_else(|| response.status().to_string());
        if error == "invalid_grant" {
            let text = "the provider refused the code (invalid_grant); log in again";
            return Err(Error::invalid(text));
        }
    }
    Err(Error::invalid(format!(
        "the provider refused the request ({error}); check 'oidc_client_id' and 'oidc_client_secret'"
    )))
}

fn is_error_code(text: &str) -> bool {
    text.len() <= ERROR_CODE_BYTES_MAX
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

fn token_request(
    url: &str,
    config: &Config,
    login: &Pending,
    code: &str,
    place: SecretPlace,
) -> Result<Request<String>> {
    let mut form = Serializer::new(String::new());
    form.append_pair("grant_type", "authorization_code").append_pair("code", code);
    form.append_pair("redirect_uri", &login.redirect_uri);
    form.append_pair("code_verifier", login.verifier.expose());

    let mut request = Request::post(url)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .header(header::ACCEPT, "application/json");

    let id = config.oidc_client_id.as_str();
    let secret = config.oidc_client_secret.expose();
    match place {
        SecretPlace::Header => {
            // RFC 6749, section 2.3.1, encodes both parts like form values.
            let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>();
            let pair = BASE64_STANDARD.encode(format!("{}:{}", encoded(id), encoded(secret)));
            request = request.header(header::AUTHORIZATION, format!("Basic {pair}"));
        }
        SecretPlace::Form => {
            form.append_pair("client_id", id).append_pair("client_secret", secret);
        }
    }
    request.body(form.finish()).map_err(|_| unusable("token"))
}

/// Returns the claims of the endpoint `userinfo`, if the provider has one.
pub(super) async fn user_info(prepared: &Prepared, access_token: &str) -> Result<Option<Claims>> {
    let provider = provider(prepared)?;
    let discovery = provider.discovery().await?;
    let Some(url) = &discovery.userinfo_endpoint else { return Ok(None) };
    let request = Request::get(url).header(header::AUTHORIZATION, format!("Bearer {access_token}"));
    let request = request.body("").map_err(|_| unusable("userinfo"))?;
    let response = provider.issuer.client().query(request).await?;

    let media_type = response.headers().get(header::CONTENT_TYPE);
    if media_type.is_some_and(|it| it.as_bytes().starts_with(b"application/jwt")) {
        let jwt = Jwt::parse(&String::from_utf8_lossy(response.body()))?;
        return provider.issuer.verify(&jwt, &prepared.algorithms).await.map(Some);
    }
    Ok(Some(Claims(http::json("the userinfo endpoint of the provider", &response)?)))
}

fn unusable(endpoint: &str) -> Error {
    let text =
        format!("the provider has no usable {endpoint} endpoint; check its discovery document");
    Error::new(Code::Upstream, text)
}
