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

fn rebuild(request: &Request<Bytes>, _key_name: &str) -> Result<AllowedRequest, &'static str> {
    let (version, operation) = split_version(request.uri().path());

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

/// Splits a path after its key version. A name such as `versions` or `rotationpolicy` is no version.
fn split_version(path: &str) -> (&str, &str) {
    let is_version = |(start, _): &(&str, &str)| {
        start.strip_prefix('/').is_some_and(|it| it.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    path.split_at_checked(1 + VERSION_DIGITS).filter(is_version).unwrap_or(("", path))
}

fn rebuild_body(bytes: &[u8]) -> Result<String, &'static str> {
    let body = serde_json::from_slice::<Body>(bytes).ok().filter(|body| body.alg == ALGORITHM);
    let body = body.ok_or("the body must have only \"value\", and \"alg\" with RSA-OAEP-256")?;
    Ok(json!({ "alg": ALGORITHM, "value": body.value }).to_string())
}
