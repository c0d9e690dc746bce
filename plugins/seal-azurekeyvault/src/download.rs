//! Downloads a certificate with its private key from Key Vault, for a listener of the server.
//!
//! Key Vault offers the key of a certificate only as the secret with the same name.

use std::{collections::BTreeMap, time::Duration};

use azure_core::base64;
use outbound::Pause;
use p12_keystore::{KeyStore, Pkcs12ImportPolicy::Strict};
use plugin_api::{Error, ErrorKind, Op, Result, Secret, settings::invalid};
use reqwest::{Client, Response, StatusCode, Url, header::WWW_AUTHENTICATE};
use serde_json::Value;
use tls::Identity;

use crate::{
    config::{API_VERSION, Config, with_login_variables},
    credential::{credential, scope},
    error::{convert, is_azure_error, note_pause},
    http::HttpClients,
};

const ID: &str = "certificate_id";
const NO_KEY: &str =
    "the certificate has no private key; create or import it with an exportable key";
/// Maximum size of a response of Key Vault.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of Key Vault's own text in an error.
const REASON_CHARS_MAX: usize = 300;
/// Pauses before the repetitions of a download, unless Azure asks for longer ones.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_millis(800)];

/// Returns the chain and the private key of a certificate as PEM.
///
/// `settings` has `certificate_id` and the login settings of the seal. The error has the kind
/// `ConfigInvalid` only if a setting is wrong.
pub async fn download_certificate(
    op: Op,
    settings: BTreeMap<String, String>,
    environment: &(dyn Fn(&str) -> Option<String> + Sync),
) -> Result<Secret<String>> {
    let mut settings = with_login_variables(settings, environment);
    let url = secret_url(settings.require(ID)?.trim())?;
    let config = Config::for_login(settings, environment)?;

    let Ok(secret) =
        tokio::time::timeout_at(op.deadline.into(), get_with_retries(op, &config, &url)).await
    else {
        let message = format!("{url}: Azure did not answer in time; check the network and proxy");
        return Err(Error::new(ErrorKind::Timeout, message));
    };

    to_pem(secret?.expose())
        .map_err(|problem| Error::new(ErrorKind::Corrupt, format!("{url}: {problem}")))
}

/// Returns the URL of the secret for the ID of a certificate or of its secret.
fn secret_url(id: &str) -> Result<Url> {
    if let Some(mut url) = Url::parse(id).ok().filter(is_plain_https) {
        let path = url.path().trim_matches('/').to_owned();
        let parts: Vec<_> = path.split('/').collect();
        if let ["secrets" | "certificates", rest @ ..] = parts.as_slice()
            && matches!(rest.len(), 1 | 2)
            && rest.iter().all(|segment| is_name(segment))
        {
            url.set_path(&format!("/secrets/{}", rest.join("/")));
            return Ok(url);
        }
    }

    invalid(ID, "must be a URL like https://VAULT.vault.azure.net/secrets/NAME")
}

/// Reports whether a URL uses HTTPS, and has no user and no query.
fn is_plain_https(url: &Url) -> bool {
    url.scheme() == "https" && !url.authority().contains('@') && url.query().is_none()
}

/// Reports whether a segment of a path can be the name or the version of a secret.
fn is_name(segment: &str) -> bool {
    !segment.is_empty() && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Retries [`get`] after throttling and other temporary errors, which would stop a first start.
async fn get_with_retries(op: Op, config: &Config, url: &Url) -> Result<Secret<String>> {
    let requested_pause = Pause::default();

    for pause in RETRY_PAUSES {
        let error = match get(config, url, &requested_pause).await {
            Err(error) if error.retryable && op.remaining() > pause * 2 => error,
            result => return result,
        };

        tokio::time::sleep(pause).await;
        // If Azure's pause ends after the deadline, the caller gets the error of the download.
        requested_pause.wait(op, "Azure").await.or(Err(error))?;
    }

    get(config, url, &requested_pause).await
}

/// Returns the value of a secret.
async fn get(config: &Config, url: &Url, pause: &Pause) -> Result<Secret<String>> {
    let credential = credential(config, &HttpClients::new(&config.network)?)
        .map_err(|error| Error::config(format!("cannot use the credential: {error}")))?;
    let client = client(config)?;

    let mut target = url.clone();
    let version = config.api_version.as_deref().unwrap_or(API_VERSION);
    target.query_pairs_mut().append_pair("api-version", version);

    // The first request has no access token. Its rejection names the scope for the token.
    let failed = |error: reqwest::Error| outbound::connection_error(url.as_str(), &error);
    let mut response = client.get(target.clone()).send().await.map_err(failed)?;
    let challenge = response.headers().get(WWW_AUTHENTICATE).map(|it| it.as_bytes());
    if response.status() == StatusCode::UNAUTHORIZED
        && challenge.is_some_and(|it| it.starts_with(b"Bearer"))
    {
        let scope =
            scope(config, url.as_str(), response.headers()).ok_or_else(|| not_a_vault(url))?;
        let token = credential.get_token(&[scope.as_str()], None).await.map_err(|error| {
            note_pause(pause, &error);
            convert(url.as_str(), ErrorKind::InvalidArgument, &error)
        })?;

        let request = client.get(target).bearer_auth(token.token.secret());
        response = request.send().await.map_err(failed)?;
    }
    pause.note(response.status().as_u16(), |name| response.headers().get(name)?.to_str().ok());

    let json = read_json(&mut response).await.map_err(failed)?;
    match json.get("value").and_then(Value::as_str) {
        Some(value) if response.status().is_success() => Ok(Secret::new(value.to_owned())),
        _ => Err(refusal(url, response.status(), &json)),
    }
}

/// Reads a body until it ends or exceeds [`RESPONSE_BYTES_MAX`]. Returns null unless it is JSON.
async fn read_json(response: &mut Response) -> reqwest::Result<Value> {
    let mut body = Vec::new();
    while body.len() <= RESPONSE_BYTES_MAX
        && let Some(chunk) = response.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }

    Ok(serde_json::from_slice(&body).unwrap_or_default())
}

