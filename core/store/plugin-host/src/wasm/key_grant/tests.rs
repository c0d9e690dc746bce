//! Tests of what a key grant passes to the service, and of what it returns to the guest.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::Settings;
use serde_json::json;

use super::*;
use crate::KeyService::{AwsKms, AzureKeyVault};

const KEY_ID: &str = "alias/unseal";
const VERSION: &str = "0123456789abcdef0123456789abcdef";
const WRAPPING: &str = r#"{"alg":"RSA-OAEP-256","value":"AA"}"#;

/// A key that records its requests and always gives the same response.
struct RecordingKey {
    status: u16,
    body: String,
    sent: Arc<Mutex<Option<AllowedRequest>>>,
}

#[async_trait]
impl CloudKey for RecordingKey {
    fn url(&self) -> &str {
        "https://kms.example.com"
    }

    fn id(&self) -> &str {
        KEY_ID
    }

    fn account(&self) -> Result<Option<Account>> {
        Ok(None)
    }

    async fn send(&self, _: Op, action: &str, body: String) -> Result<Response<Bytes>> {
        *self.sent.lock() = Some(AllowedRequest { action: action.to_owned(), body });
        let response = Response::builder().status(self.status).header("location", "TOKEN");
        Ok(response.body(self.body.clone().into()).unwrap())
    }
}

fn granted(service: KeyService, key: RecordingKey) -> GrantedKey {
    let grant = KeyGrant { name: "key".to_owned(), service, settings: Settings::default() };
    GrantedKey::new(&grant, Box::new(key)).unwrap()
}

/// Returns a request. `line` has the method and the path.
fn request(line: &str, target: &str, body: &str) -> Request<Bytes> {
    let (method, path) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(format!("https://key{path}"));
    request.header("x-amz-target", target).body(body.to_owned().into()).unwrap()
}

/// Returns what the service gets for a request, or `None` if the grant denies the request.
async fn sent(service: KeyService, request: Request<Bytes>) -> Option<AllowedRequest> {
    let sent = Arc::default();
    let body = json!({ "KeyId": "a", "kid": "a" }).to_string();
    let key = RecordingKey { status: 200, body, sent: Arc::clone(&sent) };
    let result = granted(service, key).send(&request, Duration::from_secs(5)).await;

    let sent = sent.lock().take();
    let wanted = sent.is_none().then_some(ErrorKind::PermissionDenied);
    assert_eq!(result.err().map(|error| error.kind), wanted);
    sent
}

async fn sent_to_aws(action: &str, body: &str) -> Option<AllowedRequest> {
    sent(AwsKms, request("POST /", &format!("TrentService.{action}"), body)).await
}

