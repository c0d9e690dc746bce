//! Calls to the HTTP API of the transit server: headers, redirects, deadlines and errors.

use bytes::Bytes;
use codes::Reason;
use http::{
    HeaderValue, Method, Request, Response,
    header::{CONTENT_TYPE, LOCATION},
};
use outbound::Pause;
use plugin_api::{Error, ErrorKind, Op, Result};
use reqwest::Url;
use serde_json::Value;
use tokio::time::timeout;

use crate::{address::Address, config::Config, transport::Connection};

/// Maximum number of redirects of one call. The active node may change during the call.
const REDIRECTS_MAX: usize = 2;

/// A client for the API of the transit server.
pub(crate) struct Api {
    pub(crate) config: Config,
    connection: Connection,
    /// The time without requests that an error response has asked for.
    pause: Pause,
}

impl Api {
    pub(crate) fn new(config: Config) -> Result<Self> {
        let connection = config.transport.connect(&config.address)?;
        Ok(Self { config, connection, pause: Pause::default() })
    }

    /// Writes `body` to a path below `/v1/`, or reads the path if there is no body. Returns the
    /// response. `action` describes the call in errors, for example `renew its token`.
    pub(crate) async fn call(
        &self,
        op: Op,
        action: &str,
        path: &str,
        body: Option<Value>,
    ) -> Result<Response<Value>> {
        let result = match timeout(op.remaining(), self.exchange(op, path, body)).await {
            Ok(result) => result,
            Err(_elapsed) => Err(Error::new(ErrorKind::Timeout, "no response before the deadline")),
        };

        result.map_err(|error| {
            let address = self.config.address.name();
            let message = format!("the seal cannot {action} at {address}: {}", error.message);
            Error { message, ..error }
        })
    }

    /// Sends a request with the current token, and decodes the response. Has no time limit.
    async fn exchange(&self, op: Op, path: &str, body: Option<Value>) -> Result<Response<Value>> {
        self.pause.wait(op, "the server").await?;

        let token = self.config.token.as_ref().map(|token| (*token.get()).clone());
        let body = body.map(|body| Bytes::from(body.to_string()));
        let response = self.send(path, token.as_ref(), body).await?;

        let header = |name| response.headers().get(name)?.to_str().ok();
        self.pause.note(response.status().as_u16(), header);

        let body = decode(&response, token.as_ref())?;
        Ok(response.map(|_| body))
    }

    /// Sends a request, and follows the redirects of standby nodes.
    async fn send(
        &self,
        path: &str,
        token: Option<&HeaderValue>,
        body: Option<Bytes>,
    ) -> Result<Response<Bytes>> {
        let mut url = self.config.address.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().push("v1").extend(path.split('/'));
        }

        let mut response = self.connection.send(&url, self.request(token, body.as_ref())).await?;
        for _ in 0..REDIRECTS_MAX {
            let Some(target) = redirect(&url, &response)? else { break };
            url = target;
            let connection =
                self.config.transport.connect(&Address { url: url.clone(), socket: None })?;
            // For a seal, `maybe_applied` means that the service has responded, as the first server
            // has. The server then does not poll quickly.
            let sent = connection.send(&url, self.request(token, body.as_ref())).await;
            response = sent.map_err(Error::maybe_applied)?;
        }
        Ok(response)
    }

    /// Builds a request without its URL. A body makes it a PUT, and otherwise it is a GET.
    fn request(&self, token: Option<&HeaderValue>, body: Option<&Bytes>) -> Request<Bytes> {
        let mut request = Request::new(body.cloned().unwrap_or_default());
        *request.method_mut() = if body.is_some() { Method::PUT } else { Method::GET };

        let headers = request.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        // An agent with `require_request_header` refuses requests without this header.
        headers.insert("x-vault-request", HeaderValue::from_static("true"));
        let namespace = self.config.namespace.as_ref();
        for (name, value) in [("x-vault-token", token), ("x-vault-namespace", namespace)] {
            if let Some(value) = value {
                headers.insert(name, value.clone());
            }
        }
        request
    }
}

fn is_redirect(status: u16) -> bool {
    matches!(status, 301 | 302 | 307 | 308)
}

