//! The requests that a grant "azure-key-vault" allows: getting the key, `wrapkey` and `unwrapkey`.
//!
//! The paths of the guest are relative to the URL of the key, so they cannot name another key.

use ::http::{Method, Request};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;

use super::{AllowedRequest, Api};

pub(super) const API: Api = Api {
    rebuild,
    results: &["attributes", "key", "kid", "value"],
    error_code: "/error/code",
    error_messages: &["/error/message"],
    error_body: |code| json!({ "error": { "code": code } }),
};

/// The only allowed algorithm. With `RSA1_5`, a guest could use Key Vault as a padding oracle and
/// forge signatures of the key.
const ALGORITHM: &str = "RSA-OAEP-256";
/// Number of hexadecimal digits in a key version.
const VERSION_DIGITS: usize = 32;

/// The body of a request. The parser rejects other members, and members that occur twice.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    alg: String,
    value: String,
}

/// Builds a new request for the granted key from the guest's request. The error names the rule that
/// the guest has broken.
fn rebuild(request: &Request<Bytes>, _key_name: &str) -> Result<AllowedRequest, &'static str> {
    let path = request.uri().path();
    let version = version_prefix(path);
    let operation = path.strip_prefix(version).unwrap_or(path);

    let (operation, body) = match (request.method(), operation) {
        (&Method::GET, "" | "/") => ("", String::new()),
        (&Method::POST, "/wrapkey" | "/unwrapkey") => (operation, rebuild_body(request.body())?),
        _ => {
            return Err(
                "it must be GET /, POST /wrapkey or POST /unwrapkey, after a key version or none",
            );
        }
    };
    Ok(AllowedRequest { action: format!("{version}{operation}"), body })
}

/// Returns the `/<key version>` at the start of a path, or "" if there is none. A name such as
/// `versions` or `rotationpolicy` is not a version.
fn version_prefix(path: &str) -> &str {
    let Some(prefix) = path.get(..1 + VERSION_DIGITS) else { return "" };
    let Some(digits) = prefix.strip_prefix('/') else { return "" };
    if digits.bytes().all(|byte| byte.is_ascii_hexdigit()) { prefix } else { "" }
}

/// Builds the body for `wrapkey` or `unwrapkey`. Only `value` is copied from the guest.
fn rebuild_body(bytes: &[u8]) -> Result<String, &'static str> {
    let body = serde_json::from_slice::<Body>(bytes).ok().filter(|body| body.alg == ALGORITHM);
    let body = body.ok_or("the body must have only \"value\", and \"alg\" with RSA-OAEP-256")?;
    Ok(json!({ "alg": ALGORITHM, "value": body.value }).to_string())
}
