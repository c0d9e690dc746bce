//! Tests of the WASM seals for AWS and Azure, whose requests the server signs for one granted key.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::PathBuf,
};

use client::Client;
use serde_json::{Value, json};

use super::kms::Kms;
use crate::{
    aws_engine::{Caller, Moto},
    diagnose::diagnose,
    plugin::projects::plugin_stanza,
    support::{
        FILE, TestServer, Variables, free_address, mount_kv, one_recovery_key, repository, serve,
    },
};

/// Returns the WASM seal that replaces a bundled seal.
pub(crate) fn component(label: &str) -> PathBuf {
    let cloud = if label == "awskms" { "aws" } else { "azure" };
    repository().join(format!("tests/components/seal-{cloud}-http.wasm"))
}

/// Returns a grant with the settings of a bundled seal.
pub(crate) fn grant(label: &str, settings: &str) -> String {
    let kind = if label == "awskms" { "aws-kms" } else { "azure-key-vault" };
    format!("grant \"{kind}\" \"key\" {{\n{settings}}}")
}

/// Returns the stanzas of a WASM seal with the name and the settings of a bundled seal.
fn sandboxed(label: &str, settings: &str) -> String {
    let plugin = plugin_stanza("seal", label, &component(label), &grant(label, settings));
    format!("{plugin}seal \"{label}\" {{}}\n")
}

pub(crate) fn variables(kms: &Kms) -> Variables {
    let mut variables = kms.variables.clone();
    variables.push(("AWS_EC2_METADATA_DISABLED", "true".to_owned()));
    variables
}

async fn launch(seal: &str, variables: Variables) -> TestServer {
    let server = TestServer::launch_at(free_address(), &format!("{FILE}{seal}"), "", variables);
    server.ready().await;
    server
}

/// Initializes a server, and returns a client with the root token.
async fn initialize(server: &TestServer) -> Client {
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    server.client(Some(&keys.root_token))
}

async fn failed_initialization(server: &TestServer) -> String {
    server.client(None).init(&one_recovery_key()).await.map(drop).unwrap_err().to_string()
}

fn edit(server: &TestServer, from: &str, to: &str) {
    let text = fs::read_to_string(server.config()).unwrap();
    assert!(text.contains(from), "{from} is not in {text}");
    fs::write(server.config(), text.replace(from, to)).unwrap();
}