/// Returns the target if the response is a redirect. Fails if the redirect leads from HTTPS to
/// plain HTTP, or has no valid target.
fn redirect(from: &Url, response: &Response<Bytes>) -> Result<Option<Url>> {
    if !is_redirect(response.status().as_u16()) {
        return Ok(None);
    }

    let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
    match location.and_then(|location| from.join(location).ok()) {
        Some(url) if url.scheme() == "https" || url.scheme() == from.scheme() => Ok(Some(url)),
        _ => {
            let message = "the server redirects to an address that does not begin with https://; \
                           correct \"api_addr\" of its active node";
            Err(Error::new(ErrorKind::Unavailable, message).maybe_applied())
        }
    }
}

/// Returns the body of a successful response, or the error that the response reports.
fn decode(response: &Response<Bytes>, token: Option<&HeaderValue>) -> Result<Value> {
    let status = response.status().as_u16();
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    if !is_from_vault(&body) && !is_redirect(status) {
        return Err(outbound::foreign_response("Vault or OpenBao", status));
    }
    if status == 200 {
        return Ok(body);
    }

    let errors = body.get("errors").and_then(Value::as_array).into_iter().flatten();
    let mut reason = errors.filter_map(Value::as_str).collect::<Vec<_>>().join(", ");
    let code = response.headers().get(codes::ERROR_HEADER).and_then(|it| it.to_str().ok());
    // Vault sends status 500 if an RSA key has not encrypted the ciphertext. No retry changes that.
    let (kind, remedy) = if reason.contains("failed to RSA decrypt the ciphertext") {
        (ErrorKind::InvalidArgument, "")
    } else {
        classify(status, Reason::of_message(code, &reason), token.is_some())
    };

    // An error text may quote the token, which must not reach the log.
    if let Some(token) = token.and_then(|token| token.to_str().ok()) {
        reason = reason.replace(token, "(the token)");
    }
    // Vault formats several errors as a list with a headline.
    let items = reason.split_once(" occurred:\n\t* ").map_or(reason.as_str(), |(_, items)| items);
    let reason = outbound::excerpt(&items.replace("\n\t*", ","));
    let reason = if reason.is_empty() { "unexpected response" } else { &reason };
    Err(Error::new(kind, format!("{reason} (status {status}){remedy}")).maybe_applied())
}

/// Reports whether a body has the format of Vault's results or of its errors.
fn is_from_vault(body: &Value) -> bool {
    let errors = body.get("errors").and_then(Value::as_array);
    body.get("lease_duration").is_some()
        || ["data", "auth"].iter().any(|name| body.get(name).is_some_and(Value::is_object))
        || errors.is_some_and(|errors| errors.iter().all(Value::is_string))
}

/// Returns the kind of an error response, and advice for the operator.
fn classify(status: u16, reason: Reason, has_token: bool) -> (ErrorKind, &'static str) {
    use ErrorKind::{InvalidArgument, PermissionDenied, RateLimited, Unauthenticated, Unavailable};

    match status {
        300..400 => (Unavailable, "; the redirects do not end, so check \"api_addr\" of its nodes"),
        400 if matches!(reason, Reason::EncryptionKeyNotFound | Reason::UnknownKeyType) => (
            PermissionDenied,
            "; the key does not exist, so restore it or correct \"key_name\"; a new key with this \
             name does not unseal existing data",
        ),
        400 if reason == Reason::KeyVersionTooOld => {
            (PermissionDenied, "; lower min_decryption_version of the key")
        }
        400 if reason == Reason::ContextRequired => {
            (PermissionDenied, "; use a key without derivation")
        }
        400 => (InvalidArgument, ""),
        401 | 403 if !has_token => (Unauthenticated, "; set \"token\""),
        401 | 403 if reason == Reason::InvalidToken => {
            (Unauthenticated, "; the token is wrong, expired or revoked, so replace it")
        }
        401 | 403 => {
            (PermissionDenied, "; check the token and its policy, and that the key exists")
        }
        404 | 405 => (PermissionDenied, "; check \"address\", \"namespace\" and \"mount_path\""),
        429 => (RateLimited, ""),
        503 if reason == Reason::Sealed => (Unavailable, "; unseal this server"),
        // A standby answers with 412 until it has the newest data. Vault uses 472 for a DR
        // secondary, and 473 for a performance standby.
        408 | 412 | 472 | 473 | 500.. => (Unavailable, ""),
        _ => (ErrorKind::Internal, "; check that \"address\" names Vault or OpenBao"),
    }
}
