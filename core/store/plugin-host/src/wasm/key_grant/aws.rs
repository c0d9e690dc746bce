//! The requests that a grant "aws-kms" allows: `DescribeKey`, `Encrypt` and `Decrypt`.

use std::collections::BTreeMap;

use ::http::{Method, Request};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{AllowedRequest, Api};

pub(super) const API: Api = Api {
    rebuild,
    results: &["CiphertextBlob", "EncryptionAlgorithm", "KeyId", "KeyMetadata", "Plaintext"],
    error_code: "/__type",
    error_messages: &["/message", "/Message"],
    error_body: |code| json!({ "__type": code }),
};

const BODY_RULE: &str = "the body may have only KeyId, EncryptionContext, and the Plaintext of \
                         Encrypt or the CiphertextBlob of Decrypt";

/// The body of a request. The parser rejects other members, such as `GrantTokens` and `Recipient`,
/// and members that occur twice.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Body {
    key_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    plaintext: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ciphertext_blob: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    encryption_context: Option<BTreeMap<String, String>>,
}

/// Builds a new request for the granted key from the guest's request. The error names the rule that
/// the guest has broken.
fn rebuild(request: &Request<Bytes>, key_id: &str) -> Result<AllowedRequest, &'static str> {
    if request.method() != Method::POST || request.uri().path() != "/" {
        return Err("it must be a POST request for the path /");
    }

    let mut body: Body = serde_json::from_slice(request.body()).map_err(|_malformed| BODY_RULE)?;
    let target = request.headers().get("x-amz-target").and_then(|value| value.to_str().ok());
    let action = match (target, &body.plaintext, &body.ciphertext_blob) {
        (Some("TrentService.DescribeKey"), None, None) => "DescribeKey",
        (Some("TrentService.Encrypt"), Some(_), None) => "Encrypt",
        (Some("TrentService.Decrypt"), None, Some(_)) => "Decrypt",
        _ => {
            return Err(
                "it must be DescribeKey, Encrypt with a Plaintext, or Decrypt with a CiphertextBlob",
            );
        }
    };

    if body.key_id.as_ref().is_some_and(|named| named != key_id) {
        return Err("KeyId must be absent, or the same text as \"kms_key_id\" of the grant");
    }
    // Without a key ID, KMS decrypts with each key that the server's identity may use.
    body.key_id = Some(key_id.to_owned());

    let body = serde_json::to_string(&body).map_err(|_impossible| BODY_RULE)?;
    Ok(AllowedRequest { action: action.to_owned(), body })
}
