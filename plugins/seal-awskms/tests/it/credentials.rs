//! Tests of where the AWS KMS seal gets its credentials and its region.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use cloud::{Http, Variables, aws::Environment};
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
pub(crate) fn instance(head: &str) -> (u16, String) {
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
async fn a_half_written_profile_does_not_lead_to_the_role_of_the_instance() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let settings = [("shared_creds_filename", file.path().to_str().unwrap()), ("region", "r")];
    let key = |id| format!("aws_access_key_id = {id}\naws_secret_access_key = s\n");
    for (text, used) in [
        (String::new(), "INSTANCE with a token in r"),
        (format!("[default]\n{}", key("OLD")), "OLD in r"),
        (String::new(), "OLD in r"),
        ("[default]\n".to_owned(), "OLD in r"),
        (format!("[base]\n{}[default]\nsource_profile = base\n", key("BASE")), "OLD in r"),
        (format!("[default]\n{}", key("NEW")), "NEW in r"),
    ] {
        fs::write(file.path(), &text).unwrap();
        assert_eq!(key_and_region(&settings, &[]).await, used, "{text}");
    }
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
async fn explicit_endpoints_win_over_fips_and_dual_stack() {
    let sts = AWS.url();
    let role = [("role_arn", "arn:aws:iam::123456789012:role/r")];
    for variable in ["AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT"] {
        let added = [("AWS_ENDPOINT_URL_STS", sts.as_str()), (variable, "true")];
        let key = key_and_region(&role, &[&VARIABLES[..], &added].concat()).await;
        assert!(key.starts_with("ASIA"), "{key}");
    }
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
        (&[], &[disabled], ErrorKind::Unauthenticated, "no region is set"),
    ] {
        let settings = [&[("kms_key_id", "k"), ("endpoint", sts.as_str())][..], settings].concat();
        let seal = open_with(&settings, variables).await.unwrap();
        let error = seal.status(op()).await.unwrap_err();
        assert!(error.kind == kind && error.message.contains(part), "{error:?}");
    }
}