fn not_a_vault(url: &Url) -> Error {
    let message = format!("{url}: this host does not answer like a key vault; check {ID}");
    Error::new(ErrorKind::Unauthenticated, message)
}

/// Creates the HTTP client for the requests to Key Vault.
fn client(config: &Config) -> Result<Client> {
    let trust = outbound::trust(config.network.ca_file.as_deref(), "the setting \"tls_ca_file\"")?;
    outbound::client(trust, None, config.network.proxies.clone())
}

/// Returns the error for a response without a secret.
fn refusal(url: &Url, status: StatusCode, json: &Value) -> Error {
    if !is_azure_error(json) {
        return outbound::foreign_response(url.as_str(), status.as_u16());
    }

    let (kind, remedy) = match status.as_u16() {
        401 => (ErrorKind::Unauthenticated, "check that the identity is of the vault's tenant"),
        403 => (
            ErrorKind::PermissionDenied,
            "check that the certificate is enabled, and that the identity may get secrets (role \
             Key Vault Secrets User)",
        ),
        404 => (ErrorKind::PermissionDenied, "create the certificate, or correct certificate_id"),
        _ => (ErrorKind::Unavailable, "try again later"),
    };

    let reason = json.pointer("/error/message").and_then(Value::as_str);
    let reason = reason.and_then(|text| text.lines().next()).unwrap_or("no secret in the response");
    let reason: String = reason.trim_end_matches('.').chars().take(REASON_CHARS_MAX).collect();
    Error::new(kind, format!("{url}: {reason} (status {}); {remedy}", status.as_u16()))
}

/// Converts a secret to PEM that begins with the certificate of the key. The secret is PEM, or
/// PKCS#12 without a password in base64. A secret that people upload may lack the content type.
fn to_pem(secret: &str) -> Result<Secret<String>, String> {
    let (mut chain, key) = if tls::is_pem(secret.as_bytes()) {
        let chain = tls::certificates(secret.as_bytes()).map_err(certificate_error_text)?;
        (chain, tls::private_key(secret.as_bytes(), Some("")).map_err(certificate_error_text)?)
    } else {
        let store = parse_pkcs12(secret)?;
        let (_, entry) = store.private_key_chain().ok_or(NO_KEY)?;
        let chain = entry.certs().iter().map(|one| one.as_der().to_vec().into()).collect();
        (chain, tls::private_key(entry.key().as_der(), Some("")).map_err(certificate_error_text)?)
    };

    // `Identity::new` checks that the key belongs to the first certificate.
    match Identity::new(chain.clone(), &key) {
        Ok(_) => {}
        // The error has the number of the key's certificate, counted from 1.
        Err(tls::Error::ChainOrder(number)) => chain.swap(0, number - 1),
        Err(error) => return Err(certificate_error_text(error)),
    }

    let chain: tls::Result<String> = chain.iter().map(|der| tls::certificates_pem(der)).collect();
    let key = tls::private_key_pem(key.secret_der(), Some("")).map_err(certificate_error_text)?;
    Ok(Secret::new(chain.map_err(certificate_error_text)? + key.as_str()))
}

/// Parses PKCS#12 without a password from base64.
fn parse_pkcs12(secret: &str) -> Result<KeyStore, &'static str> {
    let bytes = base64::decode(secret.replace(char::is_whitespace, "")).ok();
    let store = bytes.and_then(|bytes| KeyStore::from_pkcs12(&bytes, "", Strict).ok());
    store.ok_or("the secret is neither PEM nor PKCS#12 without a password; name a certificate")
}

/// Returns the text of an error in a certificate. A missing key gets the remedy for Key Vault.
fn certificate_error_text(error: tls::Error) -> String {
    match error {
        tls::Error::NoKey(_) => NO_KEY.to_owned(),
        other => other.to_string(),
    }
}
