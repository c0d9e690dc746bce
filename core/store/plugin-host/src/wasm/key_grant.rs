//! Requests of a guest for the cloud key that it is granted. This is a security boundary.
//!
//! Nothing passes through unchanged. `aws.rs` and `azure.rs` parse the request of the guest and
//! build a new one from its checked parts. The server adds the address and the credentials. The
//! response is rebuilt too, because AWS quotes the session token in its errors about signatures.

mod aws;
mod azure;

use std::time::Duration;

use ::http::{Request, Response, StatusCode, Uri};
use bytes::Bytes;
use plugin_api::{Account, Error, ErrorKind, Op, Result};
use reqwest::Url;
use serde_json::{Map, Value};
use tokio::time::timeout;

use crate::{
    CloudKey, KeyGrant, KeyService,
    wasm::addresses::{ip_literal, is_denied},
};

/// Maximum size of a request body. The longest ciphertext of AWS KMS has 8 KiB in base64.
const REQUEST_BYTES_MAX: usize = 32 << 10;
/// Maximum length of an error code that a guest gets.
const CODE_BYTES_MAX: usize = 64;
/// Maximum length of a service's text in an error.
const REASON_CHARS_MAX: usize = 500;

/// A granted key and the host name under which the guest reaches it.
pub(crate) struct GrantedKey {
    name: String,
    service: KeyService,
    api: &'static Api,
    key: Box<dyn CloudKey>,
}

/// The part of a service's API that a guest may use.
struct Api {
    /// Builds the request for the key with this ID, or says which rule the guest has broken. The
    /// text never quotes the request, which contains a secret.
    rebuild: fn(&Request<Bytes>, &str) -> Result<AllowedRequest, &'static str>,
    /// Members of a successful response that the guest gets.
    results: &'static [&'static str],
    /// JSON pointer to the code in an error response.
    error_code: &'static str,
    /// JSON pointers to the message in an error response.
    error_messages: &'static [&'static str],
    /// Returns an error response that has only this code.
    error_body: fn(&str) -> Value,
}

/// The arguments of [`CloudKey::send`].
#[derive(Debug, Eq, PartialEq)]
struct AllowedRequest {
    action: String,
    body: String,
}

/// A response of the service, reduced to what the guest may see.
#[derive(Debug)]
pub(crate) struct KeyResponse {
    pub(crate) response: Response<Bytes>,
    /// The message of an error response. It is for the operator, and not for the guest.
    pub(crate) reason: Option<String>,
}

/// What the server knows about a failed request for a key, and the guest does not.
pub(crate) enum KeyFailure {
    /// The service has rejected the request with this message.
    Rejected(String),
    /// The server has denied the request, has no credentials, or got no usable response.
    Unanswered(Error),
}

// === impl GrantedKey ===

impl GrantedKey {
    /// Checks a grant and opens its key. Sends no request.
    pub(crate) fn open(grant: &KeyGrant) -> Result<Self, String> {
        Self::new(grant, grant.open().map_err(|error| error.message)?)
    }

    fn new(grant: &KeyGrant, key: Box<dyn CloudKey>) -> Result<Self, String> {
        check_url(key.url(), grant.setting("endpoint").as_deref())?;

        let api = match grant.service {
            KeyService::AwsKms => &aws::API,
            KeyService::AzureKeyVault => &azure::API,
        };
        Ok(Self { name: grant.name.clone(), service: grant.service, api, key })
    }

    /// Reports whether a request of the guest is addressed to this key.
    pub(crate) fn is_target_of(&self, uri: &Uri) -> bool {
        uri.authority().is_some_and(|authority| *authority == *self.name)
    }

    pub(crate) fn account(&self) -> Result<Option<Account>> {
        self.key.account()
    }

    /// Sends the rebuilt request if the grant allows it, and returns the rebuilt response.
    pub(crate) async fn send(
        &self,
        request: &Request<Bytes>,
        time_limit: Duration,
    ) -> Result<KeyResponse> {
        let AllowedRequest { action, body } =
            self.rebuild(request).map_err(|rule| self.denied(rule))?;

        let sending = self.key.send(Op::within(time_limit), &action, body);
        let Ok(response) = timeout(time_limit, sending).await else {
            let message = format!("{}: no response before the deadline", self.description());
            return Err(Error::new(ErrorKind::Timeout, message));
        };
        self.reduce(&response?)
    }

