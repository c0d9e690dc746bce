//! Tests of seals as plugins: the conformance suite runs on each seal as a native library, and on the
//! seals for AWS and Azure as WASM components.

use std::{fs, path::Path, process::Command};

use tempfile::TempDir;
use testkit::{build, tang::Tang};

use super::{granted_keys, hsm, kms::Kms, services::Service};
use crate::support::{Variables, binary, repository};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_seal_for_hsms_conforms_as_a_native_library() {
    let folder = TempDir::new().unwrap();
    let variables = hsm::create_token(folder.path());
    conforms_as_library("pkcs11", &hsm::stanza(), &variables, "-only=K");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "builds the libraries of two clouds, which takes minutes"]
async fn cloud_seals_conform_as_native_libraries() {
    let azure = Kms::azure().await;
    // The server retries a throttled call, but the suite calls the seal directly.
    let aws = Kms::aws_with(&["--ideal"]).await;

    conforms_as_library("azurekeyvault", &azure.stanza(""), &azure.variables, "-only=K");
    conforms_as_library("awskms", &aws.stanza(""), &aws.variables, "-address-setting=endpoint");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn transit_and_gcpckms_conform_as_native_libraries() {
    let (transit, google) = (Service::transit().await, Service::google().await);
    conforms_as_library("transit", &transit.stanza, &transit.variables, "-address-setting=address");
    conforms_as_library("gcpckms", &google.stanza, &google.variables, "-address-setting=endpoint");
}

#[test]
#[ignore = "slow: tests/run full runs it"]
fn tang_conforms_as_a_native_library() {
    let tang = Tang::start();
    conforms_as_library("tang", &tang.stanza(""), &Variables::new(), "-address-setting=url");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_cloud_seal_conforms_as_a_component() {
    let azure = Kms::azure().await;
    let url = format!("http://{}", azure.link.address());
    // The suite moves the grant for the vault to its proxy, so the login needs another origin.
    let login = url.replace("127.0.0.1", "localhost");
    let seal = format!(
        "seal \"azure-http\" {{\n vault_url = \"{url}\"\n identity_url = \"{login}\"\n \
         key_name = \"{}\"\n}}\n",
        super::kms::AZURE_KEY
    );
    let grant = format!("grant \"http\" \"azure\" {{ origins = [\"{url}\", \"{login}\"] }}");
    let component = repository().join("tests/components/seal-azure-http.wasm");
    conforms(
        &component,
        "azure-http",
        &grant,
        &seal,
        &Variables::new(),
        "-address-setting=vault_url",
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn cloud_seals_conform_as_components_with_a_granted_key() {
    let (azure, aws) = (Kms::azure().await, Kms::aws_with(&["--ideal"]).await);

    for (kms, option) in [(azure, "-only=K"), (aws, "-address-setting=endpoint")] {
        let Kms { label, settings, variables, .. } = &kms;
        let (component, grant) =
            (granted_keys::component(label), granted_keys::grant(label, settings));
        let seal = format!("seal \"{label}\" {{}}\n");
        conforms(&component, label, &grant, &seal, variables, option);
    }
}

/// Builds a seal as a native library, and runs the seal conformance cases on it.
fn conforms_as_library(label: &str, seal: &str, variables: &Variables, option: &str) {
    let library = build::provider_library(&format!("seal-{label}"));
    conforms(&library, label, "trust = \"full\"", seal, variables, option);
}

/// Runs the seal conformance cases on a plugin. `plugin` is the rest of its stanza.
fn conforms(
    file: &Path,
    label: &str,
    plugin: &str,
    seal: &str,
    variables: &Variables,
    option: &str,
) {
    let folder = TempDir::new().unwrap();
    let config = folder.path().join("test.hcl");
    let path = file.display();
    let text = format!(
        "plugin \"seal\" \"{label}\" {{\n path = \"{path}\"\n {plugin}\n}}\n{seal}storage \"inmem\" {{}}\n"
    );
    fs::write(&config, text).unwrap();
    let mut command = Command::new(binary());
    // The variables of the caller could send the calls of a seal elsewhere.
    command.env_clear();
    command.args(["plugin", "test", "-only=K", option]).envs(variables.iter().cloned());
    command.env("CACHE_DIRECTORY", folder.path().join("cache"));
    let output = command.arg("-config").arg(config).arg(file).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains(" 0 failed"), "{label}: {text}{errors}");
}
