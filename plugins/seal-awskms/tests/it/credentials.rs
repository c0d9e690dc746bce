//! Tests of where the AWS KMS seal gets its credentials and its region.

use std::fs;

use plugin_api::ErrorKind;

use crate::{
    aws::{AWS, op, open_with},
    stub,
};

/// Returns a fake KMS `DescribeKey` response. Its ARN contains the access key and the region that
/// the request used.
fn describe_key(head: &str) -> String {
    let credential = head.split_once("Credential=").unwrap().1;
    let parts: Vec<&str> = credential.split('/').collect();
    let token = if head.contains("x-amz-security-token") { " with a token" } else { "" };
    let arn = format!("{}{token} in {}", parts[0], parts[2]);
    format!(r#"{{"KeyMetadata":{{"KeyId":"k","Arn":"{arn}","KeyState":"Enabled"}}}}"#)
}

/// Returns a simulated response of the EC2 instance metadata service or of AWS KMS.
fn instance(head: &str) -> (u16, String) {
    const ROLE: &str = "/latest/meta-data/iam/security-credentials/";
    let body = match head.split(' ').nth(1).unwrap().strip_prefix(ROLE) {
        Some("") => "role".to_owned(),
        Some(_) => concat!(
            r#"{"Code":"Success","Type":"AWS-HMAC","LastUpdated":"2026-01-01T00:00:00Z","#,
            r#""AccessKeyId":"INSTANCE","SecretAccessKey":"s","Token":"t","#,
            r#""Expiration":"2099-01-01T00:00:00Z"}"#
        )
        .to_owned(),
        None if head.contains("/latest/api/token") => "token".to_owned(),
        None if head.contains("/placement/region") => "eu-north-1".to_owned(),
        None => describe_key(head),
    };
    (200, body)
}

/// Opens the AWS KMS seal, and returns the access key and the region that it uses in a request.
async fn key_and_region(settings: &[(&str, &str)], variables: &[(&str, &str)]) -> String {
    let url = stub::serve(instance).await;
    let settings = [&[("kms_key_id", "k"), ("endpoint", url.as_str())][..], settings].concat();
    let metadata = [("AWS_EC2_METADATA_SERVICE_ENDPOINT", url.as_str())];
    let variables = [&metadata[..], variables].concat();
    open_with(&settings, &variables).await.unwrap().status(op()).await.unwrap().key_id
}

const VARIABLES: [(&str, &str); 4] = [
    ("AWS_ACCESS_KEY_ID", "VARIABLE"),
    ("AWS_SECRET_ACCESS_KEY", "s"),
    ("AWS_SESSION_TOKEN", "t"),
    ("AWS_REGION", "eu-west-1"),
];

#[tokio::test]
async fn settings_replace_variables() {
    assert_eq!(key_and_region(&[], &VARIABLES).await, "VARIABLE with a token in eu-west-1");
    let key = [("access_key", "SETTING"), ("secret_key", "s"), ("region", "eu-west-2")];
    assert_eq!(key_and_region(&key, &VARIABLES).await, "SETTING in eu-west-2");
}

#[tokio::test]
async fn an_instance_has_credentials_and_a_region() {
    assert_eq!(key_and_region(&[], &[]).await, "INSTANCE with a token in eu-north-1");
}

#[tokio::test]
async fn a_profile_replaces_variables() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("credentials");
    let profile = "[backup]\naws_access_key_id = PROFILE\naws_secret_access_key = s\n";
    fs::write(&file, profile).unwrap();
    let file = file.to_str().unwrap();
    let settings = [("shared_creds_filename", file), ("shared_creds_profile", "backup")];
    assert_eq!(key_and_region(&settings, &VARIABLES).await, "PROFILE in eu-west-1");
}

#[tokio::test]
async fn a_role_is_assumed() {
    let sts = AWS.url();
    let variables = [&VARIABLES[..], &[("AWS_ENDPOINT_URL_STS", sts.as_str())]].concat();
    let role = [("role_arn", "arn:aws:iam::123456789012:role/r"), ("role_session_name", "seal")];
    let key = key_and_region(&role, &variables).await;
    assert!(key.starts_with("ASIA") && key.ends_with(" with a token in eu-west-1"), "{key}");
    // The role of a Kubernetes pod needs no access key.
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), "token").unwrap();
    let file = [("web_identity_token_file", file.path().to_str().unwrap())];
    let key = key_and_region(&[&role[..], &file].concat(), &variables[3..]).await;
    assert!(key.starts_with("ASIA") && key.ends_with(" with a token in eu-west-1"), "{key}");
}

#[tokio::test]
async fn errors_tell_what_is_missing() {
    const REFUSAL: &str = "<ErrorResponse><Error><Type>Sender</Type>\
        <Code>InvalidClientTokenId</Code><Message>a reason</Message></Error></ErrorResponse>";
    let sts = stub::serve(|_| (403, REFUSAL.to_owned())).await;
    let denied = [&VARIABLES[..], &[("AWS_ENDPOINT_URL_STS", sts.as_str())]].concat();
    let role = ("role_arn", "arn:aws:iam::123456789012:role/r");
    let disabled = ("AWS_EC2_METADATA_DISABLED", "true");
    for (settings, variables, kind, part) in [
        (&[role][..], &denied[..], ErrorKind::Unauthenticated, "InvalidClientTokenId: a reason"),
        (&[("region", "r")], &[disabled], ErrorKind::Unauthenticated, "no credentials for AWS KMS"),
        (&[], &[disabled], ErrorKind::Unavailable, "\"region\""),
    ] {
        let settings = [&[("kms_key_id", "k")][..], settings].concat();
        let seal = open_with(&settings, variables).await.unwrap();
        let error = seal.status(op()).await.unwrap_err();
        assert!(error.kind == kind && error.message.contains(part), "{error:?}");
    }
}

#[tokio::test]
async fn a_corrected_file_is_read_again() {
    let url = stub::serve(instance).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let settings = [("kms_key_id", "k"), ("endpoint", &url), ("shared_creds_filename", path)];
    let variables = [("AWS_EC2_METADATA_DISABLED", "true"), ("AWS_REGION", "eu-west-1")];
    let seal = open_with(&settings, &variables).await.unwrap();
    let error = seal.status(op()).await.unwrap_err();
    assert_eq!((error.kind, error.retryable), (ErrorKind::Unauthenticated, true));
    let profile = "[default]\naws_access_key_id = CORRECTED\naws_secret_access_key = s\n";
    fs::write(path, profile).unwrap();
    assert_eq!(seal.status(op()).await.unwrap().key_id, "CORRECTED in eu-west-1");
}
