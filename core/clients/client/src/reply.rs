//! Response of the HTTP API.

use http::{HeaderMap, Method, StatusCode};
use serde_json::Value;

use crate::{ApiError, Error, Reason, Result};

/// Maximum size of a response body.
pub const REPLY_BYTES_MAX: usize = 64 << 20;

/// Response of the HTTP API with any status.
#[derive(Clone, Debug)]
pub struct Reply {
    /// HTTP method of the request that this response answers.
    pub method: Method,
    /// URL that sent the response, after redirects.
    pub url: String,
    /// Namespace of the request; empty for the root namespace.
    pub namespace: String,
    /// HTTP status of the server's response.
    pub status: StatusCode,
    /// HTTP headers of the server's response.
    pub headers: HeaderMap,
    /// Body of the server's response, as text.
    pub text: String,
    /// Response body as JSON, if it is valid JSON.
    pub json: Option<Value>,
}

impl Reply {
    /// Returns the reply if its status is a success, otherwise the error that it describes.
    pub fn check(self) -> Result<Self> {
        if self.status.is_success() { Ok(self) } else { Err(self.into_error()) }
    }

    /// Returns the reply to a read or list request, or `None` if the path holds no data.
    ///
    /// A 404 with data or warnings counts as data: servers send it for a deleted version of a
    /// secret.
    pub fn found(self) -> Result<Option<Self>> {
        if self.status == StatusCode::NO_CONTENT {
            return Ok(None);
        }
        if self.status != StatusCode::NOT_FOUND {
            return self.check().map(Some);
        }

        let filled = |name: &str| match self.member(name) {
            Some(Value::Object(members)) => !members.is_empty(),
            Some(Value::Array(members)) => !members.is_empty(),
            _ => false,
        };
        let has_content = filled("data") || filled("warnings");
        Ok(has_content.then_some(self))
    }

    /// Returns a field of the top-level JSON object in the response body.
    pub fn member(&self, name: &str) -> Option<&Value> {
        self.json.as_ref()?.get(name)
    }

    /// Returns the field `data`, or the whole object if the endpoint does not use that field.
    pub fn data(&self) -> Option<&Value> {
        match self.member("data") {
            Some(data) if !data.is_null() => Some(data),
            Some(_) => None,
            None => self.json.as_ref(),
        }
    }

    /// Returns the warnings in the body, each with its code.
    pub fn warnings(&self) -> impl Iterator<Item = (Reason, &str)> {
        let codes = self.header(codes::WARNING_CODES_HEADER);
        let listed = self.member("warnings").and_then(Value::as_array).into_iter().flatten();
        let texts = listed.filter_map(Value::as_str).enumerate();
        texts.map(move |(position, text)| (Reason::of_warning(codes, position, text), text))
    }

    /// Returns the text of the first warning in the body that has this code.
    pub fn warning(&self, reason: Reason) -> Option<&str> {
        self.warnings().find(|it| it.0 == reason).map(|(_, text)| text)
    }

    /// Returns the names of the parameters that a warning calls unknown, separated by spaces.
    pub fn ignored_parameters(&self) -> Option<&str> {
        self.warning(Reason::IgnoredParameters).and_then(codes::listed_names)
    }

    /// Reports whether the server says that a revocation has matched nothing. Vault never does.
    pub fn is_unmatched(&self) -> bool {
        self.header(codes::UNMATCHED_HEADER).is_some()
    }

    /// Returns the warnings of a response without a body.
    pub fn header_warning(&self) -> Option<&str> {
        self.header("x-strongroom-warning")
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    fn into_error(self) -> Error {
        // KV version 2 explains a wrong path in a warning. For reads, `found` returns that warning.
        let warnings = if self.method == Method::GET { None } else { self.member("warnings") };
        let messages = self.member("errors").or(warnings);
        let listed: Option<Vec<String>> = messages.and_then(Value::as_array).map(|errors| {
            errors.iter().map(|error| error.as_str().unwrap_or_default().to_owned()).collect()
        });

        // Only the texts in `errors` decide the reason, and never those of warnings.
        let text = self.member("errors").and(listed.as_deref()).unwrap_or_default().concat();
        let reason = Reason::of_message(self.header(codes::ERROR_HEADER), &text);
        Error::Api(Box::new(ApiError {
            method: self.method,
            url: self.url,
            namespace: self.namespace,
            status: self.status,
            reason,
            errors: listed,
            raw: self.text,
        }))
    }
}