#[tokio::test]
async fn errors_have_the_reason_of_each_source() {
    let without_role = stub::serve(|head| match head.contains("/latest/api/token") {
        true => instance(head),
        false => (404, String::new()),
    })
    .await;
    let closed = format!("http://127.0.0.1:{}", conformance::free_port().unwrap());

    for (url, reason) in [(without_role, "received 404"), (closed, "Connection refused")] {
        let variables = [("AWS_EC2_METADATA_SERVICE_ENDPOINT", url.as_str()), VARIABLES[3]];
        let seal = open_with(&[("kms_key_id", "k"), ("endpoint", &url)], &variables).await.unwrap();
        let of_seal = seal.status(op()).await.unwrap_err().message;

        // Storage backends, engines and `auto_join` get their credentials in this way.
        let variables: Variables =
            variables.map(|(name, value)| (name.into(), value.into())).into();
        let http = Http::new(None, &variables).await.unwrap();
        let environment = Environment::load(&http, variables).await;
        let of_others = environment.credentials("set a key").await.unwrap_err().message;

        for message in [of_seal, of_others] {
            let (others, last) = message.split_once("; Ec2InstanceMetadata: ").expect(&message);
            let sources =
                ["Environment: ", "; Profile: ", "; WebIdentityToken: ", "; EcsContainer: "];
            assert!(sources.iter().all(|source| others.contains(source)), "{message}");
            assert!(last.contains(reason) && !message.contains('\n'), "{message}");
        }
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

#[tokio::test]
async fn variables_have_old_names() {
    let old = [("AWS_ACCESS_KEY", "OLD"), ("AWS_SECRET_KEY", "s"), VARIABLES[3]];
    assert_eq!(key_and_region(&[], &old).await, "OLD in eu-west-1");
    let both = [&old[..], &VARIABLES[..2]].concat();
    assert_eq!(key_and_region(&[], &both).await, "VARIABLE in eu-west-1");
}

#[tokio::test]
async fn the_default_region_is_that_of_vault() {
    let variables = [VARIABLES[0], VARIABLES[1], ("AWS_EC2_METADATA_DISABLED", "true")];
    assert_eq!(key_and_region(&[], &variables).await, "VARIABLE in us-east-1");
}

#[tokio::test]
async fn the_default_region_ends_when_the_instance_names_its_region() {
    let is_ready = Arc::new(AtomicBool::new(false));
    let seen = is_ready.clone();
    let url = stub::serve(move |head| match head {
        _ if head.contains("/us-east-1/") => (400, r#"{"__type":"NotFoundException"}"#.to_owned()),
        _ if seen.load(Ordering::SeqCst) => instance(head),
        _ => (403, String::new()),
    })
    .await;
    let variables = [VARIABLES[0], VARIABLES[1], ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &url)];
    let seal = open_with(&[("kms_key_id", "k"), ("endpoint", &url)], &variables).await.unwrap();
    let error = seal.status(op()).await.unwrap_err();
    assert!(error.message.ends_with("no region is set, so the seal uses us-east-1"), "{error}");
    is_ready.store(true, Ordering::SeqCst);
    assert_eq!(seal.status(op()).await.unwrap().key_id, "VARIABLE in eu-north-1");
}

/// Returns a simulated response of IAM Identity Center. It renews a token, or returns credentials
/// whose access key names the token.
fn identity_center(head: &str) -> (u16, String) {
    if head.starts_with("POST /token ") {
        return (200, r#"{"accessToken":"RENEWED","expiresIn":3600}"#.to_owned());
    }
    assert!(head.contains("role_name=seal") && head.contains("account_id=1234"), "{head}");
    let token = head.lines().find_map(|line| line.strip_prefix("x-amz-sso_bearer_token: "));
    let rest = r#""secretAccessKey":"s","sessionToken":"t","expiration":4070908800000"#;
    (200, format!(r#"{{"roleCredentials":{{"accessKeyId":"{}",{rest}}}}}"#, token.unwrap()))
}

#[tokio::test]
async fn a_profile_uses_the_token_of_a_single_sign_on() {
    const PROFILES: &str = "[profile old]\nsso_start_url = https://start.example\n\
        sso_region = eu-west-1\nsso_account_id = 1234\nsso_role_name = seal\nregion = eu-west-2\n\
        [profile new]\nsso_session = work\nsso_account_id = 1234\nsso_role_name = seal\n\
        region = eu-west-3\n\
        [sso-session work]\nsso_start_url = https://start.example\nsso_region = eu-west-1\n";
    // `aws sso login` names a file by the SHA-1 of the start URL or of the session name.
    const TOKENS: [(&str, &str); 2] = [
        (
            "1c5a689b7bb92284d0c514c4b1c1e1ce96d9621f",
            r#"{"accessToken":"CACHED","expiresAt":"2099-01-01T00:00:00Z"}"#,
        ),
        (
            "e274eeff768c6396088ec6eb091f4bf4d47ab1e0",
            r#"{"accessToken":"EXPIRED","expiresAt":"2020-01-01T00:00:00Z","refreshToken":"r",
            "clientId":"i","clientSecret":"s","registrationExpiresAt":"2099-01-01T00:00:00Z"}"#,
        ),
    ];
    let (home, url) = (tempfile::tempdir().unwrap(), stub::serve(identity_center).await);
    let cache = home.path().join(".aws/sso/cache");
    fs::create_dir_all(&cache).unwrap();
    fs::write(home.path().join(".aws/config"), PROFILES).unwrap();
    for (name, token) in TOKENS {
        fs::write(cache.join(format!("{name}.json")), token).unwrap();
    }
    let variables = [
        ("HOME", home.path().to_str().unwrap()),
        ("AWS_ENDPOINT_URL_SSO", &url),
        ("AWS_ENDPOINT_URL_SSO_OIDC", &url),
        ("HTTPS_PROXY", &url),
        ("AWS_PROFILE", "old"),
    ];
    assert_eq!(key_and_region(&[], &variables).await, "CACHED with a token in eu-west-2");
    let profile = [("shared_creds_profile", "new")];
    assert_eq!(key_and_region(&profile, &variables).await, "RENEWED with a token in eu-west-3");
}