/// Checks that each form of a seal opens the data of the other form.
async fn forms_open_each_other(kms: &Kms, variables: Variables) {
    let (bundled, wasm) = (kms.stanza(""), sandboxed(kms.label, &kms.settings));

    for (first, second) in [(&bundled, &wasm), (&wasm, &bundled)] {
        let mut server = launch(first, variables.clone()).await;
        let root = initialize(&server).await;
        mount_kv(&root).await;
        root.write("kv/a", &json!({"b": "c"})).await.unwrap();

        edit(&server, first, second);
        server.restart().await;
        server.active().await;
        assert!(root.read("kv/a").await.unwrap().unwrap().text.contains(r#""b":"c""#));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn both_seals_for_aws_open_the_same_data() {
    let kms = Kms::aws().await;
    forms_open_each_other(&kms, variables(&kms)).await;
}

/// The seal rejects unknown settings, so it would not open if the variables reached it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn both_seals_for_azure_open_the_same_data_with_a_secret_from_variables() {
    let kms = Kms::azure().await;
    kms.change("PUT", &json!({"applications": {"app": {"secret": "secret"}}, "identities": []}));

    let mut variables = variables(&kms);
    variables.push(("AZURE_CLIENT_ID", "app".to_owned()));
    variables.push(("AZURE_CLIENT_SECRET", "secret".to_owned()));
    forms_open_each_other(&kms, variables).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_managed_identity_serves_a_reload_a_new_key_version_and_a_diagnosis() {
    let kms = Kms::azure().await;
    let mut server = launch(&sandboxed(kms.label, &kms.settings), variables(&kms)).await;
    let root = initialize(&server).await;
    assert_eq!(kms.change("PUT", &json!({}))["identity"], 1, "the server keeps the token");

    edit(&server, " key_name", " api_version = \"7.4\"\n key_name");
    server.reload().await;
    assert_eq!(kms.change("PUT", &json!({}))["identity"], 2, "{}", server.log());

    let status = root.read("sys/plugins/runtime").await.unwrap().unwrap().text;
    assert!(status.contains("azure-key-vault") && status.contains(super::kms::AZURE_KEY));
    assert!(!status.contains("tenant_id"), "{status}");

    kms.change("POST", &json!({}));
    server.restart().await;
    server.active().await;

    server.stop();
    let report = diagnose(server.config(), &["-skip=listener,tls,system"], &variables(&kms));
    report.expect("Check Autounseal Encryption", "ok|warn", "wraps and unwraps");
}

/// Creates a key in the emulation of AWS, and returns its ARN.
fn create_key(kms: &Kms, region: &str) -> String {
    // The emulation selects the service by the scope of the signature, which it does not check.
    let request = "POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\
                   Authorization: AWS4-HMAC-SHA256 Credential=A/20270101/us-east-1/kms/aws4_request\r\n\
                   X-Amz-Target: TrentService.CreateKey\r\nContent-Length: 2\r\n\
                   Content-Type: application/x-amz-json-1.1\r\n\r\n{}";
    let mut connection = TcpStream::connect(kms.link.address()).unwrap();
    connection.write_all(request.replace("us-east-1", region).as_bytes()).unwrap();

    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    let key: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    key["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_grant_decrypts_with_a_new_key_only_after_a_rewrap() {
    let kms = Kms::aws_with(&["--ideal"]).await;
    let mut server = launch(&kms.stanza(""), variables(&kms)).await;
    let root = initialize(&server).await;

    let other = kms.settings.replace(super::kms::AWS_KEY, &create_key(&kms, "us-east-1"));
    let wasm = sandboxed(kms.label, &other);
    edit(&server, &kms.stanza(""), &wasm);
    server.restart().await;

    server.logged("Decrypt failed with status 400 AccessDeniedException").await;
    assert!(server.client(None).seal_status().await.unwrap().sealed);

    // The bundled seal lets KMS find the key by the ciphertext.
    let bundled = format!("seal \"awskms\" {{\n{other}}}\n");
    edit(&server, &wasm, &bundled);
    server.restart().await;
    server.active().await;
    root.write("sys/seals/root-key/rewrap", &json!({})).await.unwrap();

    edit(&server, &bundled, &wasm);
    server.restart().await;
    server.active().await;
    mount_kv(&root).await;
}

/// Checks that the bundled seal and the WASM seal both wrap and unwrap with these settings.
fn both_forms_work(kms: &Kms, settings: &str, further_variables: &[(&'static str, &str)]) {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("server.hcl");
    let mut variables = variables(kms);
    variables.extend(further_variables.iter().map(|(name, value)| (*name, (*value).to_owned())));

    let bundled = format!("seal {:?} {{\n{settings}}}\n", kms.label);
    for seal in [bundled, sandboxed(kms.label, settings)] {
        println!("{seal}");
        fs::write(&config, format!("storage \"inmem\" {{}}\n{seal}")).unwrap();

        let report = diagnose(&config, &["-skip=listener,tls,system"], &variables);
        report.expect("Check Autounseal Encryption", "ok|warn", "wraps and unwraps");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_grant_for_aws_accepts_the_values_of_the_seal() {
    let kms = Kms::aws_with(&["--ideal"]).await;
    let url = format!("http://{}", kms.link.address());
    let id = super::kms::AWS_KEY.rsplit('/').next().unwrap();
    let key = format!(" kms_key_id = {id:?}\n endpoint = {url:?}\n");

    let folder = tempfile::tempdir().unwrap();
    let secret = folder.path().join("secret");
    fs::write(&secret, "the-secret\n").unwrap();

    let sources = format!(
        "{key} region = \"${{AWS_REGION}}\"\n access_key = \"env://ID\"\n key_not_required = true\n \
         secret_key = \"file://{}\"\n",
        secret.display()
    );
    both_forms_work(&kms, &sources, &[("AWS_REGION", "us-east-1"), ("ID", "AKIAOTHER")]);

    // Nothing names a region, so both use us-east-1.
    both_forms_work(&kms, "", &[("VAULT_AWSKMS_SEAL_KEY_ID", id), ("AWS_KMS_ENDPOINT", &url)]);

    // The emulation has this key only in the region of the profile.
    let profile = folder.path().join("config");
    fs::write(&profile, "[default]\nregion = eu-west-1\n").unwrap();
    let regional = create_key(&kms, "eu-west-1");
    let regional = key.replace(id, regional.rsplit('/').next().unwrap());
    let settings = format!("{regional} disallow_env_vars = true\n");
    both_forms_work(&kms, &settings, &[("AWS_CONFIG_FILE", profile.to_str().unwrap())]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_grant_for_azure_accepts_the_values_of_the_seal() {
    let kms = Kms::azure().await;
    let settings =
        format!(" vault_name = \"env://NAME\"\n api_version = 7.4\n{}\n", kms.trust_setting());
    let key = ("VAULT_AZUREKEYVAULT_KEY_NAME", super::kms::AZURE_KEY);
    both_forms_work(&kms, &settings, &[("NAME", "vault-kv-0000"), key]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_server_signs_with_a_role_and_keeps_a_quoted_token_and_a_redirect() {
    let sts = Kms::aws_with(&["--ideal"]).await;
    let (elsewhere, redirected) = testkit::http::scripted(&[("200 OK", "{}")]).unwrap();
    let status = format!("307 Temporary Redirect\r\nlocation: {elsewhere}");
    let refusal = json!({"__type": "InvalidSignatureException", "message": "Bad.\nQUOTED-TOKEN"});
    let (url, heads) = testkit::http::scripted(&[(&*status, &*refusal.to_string()); 50]).unwrap();

    let mut variables = variables(&sts);
    variables.push(("AWS_ENDPOINT_URL_STS", format!("http://{}", sts.link.address())));
    let settings = format!(
        " kms_key_id = \"k\"\n region = \"eu-west-1\"\n endpoint = \"{url}\"\n \
         role_arn = \"arn:aws:iam::123456789012:role/r\"\n"
    );
    let server = launch(&sandboxed("awskms", &settings), variables).await;
    let error = failed_initialization(&server).await + &server.log();

    assert!(
        error.contains(&format!("InvalidSignatureException; key \"k\" in {url}: Bad")),
        "{error}"
    );
    assert!(!error.contains("QUOTED-TOKEN"), "{error}");
    assert!(redirected.try_recv().is_err());

    let head = heads.recv().unwrap();
    let host = format!("host: {}\r\n", url.trim_start_matches("http://"));
    for part in ["Credential=ASIA", "/eu-west-1/kms/", "x-amz-security-token: ", &host] {
        assert!(head.contains(part), "{part} is not in {head}");
    }
}

/// With `vault_url`, the example asks for an access token. Here it asks the name of the grant.
#[tokio::test(flavor = "multi_thread")]
async fn another_request_of_a_plugin_does_not_leave_the_server() {
    let kms = Kms::azure().await;
    let own = "{ vault_url = \"https://key\"  identity_url = \"https://key\"  key_name = \"a\" }";
    let seal = sandboxed(kms.label, &kms.settings).replace("{}", own);
    let server = launch(&seal, variables(&kms)).await;

    let error = failed_initialization(&server).await + &server.log();
    assert!(error.contains("\"key\" does not allow a request of the plugin"), "{error}");
    assert_eq!(kms.change("PUT", &json!({})), json!({}));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_rotation_keeps_the_access_key_of_a_grant() {
    let (kms, iam) = (Kms::aws().await, Moto::start());
    let key = iam.config();
    let settings = format!(
        "{} access_key = {}\n secret_key = {}\n",
        kms.settings, key["access_key"], key["secret_key"]
    );
    let server = launch(&sandboxed(kms.label, &settings), variables(&kms)).await;

    let root = Caller(initialize(&server).await);
    root.mount(&iam).await;
    root.refused("aws/config/rotate-root", json!({}), 400, "storage backend or seal").await;
}

#[test]
fn a_wrong_grant_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("server.hcl");
    let settings = " kms_key_id = \"k\"\n region = \"r\"\n endpoint = \"http://127.0.0.1:1\"\n";
    let listener =
        format!("listener \"tcp\" {{ address = {:?}  tls_disable = true }}", free_address());
    let text = format!("storage \"inmem\" {{}}\n{listener}\n{}", sandboxed("awskms", settings));
    let twice = format!("{0}\n{0}", grant("awskms", settings));

    for (from, to, words) in [
        ("\"r\"", "\"r/\"", "region must be a name"),
        (" region", " secret = \"CANARY\"\n region", "\"secret\" is not known here"),
        ("\"key\"", "\"kms.example.com\"", "write only a-z"),
        (&grant("awskms", settings), &twice, "another key has this name"),
    ] {
        fs::write(&config, text.replace(from, to)).unwrap();
        let mut command = serve(&config);
        let output = command.env_clear().env("AWS_EC2_METADATA_DISABLED", "true").output().unwrap();

        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains(words) && !error.contains("CANARY"), "{error}");
    }
}