    /// Applies the rules that all services share, and then builds a new request by the rules of
    /// this service. The error names the broken rule.
    fn rebuild(&self, request: &Request<Bytes>) -> Result<AllowedRequest, &'static str> {
        if request.body().len() > REQUEST_BYTES_MAX {
            return Err("the body may have at most 32 KiB");
        }
        if request.uri().query().is_some() {
            return Err("the URL may have no query");
        }
        (self.api.rebuild)(request, self.key.id())
    }

    /// Returns the error for a request that breaks a rule of the grant.
    fn denied(&self, rule: &str) -> Error {
        let kind = self.service.word();
        let name = &self.name;
        let message = format!(
            "the grant \"{kind}\" \"{name}\" does not allow a request of the plugin: {rule}"
        );
        Error::new(ErrorKind::PermissionDenied, message)
    }

    /// Builds the response for the guest. It has the service's status, no headers, and only the
    /// known results or the error code. A response with neither is from a proxy, and is an outage.
    fn reduce(&self, received: &Response<Bytes>) -> Result<KeyResponse> {
        let mut members: Map<String, Value> =
            serde_json::from_slice(received.body()).unwrap_or_default();

        if !received.status().is_success() {
            let json = Value::Object(members);
            if text_at(&json, self.api.error_code).is_none() {
                return Err(self.foreign_response(received.status()));
            }

            let response = json_response(received.status(), &self.error_for_guest(&json));
            return Ok(KeyResponse { response, reason: Some(self.reason_for_operator(&json)) });
        }

        members.retain(|name, _| self.api.results.contains(&name.as_str()));
        if members.is_empty() {
            return Err(self.foreign_response(received.status()));
        }

        let response = json_response(received.status(), &Value::Object(members));
        Ok(KeyResponse { response, reason: None })
    }

    fn foreign_response(&self, status: StatusCode) -> Error {
        let message = format!(
            "{}: the response (status {}) is not from the key's service; check the address and the \
             proxy, or try again later",
            self.description(),
            status.as_u16()
        );
        Error::new(ErrorKind::Unavailable, message).maybe_applied()
    }

    /// Returns a body that has only the code of the service's error response.
    fn error_for_guest(&self, error: &Value) -> Value {
        let code = text_at(error, self.api.error_code).unwrap_or_default();
        (self.api.error_body)(plain_code(code))
    }

    /// Returns the first line of the message in the service's error response.
    fn reason_for_operator(&self, error: &Value) -> String {
        let message = self.api.error_messages.iter().find_map(|pointer| text_at(error, pointer));
        let message = first_line(message.unwrap_or("the service gave no reason"));
        format!("{}: {message}", self.description())
    }

    fn description(&self) -> String {
        format!("key \"{}\" in {}", self.key.id(), self.key.url())
    }
}

fn json_response(status: StatusCode, body: &Value) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body.to_string()));
    *response.status_mut() = status;
    response
}

fn text_at<'a>(json: &'a Value, pointer: &str) -> Option<&'a str> {
    json.pointer(pointer).and_then(Value::as_str)
}

/// Rejects the URL of a service if no plugin may reach it, or if it sends secrets over the network
/// in plain text. Only the grant's own `endpoint` allows that, because a variable such as
/// `AWS_ENDPOINT_URL` may be meant for another service.
fn check_url(text: &str, endpoint: Option<&str>) -> Result<(), String> {
    let url = Url::parse(text).map_err(|why| format!("\"{text}\" is not a URL: {why}"))?;
    let host = url.host_str().unwrap_or_default();
    let address = ip_literal(host);

    if address.is_some_and(is_denied) {
        return Err(format!(
            "\"{text}\" is a link-local or metadata address, which no plugin may reach"
        ));
    }

    let is_loopback = host == "localhost" || address.is_some_and(|it| it.is_loopback());
    if url.scheme() != "https" && !is_loopback && endpoint.is_none_or(str::is_empty) {
        return Err(format!(
            "\"{text}\" from the environment is not encrypted; set \"endpoint\" in the grant"
        ));
    }
    Ok(())
}

/// Returns an error code without the namespace that AWS may add, or "" if the text is not a code.
fn plain_code(text: &str) -> &str {
    let code = text.rsplit('#').next().unwrap_or_default();
    let is_word = code.len() <= CODE_BYTES_MAX && code.bytes().all(|it| it.is_ascii_alphabetic());
    if is_word { code } else { "" }
}

/// Returns the beginning of an error message. Its further lines may quote the session token.
fn first_line(message: &str) -> String {
    let line = message.split(char::is_control).next().unwrap_or_default();
    line.trim_end_matches([' ', '.']).chars().take(REASON_CHARS_MAX).collect()
}

// === impl KeyFailure ===

impl KeyFailure {
    /// Adds the cause of this failure to the error that the guest has returned. If the request got
    /// no usable response, the server's error replaces that of the guest.
    pub(crate) fn add_cause_to(self, returned: &mut Error) {
        match self {
            Self::Rejected(reason) => returned.message = format!("{}; {reason}", returned.message),
            // The guest has seen only a failed request, so it cannot tell whether a retry helps.
            Self::Unanswered(error) => {
                let maybe_applied = error.maybe_applied || returned.maybe_applied;
                *returned = Error { maybe_applied, ..error };
            }
        }
    }
}

#[cfg(test)]
mod tests;
