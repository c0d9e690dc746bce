//! Tests of sources with an auto-unseal, and of a change of the seal.

use serde_json::json;
use testkit::{emulation::Emulation, network, vault::Vault};

use super::{assert_has_secret, assert_unchanged_by, ends_with, import, small_vault};
use crate::{
    auto_unseal::kms::Kms,
    import::harness::{Destination, MARKER, OldVault},
    support::{FILE, TestServer, cluster_listener, free_address},
};

fn transit_stanza(kms: &Vault, key: &str) -> String {
    format!(
        "seal \"transit\" {{\n address = \"http://{}\"\n token = \"{}\"\n key_name = \"{key}\"\n \
         mount_path = \"transit/\"\n disable_renewal = true\n}}\n",
        kms.address(),
        kms.root_token()
    )
}

/// Checks that Vault's recovery keys create a root token, and that the server still unseals itself
/// afterwards.
async fn assert_recovery_keys_work(vault: &OldVault, server: &mut TestServer) {
    assert_has_secret(vault).await;
    let attempt = vault.api.ok("PUT sys/generate-root/attempt", json!({})).await;
    let mut progress = json!({});
    for key in &vault.keys.recovery_keys[1..4] {
        let body = json!({ "key": key, "nonce": attempt["nonce"] });
        progress = vault.api.ok("PUT sys/generate-root/update", body).await;
    }
    let encoded = json!({ "encoded_token": progress["encoded_token"], "otp": attempt["otp"] });
    let decoded = vault.api.write("sys/decode-token", encoded).await;
    let root = vault.api.with_token(decoded["token"].as_str().unwrap());
    assert_eq!(root.read("auth/token/lookup-self").await["policies"], json!(["root"]));
    server.restart().await;
    server.active().await;
    assert_has_secret(vault).await;
}

#[tokio::test]
async fn a_snapshot_with_the_seal_transit_needs_the_same_key() {
    let kms = Vault::with_transit("");
    kms.write("transit/keys/other", &json!({}));
    let seal = transit_stanza(&kms, "unseal");
    let mut vault = small_vault(OldVault::RAFT, &seal).await;
    let snapshot = vault.snapshot().await;
    vault.stop().await;

    for (seal, problem) in [
        (String::new(), "the source has the seal \"transit\", which -config lacks"),
        (transit_stanza(&kms, "other"), "of -config cannot decrypt the root key of the source"),
    ] {
        let destination = Destination::new(&vault, &format!("{FILE}{seal}"));
        let sides = (&vault, &destination);
        assert_unchanged_by(&mut destination.command(&snapshot), sides, (2, problem));
    }
    // The old seal may be disabled, so that the server changes to another one.
    let disabled = seal.replace("disable_renewal", "disabled = true\n disable_renewal");
    let destination = Destination::new(&vault, &format!("{FILE}{disabled}"));
    assert!(ends_with(0, &mut destination.command(&snapshot)).contains("unseal -migrate"));

    let destination = Destination::new(&vault, &format!("{FILE}{seal}"));
    assert!(ends_with(0, &mut destination.command(&snapshot)).contains("It unseals itself"));
    assert_recovery_keys_work(&vault, &mut destination.start(&vault).await).await;
}

#[tokio::test]
async fn a_shamir_source_moves_to_a_server_with_a_kms() {
    let kms = Vault::with_transit("");
    let mut vault = small_vault(OldVault::FILE, "").await;
    vault.stop().await;
    let stanzas = format!("{FILE}{}", transit_stanza(&kms, "unseal"));
    let destination = Destination::new(&vault, &stanzas);
    assert!(ends_with(0, &mut import(&vault, &destination)).contains("unseal -migrate"));

    let stanzas = stanzas.replace("{folder}", destination.folder().to_str().unwrap());
    let mut server = TestServer::launch_at(free_address(), &stanzas, &cluster_listener(), vec![]);
    server.ready().await;
    for key in vault.unseal_keys() {
        let body = json!({ "key": key, "migrate": true });
        server.client(None).write("sys/unseal", &body).await.unwrap();
    }
    let root = server.client(Some(&vault.keys.root_token));
    server.has_seals(&root, &["transit"]).await;
    server.restart().await;
    server.active().await;
    root.read("kv/a").await.unwrap();
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_folder_with_the_seal_awskms_moves() {
    let kms = Emulation::start("tests/it/tests/import/command/kms.py", &[]);
    let seal = format!(
        "seal \"awskms\" {{\n endpoint = \"http://{}\"\n region = \"eu-west-1\"\n \
         access_key = \"id\"\n secret_key = \"secret\"\n kms_key_id = \"alias/unseal\"\n}}\n",
        kms.address()
    );
    let mut vault = small_vault(OldVault::FILE, &seal).await;
    vault.stop().await;
    let without_seal = Destination::new(&vault, FILE);
    let remedy = format!("copy the seal stanza from {}:", vault.config().display());
    let command = &mut without_seal.command(&vault.config());
    assert_unchanged_by(command, (&vault, &without_seal), (2, &remedy));

    let mut destination = Destination::new(&vault, &format!("{FILE}{seal}"));
    destination.variables.push(("AWS_EC2_METADATA_DISABLED", "true".to_owned()));
    ends_with(0, &mut destination.command(&vault.config()));
    assert_recovery_keys_work(&vault, &mut destination.start(&vault).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_folder_with_the_seal_azurekeyvault_moves() {
    // Vault uses the real host names, which only the proxy of the double may see.
    if !network::is_isolated() {
        return;
    }
    let kms = Kms::azure().await;
    kms.change("PUT", &json!({"applications": {"app": {"secret": "secret"}}}));
    let seal = kms.stanza(" client_id = \"app\"\n client_secret = \"secret\"\n");
    // Vault refuses a challenge for another tenant than its own.
    let seal = seal
        .replace("00000000-0000-0000-0000-000000000000", "11111111-2222-3333-4444-555555555555");
    let mut variables = kms.variables.clone();
    variables.push(("SSL_CERT_FILE", kms.ca_file().to_owned()));
    let stanzas = format!("{}{seal}", OldVault::FILE);
    let mut vault = OldVault::start_with("2.0.1", &stanzas, variables).await;
    vault.api.mount("kv", "kv").await;
    vault.api.write("kv/a", json!({ "value": MARKER })).await;
    vault.stop().await;

    let mut destination = Destination::new(&vault, &format!("{FILE}{seal}"));
    destination.variables.extend(kms.variables.clone());
    ends_with(0, &mut destination.command(&vault.config()));
    assert_recovery_keys_work(&vault, &mut destination.start(&vault).await).await;
}