#[tokio::test]
async fn each_request_for_aws_names_the_granted_key() {
    for (action, body, rest) in [
        ("DescribeKey", "{}", ""),
        ("DescribeKey", r#"{"KeyId":"alias/unseal"}"#, ""),
        ("Encrypt", r#"{ "Plaintext": "AA==" }"#, r#","Plaintext":"AA==""#),
        ("Decrypt", r#"{"CiphertextBlob":"AA=="}"#, r#","CiphertextBlob":"AA==""#),
        ("Decrypt", r#"{"CiphertextBlob":"AA==","KeyId":null}"#, r#","CiphertextBlob":"AA==""#),
        (
            "Encrypt",
            r#"{"EncryptionContext":{"KeyId":"b"},"Plaintext":"\",\"KeyId\":\"b"}"#,
            r#","Plaintext":"\",\"KeyId\":\"b","EncryptionContext":{"KeyId":"b"}"#,
        ),
    ] {
        let rebuilt = format!(r#"{{"KeyId":"{KEY_ID}"{rest}}}"#);
        let wanted = AllowedRequest { action: action.to_owned(), body: rebuilt };
        assert_eq!(sent_to_aws(action, body).await, Some(wanted), "{body}");
    }
}

#[tokio::test]
async fn other_requests_for_aws_are_denied() {
    for action in ["ReEncrypt", "CreateGrant", "ScheduleKeyDeletion", "ListKeys", "decrypt", ""] {
        for body in ["{}", r#"{"CiphertextBlob":"AA=="}"#] {
            assert_eq!(sent_to_aws(action, body).await, None, "{action}");
        }
    }

    for more in [
        r#""KeyId":"alias/other""#,
        r#""KeyId":"""#,
        r#""KeyId":["alias/unseal"]"#,
        r#""KeyId":"alias/unseal","KeyId":"alias/other""#,
        r#""KeyId":"alias/other","KeyId":"alias/unseal""#,
        r#""Key\u0049d":"alias/other""#,
        r#""keyId":"alias/other""#,
        r#""GrantTokens":["a"]"#,
        r#""Recipient":{}"#,
        r#""Plaintext":"AA==""#,
        r#""KeyId":"alias/unseal"}{"KeyId":"alias/other""#,
    ] {
        let body = format!(r#"{{"CiphertextBlob":"AA==",{more}}}"#);
        assert_eq!(sent_to_aws("Decrypt", &body).await, None, "{body}");
    }

    for line in ["GET /", "PUT /", "POST /other", "POST /?Action=ListKeys"] {
        assert_eq!(sent(AwsKms, request(line, "TrentService.DescribeKey", "{}")).await, None);
    }

    let long = json!({ "Plaintext": "A".repeat(REQUEST_BYTES_MAX) });
    assert_eq!(sent_to_aws("Encrypt", &long.to_string()).await, None);
}

#[tokio::test]
async fn azure_allows_getting_wrapping_and_unwrapping_with_each_version() {
    for version in [String::new(), format!("/{VERSION}")] {
        let got = sent(AzureKeyVault, request(&format!("GET {version}"), "", "ignored")).await;
        assert_eq!(got, Some(AllowedRequest { action: version.clone(), body: String::new() }));

        for action in [format!("{version}/wrapkey"), format!("{version}/unwrapkey")] {
            let got = sent(AzureKeyVault, request(&format!("POST {action}"), "", WRAPPING)).await;
            assert_eq!(got, Some(AllowedRequest { action, body: WRAPPING.to_owned() }));
        }
    }
}

#[tokio::test]
async fn other_requests_for_azure_are_denied() {
    for line in [
        "DELETE /",
        "PATCH /",
        "PUT /",
        "POST /",
        "GET /versions",
        "GET /rotationpolicy",
        "GET /wrapkey",
        "GET /?api-version=7.4",
        "GET /../other",
        "GET /%2e%2e/other",
        "GET //other",
        "GET /keys/other",
        "GET /VERSION/attestation",
        "GET /VERSION0",
        "POST /backup",
        "POST /rotate",
        "POST /WrapKey",
        "POST /%77rapkey",
        "POST /wrapkey/",
        "POST /wrapkey;x",
        "POST /VERSION/sign",
        "POST /VERSION/decrypt",
        "POST /VERSION/release",
        "POST /VERSION/../../other/unwrapkey",
        "POST /..%2fother%2f0123456789abcdef012/unwrapkey",
    ] {
        let request = request(&line.replace("VERSION", VERSION), "", WRAPPING);
        assert_eq!(sent(AzureKeyVault, request).await, None, "{line}");
    }

    for body in [
        "",
        r#"{"alg":"RSA1_5","value":"AA"}"#,
        r#"{"alg":"RSA-OAEP-256","alg":"RSA1_5","value":"AA"}"#,
        r#"{"alg":"RSA-OAEP-256","Alg":"RSA1_5","value":"AA"}"#,
    ] {
        assert_eq!(sent(AzureKeyVault, request("POST /unwrapkey", "", body)).await, None, "{body}");
    }
}

#[tokio::test]
async fn the_guest_gets_only_known_results_and_error_codes() {
    let signature = json!({ "__type": "a#InvalidSignatureException", "message": "Bad.\nTOKEN" });
    let disabled = json!({ "error": { "code": "Forbidden", "message": "TOKEN" } });

    for (service, status, body, wanted) in [
        (AwsKms, 200, json!({ "KeyId": "a", "Echo": "TOKEN" }), json!({ "KeyId": "a" })),
        (AwsKms, 400, signature, json!({ "__type": "InvalidSignatureException" })),
        (AwsKms, 403, json!({ "__type": "Bearer TOKEN" }), json!({ "__type": "" })),
        (AwsKms, 307, json!({ "__type": "Moved" }), json!({ "__type": "Moved" })),
        (AzureKeyVault, 200, json!({ "kid": "a", "tags": "TOKEN" }), json!({ "kid": "a" })),
        (AzureKeyVault, 403, disabled, json!({ "error": { "code": "Forbidden" } })),
    ] {
        let key = RecordingKey { status, body: body.to_string(), sent: Arc::default() };
        let line = if service == AwsKms { "POST /" } else { "GET /" };
        let request = request(line, "TrentService.DescribeKey", "{}");
        let got = granted(service, key).send(&request, Duration::from_secs(5)).await.unwrap();

        assert_eq!(got.response.status(), status);
        assert_eq!(*got.response.body(), wanted.to_string());
        assert!(got.response.headers().is_empty());
        assert_eq!(got.reason.is_some(), status != 200);
    }
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    for (service, line) in [(AwsKms, "POST /"), (AzureKeyVault, "GET /")] {
        for reply in testkit::reverse_proxy::replies() {
            let body = reply.body.to_owned();
            let key = RecordingKey { status: reply.status, body, sent: Arc::default() };
            let request = request(line, "TrentService.DescribeKey", "{}");
            let sent = granted(service, key).send(&request, Duration::from_secs(5)).await;
            assert!(sent.is_err_and(|error| error.retryable), "{reply:?}");
        }
    }
}

#[test]
fn only_the_endpoint_of_the_grant_allows_plain_text_on_the_network() {
    for url in ["https://kms.example.com", "http://127.0.0.1:1", "http://[::1]", "http://localhost"]
    {
        assert_eq!(check_url(url, None), Ok(()));
    }

    for url in ["http://minio:9000", "http://10.0.0.1", "http://localhost.example.com"] {
        assert_eq!(check_url(url, Some(url)), Ok(()));
        for endpoint in [None, Some("")] {
            assert!(check_url(url, endpoint).unwrap_err().contains("not encrypted"), "{url}");
        }
    }

    for url in ["https://169.254.169.254", "https://2852039166"] {
        assert!(check_url(url, Some(url)).unwrap_err().contains("metadata address"), "{url}");
    }
}
