//! Finds the names that audit entries hash, because they may be parts of a secret.
//!
//! Forms and query strings are split at `=` and `&`. A secret that lacks its name or its escaping
//! thereby becomes a name. In JSON, that mistake is a syntax error.

use serde_json::Value;

use crate::{AuditedRequest, FORM_MARKER};

/// Query parameters that select the operation at any endpoint.
const SELECTORS: [&str; 3] = ["help", "list", "scan"];
/// Length of a 128-bit key in base64.
const KEY_CHARS_MIN: usize = 24;

/// Reports whether the name of a request parameter is hashed. That is so if the name looks like a
/// value, or may come from a query string or a form. A name that the endpoint declares or the
/// operator exempts is never hashed.
pub(super) fn is_hidden(info: &AuditedRequest<'_>, name: &str, value: &Value) -> bool {
    (name_looks_like_value(name, value) || is_url_encoded(info)) && !is_declared(info, name)
}

/// Reports whether the name of a field looks like a value, which a client has sent as a name by
/// mistake.
pub(super) fn name_looks_like_value(name: &str, value: &Value) -> bool {
    is_document(name) || is_split_base64(name, value)
}

/// Reports whether a name contains a JSON object or several lines. Releases up to 0.3.0 stored a
/// misquoted body as such a key, which each read of the secret returns.
fn is_document(name: &str) -> bool {
    name.contains('\n') || (name.contains('{') && name.contains(':'))
}

/// Reports whether a field looks like a key in base64 that a command line has split at its padding.
/// The argument `QUJD…Rg==` becomes the name `QUJD…Rg` with the value `=`.
fn is_split_base64(name: &str, value: &Value) -> bool {
    let Some(rest @ ("" | "=")) = value.as_str() else { return false };
    let length = name.len() + "=".len() + rest.len();
    length >= KEY_CHARS_MIN
        && length.is_multiple_of(4)
        && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"+/".contains(&it))
}

fn is_declared(info: &AuditedRequest<'_>, name: &str) -> bool {
    SELECTORS.contains(&name)
        || info.mount.is_some_and(|mount| {
            mount.fields.iter().any(|field| field.name == name)
                || mount.non_hmac_request_keys.iter().any(|key| key == name)
        })
}

/// Reports whether the parameters may come from a query string or a form. Only a write has
/// parameters in its body, and only if that body is neither an upload nor binary.
fn is_url_encoded(info: &AuditedRequest<'_>) -> bool {
    let request = info.request;
    !request.operation.writes()
        || request.upload.is_some()
        || request.body.is_some()
        || request.headers.iter().chain(info.withheld_headers).any(|(name, _)| name == FORM_MARKER)
}
