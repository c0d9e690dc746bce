//! Tests of servers with the seals `transit` and `gcpckms`: from the initialization or a migration,
//! through an outage of the service, to a rotation of its key.

use std::fs;

use client::{ApiRequest, Client, InitRequest};
use conformance::Proxy;
use serde_json::json;
use testkit::{
    cloud_kms::{CloudKms, KEY},
    vault::Vault,
};

use crate::support::{
    FILE, TestServer, Variables, binary, free_address, isolated, mount_kv, one_recovery_key,
};

/// The service of a seal.
enum Backend {
    Transit(Vault),
    Google(CloudKms),
}

/// A running service, and the configuration with which a server reaches it through a proxy.
pub(super) struct Service {
    backend: Backend,
    pub(super) link: Proxy,
    pub(super) stanza: String,
    pub(super) variables: Variables,
    /// Text that no log may contain.
    secret: String,
}

impl Service {
    /// Starts Vault. As with Vault's Helm chart, the token comes from a variable.
    pub(super) async fn transit() -> Self {
        let vault = Vault::with_transit("");
        let link = Proxy::start(vault.address()).await.unwrap();
        let stanza = format!(
            "seal \"transit\" {{\n address = \"http://{}\"\n mount_path = \"transit/\"\n \
             key_name = \"unseal\"\n}}\n",
            link.address()
        );
        let secret = vault.token(json!({ "period": "1h" }));
        let variables = vec![("VAULT_TOKEN", secret.clone())];
        Self { backend: Backend::Transit(vault), link, stanza, variables, secret }
    }

    /// Starts the double of Google Cloud. The servers log in by federation.
    pub(super) async fn google() -> Self {
        let kms = CloudKms::start();
        let link = Proxy::start(&kms.address()).await.unwrap();
        let key = KEY.map(|(name, value)| format!(" {name} = \"{value}\"\n")).concat();
        let stanza =
            format!("seal \"gcpckms\" {{\n{key} endpoint = \"http://{}\"\n}}\n", link.address());
        let file = kms.credentials("federation_with_impersonation");
        let variables = vec![
            ("GOOGLE_CREDENTIALS", file.to_str().unwrap().to_owned()),
            ("GCE_METADATA_HOST", kms.address()),
        ];
        Self { backend: Backend::Google(kms), link, stanza, variables, secret: "canary".into() }
    }

    pub(super) fn rotate(&self) {
        match &self.backend {
            Backend::Transit(vault) => vault.write("transit/keys/unseal/rotate", &json!({})),
            Backend::Google(kms) => kms.control(&json!({ "versions": ["ENABLED", "ENABLED"] })),
        };
    }

    fn retire_first_version(&self) {
        match &self.backend {
            Backend::Transit(vault) => {
                vault.write("transit/keys/unseal/config", &json!({ "min_decryption_version": 2 }))
            }
            Backend::Google(kms) => kms.control(&json!({ "versions": ["DESTROYED", "ENABLED"] })),
        };
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_unseals_itself_with_the_transit_engine_of_vault() {
    let service = Service::transit().await;
    migrate_from_shamir(&service, "transit").await;
    survive_outage_and_rotation(&service).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_unseals_itself_with_google_cloud_kms() {
    let service = Service::google().await;
    migrate_from_shamir(&service, "gcpckms").await;
    survive_outage_and_rotation(&service).await;
}

async fn survive_outage_and_rotation(service: &Service) {
    let text = format!("{FILE}{}", service.stanza);
    let mut server = TestServer::launch_at(free_address(), &text, "", service.variables.clone());
    server.ready().await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));
    write_secret(&root).await;

    service.link.down();
    server.restart().await;
    server.logged("does not work").await;
    assert!(server.client(None).seal_status().await.unwrap().sealed);
    service.link.pass();
    server.active().await;

    let stored = ["hsm/_barrier-unseal-keys", "_recovery-key"];
    let stored = stored.map(|name| server.folder().join("data/core").join(name));
    let read = || stored.each_ref().map(|file| fs::read(file).unwrap());
    let before = read();
    service.rotate();
    server.restart().await;
    let is_renewed = async |_: &Client| read().iter().zip(&before).all(|(new, old)| new != old);
    server.until("wrap its keys again", is_renewed).await;
    service.retire_first_version();
    server.restart().await;
    server.active().await;
    assert_secret(&root).await;
    let sanitized = root.send(&ApiRequest::get("sys/config/state/sanitized")).await.unwrap().text;
    assert!(!sanitized.contains(&service.secret) && !server.log().contains(&service.secret));
}

async fn migrate_from_shamir(service: &Service, kind: &str) {
    let mut server = TestServer::launch_at(free_address(), FILE, "", service.variables.clone());
    server.ready().await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    write_secret(&root).await;

    let text = fs::read_to_string(server.config()).unwrap();
    fs::write(server.config(), format!("{}{text}", service.stanza)).unwrap();
    server.restart().await;
    let mut command = isolated(binary());
    command.args(["operator", "unseal", "-migrate", &format!("-address={}", server.url())]);
    let output = command.arg(&keys.keys[0]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    server.has_seals(&root, &[kind]).await;
    server.kill_and_restart().await;
    server.active().await;
    assert_secret(&root).await;
}

async fn write_secret(root: &Client) {
    mount_kv(root).await;
    root.write("kv/a", &json!({ "n": 1 })).await.unwrap();
}

async fn assert_secret(root: &Client) {
    assert_eq!(root.read("kv/a").await.unwrap().unwrap().data().unwrap()["n"], 1);
}
