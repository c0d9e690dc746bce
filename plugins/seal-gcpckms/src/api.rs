//! Calls to the REST API of Cloud KMS: authentication, deadlines and errors.

use bytes::Bytes;
use cloud::gcp::Login;
use http::{Request, Response, StatusCode, header::CONTENT_TYPE};
use outbound::{BoundedClient, Limits, Pause, Proxies, Resolver};
use plugin_api::{Error, ErrorKind, Op, Result};
use serde_json::Value;
use tokio::time::timeout;

use crate::config::Config;

/// A client for one key of Cloud KMS.
pub(crate) struct Api {
    pub(crate) config: Config,
    client: BoundedClient,
    /// Gets and caches the access token.
    login: Login,
    /// The time without requests that an error response has asked for.
    pause: Pause,
}

impl Api {
    /// Creates the client. Reads the file with certificates, but sends no request.
    pub(crate) fn new(
        config: Config,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self> {
        let trust = outbound::trust(config.ca_file.as_deref(), "the setting \"tls_ca_file\"")?;
        let proxies = Proxies::from_environment(environment)?;
        let client = BoundedClient::with_resolver(
            Resolver::ForProviders,
            trust,
            None,
            proxies,
            Limits::default(),
        )?;

        let login = Login::new(config.credentials.clone());
        Ok(Self { config, client, login, pause: Pause::default() })
    }

    /// Calls the method `encrypt` or `decrypt` of the key, and returns what `read` finds in the
    /// response.
    pub(crate) async fn call<T>(
        &self,
        op: Op,
        method: &str,
        body: Value,
        read: impl FnOnce(Value) -> Result<T>,
    ) -> Result<T> {
        let response = match timeout(op.remaining(), self.send(op, method, body)).await {
            Ok(response) => response,
            Err(_elapsed) => Err(Error::new(ErrorKind::Timeout, "no response before the deadline")),
        };

        response.and_then(read).map_err(|error| {
            let key = &self.config.key;
            let cause = &error.message;
            let message = format!("cannot {method} with the Cloud KMS key \"{key}\": {cause}");
            Error { message, ..error }
        })
    }

    /// Sends one request with the access token, and decodes the response. Has no time limit.
    async fn send(&self, op: Op, method: &str, body: Value) -> Result<Value> {
        self.pause.wait(op, "Cloud KMS").await?;

        let Config { endpoint, key, headers, .. } = &self.config;
        let mut request = Request::post(format!("{endpoint}/v1/{key}:{method}"))
            .header(CONTENT_TYPE, "application/json")
            .body(Bytes::from(body.to_string()))
            .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?;
        request.headers_mut().extend(self.login.headers().await?);
        request.headers_mut().extend(headers.clone());

        let response = self.client.send(request).await?;
        let header = |name| response.headers().get(name)?.to_str().ok();
        self.pause.note(response.status().as_u16(), header);
        if response.status() == StatusCode::UNAUTHORIZED {
            self.login.forget();
        }
        decode(&response)
    }
}

/// Returns the body of a successful response, or the error that the response reports.
fn decode(response: &Response<Bytes>) -> Result<Value> {
    let status = response.status().as_u16();
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    if status == 200 && body.is_object() {
        return Ok(body);
    }

    let text = |pointer| body.pointer(pointer).and_then(Value::as_str);
    let Some((code, reason)) = text("/error/status").zip(text("/error/message")) else {
        return Err(outbound::foreign_response("Cloud KMS", status));
    };
    let reason = outbound::excerpt(reason);
    let (kind, remedy) = classify(status, code, &reason);

    // For a seal, `maybe_applied` means that the service has responded. The server then does not
    // poll quickly.
    let mut error = Error::new(kind, format!("{reason} (status {status}){remedy}")).maybe_applied();
    // `send` has dropped a rejected access token, so a retry gets a new one.
    error.retryable |= kind == ErrorKind::Unauthenticated;
    Err(error)
}

/// Returns the kind of an error response, and advice for the operator. `code` is Google's name of
/// the error, which tells the causes of status 400 apart.
fn classify(status: u16, code: &str, reason: &str) -> (ErrorKind, &'static str) {
    use ErrorKind::{Corrupt, PermissionDenied, RateLimited, Unauthenticated, Unavailable};

    match (status, code) {
        (400, "FAILED_PRECONDITION") => {
            (PermissionDenied, "; the key must be symmetric, and its version must be enabled")
        }
        (400, _) if reason.contains("checksum") => (Unavailable, "; the request was damaged"),
        (400, _) if reason.contains("Decryption failed") => {
            (Corrupt, "; check that this is the key that has encrypted the secret")
        }
        (400, _) => (ErrorKind::InvalidArgument, ""),
        (401, _) => (Unauthenticated, "; check the credentials and the clock"),
        (403, _) => {
            (PermissionDenied, "; the seal needs roles/cloudkms.cryptoKeyEncrypterDecrypter")
        }
        (404, _) => {
            (PermissionDenied, "; check \"project\", \"region\", \"key_ring\" and \"crypto_key\"")
        }
        (429, _) => (RateLimited, "; if this lasts, raise the quota of Cloud KMS in the project"),
        _ => (Unavailable, ""),
    }
}
