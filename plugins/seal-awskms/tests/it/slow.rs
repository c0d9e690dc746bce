//! Tests with a KMS, an STS and a metadata service that answer late.

use std::time::Duration;

use cloud::{Http, Variables, aws::Environment};
use plugin_api::{Op, Result};
use tempfile::NamedTempFile;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::sleep,
};

use crate::{aws::open_with, credentials::instance, stub};

const METADATA: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
const ROLE: &str = "arn:aws:iam::123456789012:role/r";
const KEY: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "KEY"), ("AWS_SECRET_ACCESS_KEY", "s")];

/// Starts a server whose first response comes after `delay`, and returns its URL.
async fn serve_late(
    delay: Duration,
    respond: impl Fn(&str) -> (u16, String) + Send + Sync + 'static,
) -> String {
    let target = stub::serve(respond).await.replace("http://", "");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mut delay = Some(delay);

    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            let delay = delay.take().unwrap_or_default();
            let target = target.clone();
            tokio::spawn(async move {
                sleep(delay).await;
                copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
            });
        }
    });
    url
}

/// Starts an STS whose first answer to `action` comes after `delay`.
async fn late_sts(delay: Duration, action: &'static str) -> String {
    let respond = move |_: &str| {
        let body = format!(
            "<{action}Response><{action}Result><Credentials><AccessKeyId>ROLE</AccessKeyId>\
             <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
             <Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></{action}Result>\
             </{action}Response>"
        );
        (200, body)
    };
    serve_late(delay, respond).await
}

/// Returns the access key that the seal uses with a KMS that answers after `delay`.
async fn key_of_seal(
    delay: Duration,
    settings: &[(&str, &str)],
    variables: &[(&str, &str)],
) -> Result<String> {
    let url = serve_late(delay, instance).await;
    let own = [("kms_key_id", "k"), ("region", "r"), ("endpoint", url.as_str())];
    let seal = open_with(&[&own[..], settings].concat(), variables).await?;

    let status = seal.status(Op::within(Duration::from_secs(30))).await?;
    Ok(status.key_id.split(' ').next().unwrap().to_owned())
}

/// Calls a slow KMS, and a slow STS in each way that the SDK has.
async fn waits_for_kms_and_sts(delay: Duration) {
    let file = NamedTempFile::new().unwrap();
    let token = file.path().to_str().unwrap();
    std::fs::write(token, "token").unwrap();

    let kms = key_of_seal(delay, &[], &KEY);
    let role = async {
        let sts = late_sts(delay, "AssumeRole").await;
        let variables = [KEY[0], KEY[1], ("AWS_ENDPOINT_URL_STS", &sts)];
        key_of_seal(Duration::ZERO, &[("role_arn", ROLE)], &variables).await
    };
    let pod = async {
        let sts = late_sts(delay, "AssumeRoleWithWebIdentity").await;
        let settings = [("role_arn", ROLE), ("web_identity_token_file", token)];
        key_of_seal(Duration::ZERO, &settings, &[("AWS_ENDPOINT_URL_STS", &sts)]).await
    };
    let storage = async {
        let sts = late_sts(delay, "AssumeRoleWithWebIdentity").await;
        let variables = [
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_ENDPOINT_URL_STS", &sts),
            ("AWS_REGION", "r"),
            ("AWS_ROLE_ARN", ROLE),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", token),
        ];
        let variables: Variables =
            variables.map(|(name, value)| (name.into(), value.into())).into();
        let http = Http::new(None, &variables).await?;
        Environment::load(&http, variables).await.credentials("set a key").await
    };

    let (kms, role, pod, storage) =
        tokio::join!(Box::pin(kms), Box::pin(role), Box::pin(pod), Box::pin(storage));
    assert_eq!(kms.unwrap(), "KEY");
    assert_eq!(role.unwrap(), "ROLE");
    assert_eq!(pod.unwrap(), "ROLE");
    assert_eq!(storage.unwrap().access_key_id(), "ROLE");
}

#[tokio::test]
async fn kms_and_sts_may_take_8_seconds() {
    waits_for_kms_and_sts(Duration::from_secs(8)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn kms_and_sts_may_take_20_seconds() {
    waits_for_kms_and_sts(Duration::from_secs(20)).await;
}

#[tokio::test]
async fn variables_and_the_profile_give_the_metadata_service_more_time() {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, "[default]\nmetadata_service_timeout = 5\n").unwrap();
    let key = async |seconds, variable| {
        let url = serve_late(Duration::from_secs(seconds), instance).await;
        Box::pin(key_of_seal(Duration::ZERO, &[], &[(METADATA, &url), variable])).await
    };

    let (invalid, timeout, profile, attempts) = tokio::join!(
        key(60, ("AWS_METADATA_SERVICE_TIMEOUT", "soon")),
        key(3, ("AWS_METADATA_SERVICE_TIMEOUT", "5")),
        key(3, ("AWS_CONFIG_FILE", file.path().to_str().unwrap())),
        key(60, ("AWS_METADATA_SERVICE_NUM_ATTEMPTS", "2")),
    );
    let error = invalid.unwrap_err();
    assert!(error.message.contains("127.0.0.1 did not answer within 2s"), "{error}");
    for key in [timeout, profile, attempts] {
        assert_eq!(key.unwrap(), "INSTANCE");
    }
}
