//! Exchanges an identity token for an access token, which `oci-client` cannot do.
//!
//! The protocol is described at <https://distribution.github.io/distribution/spec/auth/oauth/>.

use std::{env, fmt::Display};

use bytes::Bytes;
use http::{
    Request,
    header::{CONTENT_TYPE, WWW_AUTHENTICATE},
};
use oci_client::{Reference, RegistryOperation};
use outbound::{BoundedClient, Limits, Proxies};
use serde_json::Value;

use super::connection::{RegistryOptions, TIMEOUT};
use crate::error::{Error, Result};

/// Returns an access token for a repository, or `None` if the registry has no token service.
/// `remedy` ends the error if the service rejects the identity token.
pub(super) async fn exchange(
    identity_token: &str,
    reference: &Reference,
    operation: RegistryOperation,
    options: &RegistryOptions,
    remedy: &str,
) -> Result<Option<String>> {
    let failed = |why: &dyn Display| {
        Error::new(format!("cannot log in to the registry {}: {why}", reference.registry()))
    };
    let client = client(options).map_err(|error| failed(&error))?;
    let send = async |request: http::Result<Request<Bytes>>| {
        let request = request.map_err(|error| failed(&error))?;
        client.send(request).await.map_err(|error| failed(&error))
    };

    let scheme = if options.plain_http { "http" } else { "https" };
    // The response to an anonymous request names the token service, as the `realm` of its
    // challenge.
    let probe = Request::get(format!("{scheme}://{}/v2/", reference.resolve_registry()));
    let challenged = send(probe.body(Bytes::new())).await?;
    let parameter = |name: &str| {
        let headers = challenged.headers().get_all(WWW_AUTHENTICATE);
        headers.into_iter().find_map(|header| bearer_parameter(header.to_str().ok()?, name))
    };
    let Some(realm) = parameter("realm") else { return Ok(None) };
    if !options.plain_http && !realm.to_ascii_lowercase().starts_with("https://") {
        return Err(failed(&"its token service has no TLS; configure a realm with https://"));
    }

    let actions = if operation == RegistryOperation::Push { "pull,push" } else { "pull" };
    let form = form_urlencoded::Serializer::new(String::new())
        .append_pair("grant_type", "refresh_token")
        .append_pair("refresh_token", identity_token)
        .append_pair("client_id", "strongroom")
        .append_pair("service", &parameter("service").unwrap_or_default())
        .append_pair("scope", &format!("repository:{}:{actions}", reference.repository()))
        .finish();
    let request = Request::post(realm).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    let response = send(request.body(Bytes::from(form))).await?;

    let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let token = ["access_token", "token"].into_iter().find_map(|name| answer.get(name)?.as_str());
    match (token, response.status()) {
        (Some(token), status) if status.is_success() => Ok(Some(token.to_owned())),
        (_, status) if status.is_server_error() => {
            Err(failed(&format!("its token service answered {status}; try again later")))
        }
        (_, status) => Err(failed(&format!(
            "the stored identity token was not accepted ({status}), and may have expired; {remedy}"
        ))),
    }
}

fn client(options: &RegistryOptions) -> plugin_api::Result<BoundedClient> {
    let trust = outbound::trust(options.ca_cert.as_deref(), "-ca-cert")?;
    let proxies = Proxies::from_environment(&|name: &str| env::var(name).ok())?;
    let limits = Limits { timeout: TIMEOUT, redirects_max: 3, ..Limits::default() };
    BoundedClient::new(trust, None, proxies, limits)
}

/// Returns a parameter of the Bearer challenge in a `WWW-Authenticate` header (RFC 9110, 11.6.1).
fn bearer_parameter(header: &str, wanted: &str) -> Option<String> {
    // The header is split at the commas outside quoted strings.
    let mut is_quoted = false;
    let mut is_escaped = false;
    let parts = header.split(|character: char| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        character == ',' && !is_quoted
    });

    let mut is_bearer = false;
    for (words, value) in parts.filter_map(|part| part.split_once('=')) {
        // The scheme precedes the first parameter of each challenge.
        let (scheme, name) = words.trim().rsplit_once(' ').unwrap_or(("", words.trim()));
        if !scheme.is_empty() {
            is_bearer = scheme.trim().eq_ignore_ascii_case("Bearer");
        }
        if is_bearer && name.eq_ignore_ascii_case(wanted) {
            return Some(value.trim().trim_matches('"').replace('\\', ""));
        }
    }
    None
}
