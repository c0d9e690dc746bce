//! Tests of TLS, redirects, namespaces and agents.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
};

use rustls::{ServerConfig, ServerConnection, StreamOwned, crypto::aws_lc_rs};
use serde_json::json;
use tempfile::TempDir;
use testkit::{forward_proxy::ForwardProxy, process::KillOnDrop, vault::Vault};

use crate::support::{op, open, open_with_proxy, round_trip, stub, stub_over, until};

const NAME: &str = "transit.invalid";

/// Creates a self-signed certificate in a folder of its own. Returns its file and that of its key.
fn certificate(folder: &Path, name: &str) -> [String; 2] {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    fs::create_dir(folder.join(name)).unwrap();
    let files = [folder.join(name).join("cert.pem"), folder.join(format!("{name}.key"))];
    fs::write(&files[0], made.cert.pem()).unwrap();
    fs::write(&files[1], made.signing_key.serialize_pem()).unwrap();
    files.map(|file| file.to_str().unwrap().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_tls_setting_has_its_effect_also_after_a_redirect() {
    let folder = TempDir::new().unwrap();
    let [ca, key] = certificate(folder.path(), NAME);
    let [client, client_key] = certificate(folder.path(), "client");
    let vault = Vault::with_transit(&format!(
        "listener \"tcp\" {{\n address = \"{{second}}\"\n tls_cert_file = \"{ca}\"\n \
         tls_key_file = \"{key}\"\n tls_client_ca_file = \"{client}\"\n \
         tls_require_and_verify_client_cert = true\n}}\n"
    ));
    let url = format!("https://{}", vault.second_address());
    let (standby, _) = stub(&format!("307 Temporary Redirect\r\nLocation: {url}{{path}}"), "");
    let [ca_text, client_text, key_text] =
        [&ca, &client, &client_key].map(|it| fs::read_to_string(it).unwrap());
    let ca_folder = folder.path().join(NAME);
    let complete = [
        ("token", vault.root_token()),
        ("tls_ca_cert", ca.as_str()),
        ("tls_server_name", NAME),
        ("tls_client_cert", client.as_str()),
        ("tls_client_key", client_key.as_str()),
    ];
    let (no_ca, no_name) = (("tls_ca_cert", ""), ("tls_server_name", ""));
    let (no_cert, no_key) = (("tls_client_cert", ""), ("tls_client_key", ""));
    let texts = [("tls_client_cert_bytes", &*client_text), ("tls_client_key_bytes", &*key_text)];
    for (changes, works) in [
        (vec![], true),
        (vec![no_ca, ("tls_ca_cert_bytes", &*ca_text)], true),
        (vec![no_ca, ("tls_ca_path", ca_folder.to_str().unwrap())], true),
        (vec![no_ca, ("tls_ca_path", &*ca)], true),
        (vec![no_cert, no_key, texts[0], texts[1]], true),
        (vec![no_ca, no_name, ("tls_skip_verify", "true")], true),
        (vec![no_ca], false),
        (vec![("tls_ca_cert", &*client)], false),
        (vec![no_name], false),
        (vec![("tls_server_name", "other.invalid")], false),
        (vec![("tls_server_name", "127.0.0.2")], false),
        (vec![no_cert, no_key], false),
    ] {
        for address in [&url, &standby] {
            let seal = open(address, &[&complete[..], &changes].concat()).await.unwrap();
            let result = round_trip(&seal).await;
            assert_eq!(result.is_ok(), works, "{address} {changes:?}: {result:?}");
        }
    }

    // Only the proxy can reach this host.
    let proxy = ForwardProxy::start();
    let target = vault.second_address().replace("127.0.0.1", "hidden.invalid");
    for scheme in ["http", "socks5"] {
        let variable = Some(format!("{scheme}://{}", proxy.address()));
        let seal = open_with_proxy(&format!("https://{target}"), &complete, variable).await;
        round_trip(&seal.unwrap()).await.unwrap();

        let passage = proxy.take().pop().unwrap();
        assert!(passage.target == target && passage.opening.contains(NAME), "{passage:?}");
    }
}

#[tokio::test]
async fn the_token_does_not_follow_a_redirect_from_https_to_http() {
    let made = rcgen::generate_simple_self_signed([NAME.to_owned()]).unwrap();
    let key = made.signing_key.serialize_der().try_into().unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_single_cert(vec![made.cert.der().clone()], key).unwrap());
    let tls = move |tcp| StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), tcp);
    let (active, leaks) = stub("500 X", "");
    let (standby, requests) = stub_over(&format!("307 X\r\nLocation: http://{active}/"), "", tls);
    let ca = made.cert.pem();
    let settings = [("token", "t"), ("tls_ca_cert_bytes", &ca), ("tls_server_name", NAME)];
    let seal = open(&format!("https://{standby}"), &settings).await.unwrap();
    let error = round_trip(&seal).await.unwrap_err();
    assert!(error.message.contains("does not begin with https://"), "{error:?}");
    assert_eq!(leaks.try_iter().count(), 0);
    // Only the TLS handshake has the other name.
    assert!(requests.recv().unwrap().contains(&format!("host: {standby}")));
}

#[tokio::test]
async fn requests_have_the_namespace_and_the_whole_path() {
    let (address, requests) = stub("200 OK", r#"{"data":{"ciphertext":"vault:v7:AA=="}}"#);
    let settings =
        [("namespace", "team/a/"), ("mount_path", "/keys//a b?/"), ("key_id_prefix", "x/")];
    let seal = open(&format!("{address}/gateway/"), &settings).await.unwrap();
    assert_eq!(seal.status(op()).await.unwrap().key_id, "x/v7");
    let request = requests.recv().unwrap();
    assert!(request.starts_with("PUT /gateway/v1/keys/a%20b%3F/encrypt/unseal "), "{request}");
    assert!(request.lines().any(|line| line == "x-vault-namespace: team/a"), "{request}");
    assert!(!request.contains("x-vault-token"), "{request}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_at_a_unix_socket_supplies_the_token() {
    let vault = Vault::with_transit("");
    let (folder, address) = (vault.folder().display(), vault.address());
    fs::write(vault.folder().join("token"), vault.token(json!({ "period": "1h" }))).unwrap();
    let config = format!(
        "vault {{ address = \"http://{address}\" }}\n\
         auto_auth {{\n method \"token_file\" {{\n config = {{ token_file_path = \"{folder}/token\" }}\n}}\n}}\n\
         api_proxy {{ use_auto_auth_token = true }}\n\
         listener \"unix\" {{\n address = \"{folder}/agent.sock\"\n tls_disable = true\n \
         require_request_header = true\n}}\n"
    );
    fs::write(vault.folder().join("agent.hcl"), config).unwrap();
    let mut command = Command::new("vault");
    command.env_clear().env("HOME", vault.folder()).env("PATH", std::env::var_os("PATH").unwrap());
    command.args(["agent", "-config=agent.hcl"]).current_dir(vault.folder());
    let _agent = KillOnDrop(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let seal = open(&format!("unix://{folder}/agent.sock"), &[]).await.unwrap();
    until("the agent does not answer", async || round_trip(&seal).await.is_ok()).await;
}
