//! Tests that each bundled seal gets "yes" from a deciding run of `plugin test`.

use std::process::Command;

use conformance::Proxy;
use serde_json::json;
use tempfile::TempDir;
use testkit::{emulation::python, forward_proxy::ForwardProxy, tang::Tang};

use super::{
    hsm,
    kms::{AWS_KEY, Kms},
    services::Service,
};
use crate::{
    plugin::verdicts::{Action, DecidingRun},
    support::Variables,
};

/// Python program that gives the alias `unseal` a new key. Its arguments are the endpoint of AWS KMS,
/// and `create_alias` or `update_alias`.
const NEW_AWS_KEY: &str = "
import sys, boto3
login = dict(aws_access_key_id='test', aws_secret_access_key='test')
kms = boto3.client('kms', 'us-east-1', endpoint_url=sys.argv[1], **login)
key = kms.create_key()['KeyMetadata']['KeyId']
getattr(kms, sys.argv[2])(AliasName='alias/unseal', TargetKeyId=key)
";

/// Checks a seal that reaches its service through `link`.
async fn check(run: DecidingRun<'_>, variables: &Variables, link: &Proxy, rotate: impl Fn()) {
    let act = async |action: Action| match action {
        Action::Rotate => rotate(),
        _ => action.apply_to_link(link),
    };
    DecidingRun { variables: variables.clone(), ..run }.assert_fit(act).await;
}

async fn check_service(seal: &str, service: Service, setting: &str) {
    let run = DecidingRun::of(seal, &service.stanza, Some(setting));
    check(run, &service.variables, &service.link, || service.rotate()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_static_seal_is_fit() {
    let key = "5a17c3e9".repeat(8);
    let config = format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = {key:?}\n}}");
    DecidingRun::of("static", &config, None).assert_fit(async |_| ()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn pkcs11_is_fit() {
    let (folder, config) = (TempDir::new().unwrap(), hsm::stanza());
    let variables = hsm::create_token(folder.path());
    let run = DecidingRun { variables, ..DecidingRun::of("pkcs11", &config, None) };
    run.assert_fit(async |_| ()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn tang_is_fit() {
    let tang = Tang::start();
    let act = async |action: Action| match action {
        Action::Kill => tang.stop(),
        Action::Start => tang.resume(),
        Action::Rotate => tang.rotate(),
    };
    DecidingRun::of("tang", &tang.stanza(""), Some("url")).assert_fit(act).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn transit_is_fit() {
    check_service("transit", Service::transit().await, "address").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn gcpckms_is_fit() {
    check_service("gcpckms", Service::google().await, "endpoint").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn awskms_is_fit() {
    let kms = Kms::aws_with(&["--ideal"]).await;
    let new_key = |call: &str| {
        let endpoint = format!("http://{}", kms.link.address());
        let status = Command::new(python()).args(["-c", NEW_AWS_KEY, &endpoint, call]).status();
        assert!(status.unwrap().success());
    };
    new_key("create_alias");

    let config = kms.stanza("").replace(AWS_KEY, "alias/unseal");
    let run = DecidingRun::of("awskms", &config, Some("endpoint"));
    check(run, &kms.variables, &kms.link, || new_key("update_alias")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn azurekeyvault_is_fit() {
    // The seal has no setting with its address, but the vault's domain may have a port. The forward
    // proxy leads the vault's name to that port on loopback.
    let (kms, proxy) = (Kms::azure().await, ForwardProxy::start());
    let domain = kms.link.address().replace("127.0.0.1", "localhost");
    let config = kms.stanza(&format!(" resource = {domain:?}\n"));
    let mut variables = kms.variables.clone();
    variables.push(("HTTPS_PROXY", format!("http://{}", proxy.address())));

    let run = DecidingRun::of("azurekeyvault", &config, Some("resource"));
    check(run, &variables, &kms.link, || _ = kms.change("POST", &json!({}))).await;
}
