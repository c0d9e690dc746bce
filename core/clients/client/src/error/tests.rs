//! Tests of the API client's errors: their texts, codes and kinds.

use http::{HeaderName, Method, StatusCode};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpSocket,
};

use crate::{ApiError, ApiRequest, Client, ClientSettings, Error, Reason, Reply, TransportKind};

fn check(errors: Option<&[&str]>, namespace: &str, raw: &str, expected: &str) {
    let error = Error::Api(Box::new(ApiError {
        reason: Reason::Other,
        method: Method::GET,
        url: "http://h/v1/x".to_owned(),
        namespace: namespace.to_owned(),
        status: StatusCode::FORBIDDEN,
        errors: errors.map(|list| list.iter().map(|text| (*text).to_owned()).collect()),
        raw: raw.to_owned(),
    }));
    assert_eq!(error.to_string(), expected);
}

#[test]
fn api_errors_have_the_texts_of_vault() {
    let head = "Error making API request.\n\nURL: GET http://h/v1/x\n";
    check(Some(&["a"]), "", "", &format!("{head}Code: 403. Errors:\n\n* a"));
    check(Some(&["a", "b"]), "", "", &format!("{head}Code: 403. Errors:\n\n* a\n* b"));
    check(Some(&[]), "", "", &format!("{head}Code: 403. Errors:\n"));
    check(None, "", "oops", &format!("{head}Code: 403. Raw Message:\n\noops"));
    let text = "Error making API request.\n\nNamespace: t\nURL: GET http://h/v1/x\n\
                Code: 403. Errors:\n\n* a";
    check(Some(&["a"]), "t", "", text);
}

#[test]
fn transport_errors_name_the_address() {
    let error = Error::Transport {
        kind: TransportKind::Refused,
        method: Method::GET,
        url: "http://h/v1/x".to_owned(),
        reason: "connection refused".to_owned(),
    };
    assert_eq!(error.to_string(), "Get \"http://h/v1/x\": connection refused");
}

/// Messages of Vault and of release 0.3.0, or excerpts of them. Never change a row.
const LEGACY_MESSAGES: &[(&str, &str)] = &[
    ("other", "missing client token"),
    ("internal_error", "internal error"),
    ("sealed", "Vault is sealed"),
    ("namespace_not_found", "namespace not found"),
    ("mount_not_found", "no handler for route \"unsupported path\". route entry not found."),
    (
        "mount_not_visible",
        "preflight capability check returned 403, please ensure client's policies grant \
         access to path \"a/\"",
    ),
    ("invalid_policy", "failed to parse policy: path \"a\": invalid capability \"b\""),
    ("unauthenticated", "permission denied"),
    ("other", "permission denied: a recovery needs a token of the root namespace"),
    ("invalid_token", "2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n"),
    ("denied_by_policy", "1 error occurred:\n\t* permission denied\n\n"),
    ("unsupported_path", "1 error occurred:\n\t* unsupported path\n\n"),
    ("invalid_json", "failed to decode JSON input: "),
    ("cas_required", "check-and-set parameter required for this call"),
    ("cas_mismatch", "check-and-set parameter did not match the current version"),
    ("cas_mismatch", "metadata check-and-set parameter does not match the current version"),
    ("cas_mismatch", "check-and-set parameter set to -1 on existing entry"),
    (
        "wrong_mfa_code",
        "permission denied: failed to satisfy enforcement a: failed to validate TOTP passcode",
    ),
    ("wrong_mfa_code", "code already used; wait for the next code"),
    ("batch_token_not_revocable", "batch tokens cannot be revoked"),
    ("revocation_continues", "The revocation of the leases below a/ continues in the background."),
    (
        "wrong_unseal_keys",
        "unable to retrieve stored keys: invalid key: failed to decrypt keys from storage",
    ),
    ("dr_secondary", "path disabled in replication DR secondary mode"),
    ("other_cluster", "this address belongs to another cluster"),
    ("stale_challenge", "the challenge is no longer valid; request a new one"),
    ("extensions_not_allowed", "extensions [permit-pty] are not on allowed list"),
    ("ignored_parameters", "Endpoint ignored these unrecognized parameters: [a b]"),
    ("mfa_required", "This login requires MFA. Send the passcode to sys/mfa/validate."),
    ("mount_upgrading", "Upgrading mount from version 1 to version 2."),
    ("seal_failing", "the seal does not work"),
    ("unused_key_parameter", "key_ref has no effect, because the path does not end in existing"),
    ("zero_path_length", "the maximum path length is zero, so this CA cannot sign CAs"),
    ("encryption_key_not_found", "encryption key not found"),
    ("unknown_key_type", "unknown key type a"),
    ("key_version_too_old", "ciphertext or signature version is disallowed by policy (too old)"),
    ("context_required", "missing 'context' for key derivation"),
    ("ttl_capped", "TTL value is capped accordingly"),
];

/// Returns the code that the client finds in an error response.
fn code_of(header: Option<&str>, text: &str) -> &'static str {
    let header =
        header.map(|code| (HeaderName::from_static(codes::ERROR_HEADER), code.parse().unwrap()));
    let reply = Reply {
        method: Method::GET,
        url: String::new(),
        namespace: String::new(),
        status: StatusCode::BAD_REQUEST,
        headers: header.into_iter().collect(),
        text: String::new(),
        json: Some(serde_json::json!({"errors": [text]})),
    };
    reply.check().unwrap_err().reason().name()
}

#[test]
fn the_text_counts_only_without_a_code() {
    for (code, text) in LEGACY_MESSAGES {
        assert_eq!(code_of(None, text), *code, "{text}");
        assert_eq!(code_of(Some(code), "reworded"), *code);
        assert_eq!(code_of(Some("other"), text), "other");
        assert_eq!(code_of(Some("of_a_later_release"), text), "other");
    }
}

#[test]
fn the_manual_lists_exactly_the_codes() {
    let page = include_str!("../../../../../docs/reference/codes.md");
    let listed = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    let names = codes::NAMES.iter().map(|(reason, _)| reason.name());
    assert_eq!(Vec::from_iter(listed), Vec::from_iter(names));
}

async fn transport_kind(url: String) -> TransportKind {
    let client = Client::from_settings(ClientSettings::at(url)).unwrap().without_retries();
    client.send(&ApiRequest::get("sys/init")).await.unwrap_err().transport_kind().unwrap()
}

#[tokio::test]
async fn an_absent_server_differs_from_a_broken_one() {
    for scheme in ["http", "https"] {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("{scheme}://{}", socket.local_addr().unwrap());
        assert_eq!(transport_kind(url.clone()).await, TransportKind::Refused);

        let listener = socket.listen(1).unwrap();
        let close = async { drop(listener.accept().await.unwrap()) };
        let (kind, ()) = tokio::join!(transport_kind(url.clone()), close);
        assert_eq!(kind, TransportKind::Closed, "{scheme}");

        for (response, expected) in
            [("", TransportKind::Closed), ("nonsense\r\n", TransportKind::Other)]
        {
            let respond = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.read_u8().await.unwrap();
                stream.write_all(response.as_bytes()).await.unwrap();
                stream.shutdown().await.unwrap();
                // Closing the stream with unread data would reset the connection.
                stream
            };
            let (kind, _stream) = tokio::join!(transport_kind(url.clone()), respond);
            assert_eq!(kind, expected, "{scheme} {response:?}");
        }
    }
}
