//! A server with one secret, and a second server whose transit secrets engine is its KMS.

use std::{fs, process::Command};

use client::{Client, InitRequest};
use conformance::Proxy;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::build;

use super::form::{Form, Provider};
use crate::support::{FILE, TestServer, binary, create_token, mount_kv, one_recovery_key};

/// A seal that needs no KMS.
pub(super) const STATIC_SEAL: &str = "seal \"static\" {\n current_key_id = \"static\"\n \
    current_key = \"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\"\n}\n";
const POLICY: &str = r#"
path "transit/encrypt/*" { capabilities = ["update"] }
path "transit/decrypt/*" { capabilities = ["update"] }
"#;

/// A KMS with the keys `a` and `b`.
pub(super) struct Kms {
    _server: TestServer,
    root: Client,
    /// The seals reach key `a` through the first proxy, and key `b` through the second.
    pub(super) links: [Proxy; 2],
    /// The `token` setting of the seals.
    pub(super) token: String,
    /// A directory that the seals may read.
    pub(super) files: TempDir,
    provider: Provider,
}

impl Kms {
    pub(super) async fn start(form: Form) -> Self {
        let provider = Provider::transit(form);
        let (server, root) = TestServer::dev().await;
        let link = async || Proxy::start(server.address()).await.unwrap();
        let links = [link().await, link().await];
        let files = TempDir::new().unwrap();
        let mut kms = Self { _server: server, root, links, token: String::new(), files, provider };

        kms.write("sys/mounts/transit", json!({"type": "transit"})).await;
        kms.write("sys/policies/acl/seal", json!({ "policy": POLICY })).await;
        kms.create_key("a").await;
        kms.create_key("b").await;
        kms.token = kms.create_token().await;
        kms
    }

    /// Returns the stanzas of the storage backend and of the seals, each with its key and further
    /// settings.
    pub(super) fn config(&self, seals: &[(&str, &str)]) -> String {
        let [a, b] = self.links.each_ref().map(Proxy::address);
        let files = self.files.path();
        let mut text = self.provider.plugin_stanza(&format!(
            "grant \"tcp\" \"a\" {{ address = {a:?} }}\n grant \"tcp\" \"b\" {{ address = {b:?} }}\n \
             grant \"dir\" {files:?} {{ path = {files:?} }}"
        ));

        for (key, settings) in seals {
            let address = if *key == "a" { &a } else { &b };
            text += &format!(
                "seal {:?} {{\n address = \"http://{address}\"\n token = {:?}\n \
                 mount_path = \"transit/\"\n key_name = {key:?}\n {settings}\n \
                 health_check_interval = \"300ms\"\n health_check_interval_unhealthy = \"300ms\"\n}}\n",
                self.provider.label, self.token
            );
        }
        text + FILE
    }

    pub(super) async fn write(&self, path: &str, body: Value) {
        self.root.write(path, &body).await.unwrap();
    }

    pub(super) async fn create_key(&self, key: &str) {
        self.write(&format!("transit/keys/{key}"), json!({})).await;
    }

    pub(super) async fn delete_key(&self, key: &str) {
        self.write(&format!("transit/keys/{key}/config"), json!({"deletion_allowed": true})).await;
        self.root.delete(&format!("transit/keys/{key}")).await.unwrap();
    }

    pub(super) async fn create_token(&self) -> String {
        create_token(&self.root, json!({"policies": ["seal"], "period": "72h"})).await
    }

    pub(super) async fn revoke(&self, token: &str) {
        self.write("auth/token/revoke", json!({ "token": token })).await;
    }
}

/// The server on which a procedure runs.
pub(super) struct Lab {
    pub(super) server: TestServer,
    pub(super) root: Client,
    token: String,
    /// The only unseal key or recovery key.
    pub(super) key: String,
    /// The configuration without the stanzas of the providers.
    rest: String,
}

impl Lab {
    /// Initializes a server with these providers, and writes the secret.
    pub(super) async fn start(providers: &str) -> Self {
        let cache = format!("plugin_cache_directory = {:?}\n", build::code_cache());
        let text = format!("{providers}{cache}disable_clustering = true\n");
        let server = TestServer::with_config(&text).await;
        let mut text = fs::read_to_string(server.config()).unwrap();
        let rest = text.split_off(text.find(&cache).unwrap());

        let client = server.client(None);
        let is_automatic = client.seal_status().await.unwrap().recovery_seal;
        let request = if is_automatic { one_recovery_key() } else { InitRequest::shamir(1, 1) };
        let keys = client.init(&request).await.unwrap();
        server.unseal(&keys).await;

        let root = server.client(Some(&keys.root_token));
        mount_kv(&root).await;
        root.write("kv/a", &json!({"n": 1})).await.unwrap();
        let key = [keys.keys, keys.recovery_keys].concat().remove(0);
        Self { server, root, token: keys.root_token, key, rest }
    }

    /// Replaces the stanzas of the providers in the configuration file.
    pub(super) fn configure(&self, providers: &str) {
        let providers = providers.replace("{folder}", self.server.folder().to_str().unwrap());
        fs::write(self.server.config(), providers + &self.rest).unwrap();
    }

    /// Changes the configuration, and sends SIGHUP.
    pub(super) async fn reload(&self, providers: &str) {
        self.configure(providers);
        self.server.reload().await;
    }

    /// Runs `strongroom operator`, which must succeed. Returns its output if that is JSON.
    #[track_caller]
    pub(super) fn operator(&self, arguments: &str) -> Value {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", self.server.folder());
        command.env("STRONGROOM_ADDR", self.server.url()).env("STRONGROOM_TOKEN", &self.token);
        let output = command.arg("operator").args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    pub(super) fn kill(&mut self) {
        self.server.signal("KILL");
        self.server.ended();
    }

    /// Kills the server, and waits until a new process responds.
    pub(super) async fn restart(&mut self) {
        self.kill();
        assert!(self.server.starts().await, "the server does not start");
    }

    /// Restarts the server, which must try to unseal and keep running.
    pub(super) async fn restart_sealed(&mut self) {
        let lines = ["auto unseal failed", "waits for the keys of the previous seal"];
        let failures = |server: &TestServer| -> usize {
            lines.iter().map(|line| server.log().matches(line).count()).sum()
        };
        let before = failures(&self.server);
        self.restart().await;
        self.server.until("try to unseal", async |_| failures(&self.server) > before).await;
        assert!(self.root.seal_status().await.unwrap().sealed);
    }

    /// Checks that a new process unseals itself and reads the secret, and that the recovery key works.
    pub(super) async fn expect_cold_start(&mut self) {
        self.restart().await;
        self.expect_secret().await;

        self.root.write("sys/seal", &json!({})).await.unwrap();
        self.root.unseal(&self.key).await.unwrap();
        self.expect_secret().await;
    }

    /// Waits until the server is active, and reads the secret.
    pub(super) async fn expect_secret(&self) {
        self.server.active().await;
        assert_eq!(self.root.read("kv/a").await.unwrap().unwrap().data().unwrap()["n"], 1);
    }

    pub(super) async fn await_seals(&self, names: &[&str]) {
        self.server.has_seals(&self.root, names).await;
    }

    /// Waits until `sys/health` reports whether all seals work. Its status must stay 200.
    pub(super) async fn await_seal_health(&self, is_healthy: bool) {
        let reports = async |client: &Client| {
            let health = client.health().await.unwrap();
            assert_eq!(health.status, 200, "{}", health.text);
            (health.member("seal_healthy") != Some(&json!(false))) == is_healthy
        };
        self.server.until(&format!("report seal_healthy = {is_healthy}"), reports).await;
    }
}
