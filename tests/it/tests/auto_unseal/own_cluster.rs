//! Tests of seals that use the transit engine of their own cluster, directly or indirectly.

use std::fs;

use client::{ApiRequest, Client, InitResult};
use serde_json::json;

use crate::{
    cluster::load_balancer::LoadBalancer,
    plugin::projects::plugin_stanza,
    support::{
        FILE, RAFT, TestServer, Variables, cluster_listener, create_token, free_address,
        one_recovery_key, repository,
    },
};

const STATIC: &str = "seal \"static\" {\n current_key_id = \"a\"\n \
    current_key = \"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\"\n}\n";
const REFUSAL: &str = "works only while this cluster runs";
const CAME_BACK: &str = "has come back to its own cluster";

/// An active server with the transit key `unseal`, whose seal stanzas change.
struct Site {
    server: TestServer,
    root: Client,
    keys: InitResult,
    /// The server's configuration without its seals.
    rest: String,
}

impl Site {
    async fn start(seal: &str) -> Self {
        Self::initialize(TestServer::with_config(&format!("{seal}{FILE}")).await, seal).await
    }

    async fn initialize(server: TestServer, seal: &str) -> Self {
        let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
        server.active().await;
        let root = server.client(Some(&keys.root_token));
        create_key(&root, "").await;

        let rest = fs::read_to_string(server.config()).unwrap().replace(seal, "");
        Self { server, root, keys, rest }
    }

    /// Returns the stanza of a seal that uses this server's key.
    fn transit(&self) -> String {
        transit(&self.server.url(), &self.keys.root_token, "")
    }

    fn configure(&self, seals: &str) {
        fs::write(self.server.config(), format!("{seals}{}", self.rest)).unwrap();
    }

    /// Reloads the seals, and waits until these are stored.
    async fn accepts(&self, seals: &str, names: &[&str]) {
        self.configure(seals);
        self.server.reload().await;
        self.server.has_seals(&self.root, names).await;
    }

    /// Checks that a reload fails for this cause.
    async fn refuses(&self, seals: &str, cause: &str) {
        let earlier = self.server.log().len();
        self.configure(seals);
        self.server.reload().await;

        let log = self.server.log().split_off(earlier);
        let line = log.lines().find(|line| line.contains("cannot reload the seals"));
        assert!(line.is_some_and(|it| it.contains(REFUSAL) && it.contains(cause)), "{log}");
    }

    /// Checks that the server unseals itself with these seals after a full stop.
    async fn restarts_with(&mut self, seals: &str) {
        self.configure(seals);
        self.server.restart().await;
        self.server.active().await;
    }
}

async fn create_key(root: &Client, namespace: &str) {
    root.write(&format!("{namespace}sys/mounts/transit"), &json!({"type": "transit"}))
        .await
        .unwrap();
    root.write(&format!("{namespace}transit/keys/unseal"), &json!({})).await.unwrap();
}

fn transit(url: &str, token: &str, settings: &str) -> String {
    format!(
        "seal \"transit\" {{\n address = \"{url}\"\n token = \"{token}\"\n \
         mount_path = \"transit\"\n key_name = \"unseal\"\n{settings}}}\n"
    )
}

#[tokio::test]
async fn emergency_keys_may_be_the_last_independent_seal() {
    let mut site = Site::start(STATIC).await;
    site.root.write("sys/namespaces/team", &json!({})).await.unwrap();
    create_key(&site.root, "team/").await;
    let policy =
        json!({"policy": "path \"team/transit/+/unseal\" { capabilities = [\"update\"] }"});
    site.root.write("sys/policies/acl/seal", &policy).await.unwrap();
    let token = create_token(&site.root, json!({"policies": ["seal"]})).await;
    let own = transit(&site.server.url(), &token, " namespace = \"team\"\n");

    site.accepts(&format!("{STATIC}{own}"), &["static", "transit"]).await;
    site.refuses(&own, CAME_BACK).await;

    let numbers = json!({"secret_shares": 1, "secret_threshold": 1});
    let created = site.root.write("sys/seals/emergency", &numbers).await.unwrap();
    site.accepts(&own, &["transit", "emergency"]).await;
    let refused = site.root.delete("sys/seals/emergency").await.unwrap_err().to_string();
    assert!(refused.contains(REFUSAL), "{refused}");

    site.server.restart().await;
    let key = json!({"key": created.data().unwrap()["keys"][0], "seal": "emergency"});
    site.server.client(None).write("sys/unseal", &key).await.unwrap();
    site.server.active().await;
}

#[tokio::test]
async fn a_migration_keeps_the_old_seal() {
    let mut site = Site::start(STATIC).await;
    site.configure(&format!("{}{}", STATIC.replace("}", " disabled = true\n}"), site.transit()));
    site.server.restart().await;

    let key = json!({"key": site.keys.recovery_keys[0], "migrate": true});
    site.server.client(None).write("sys/unseal", &key).await.unwrap();
    site.server.logged(REFUSAL).await;
    site.server.has_seals(&site.root, &["static", "transit"]).await;

    site.restarts_with(STATIC).await;
    site.server.has_seals(&site.root, &["static"]).await;
}

#[tokio::test]
async fn a_stanza_cannot_move_to_a_copy_of_its_key_in_the_cluster() {
    let other = Site::start(STATIC).await;
    let mut site = Site::start(&other.transit()).await;

    let exportable = json!({"exportable": true, "allow_plaintext_backup": true});
    other.root.write("transit/keys/unseal/config", &exportable).await.unwrap();
    let saved = other.root.read("transit/backup/unseal").await.unwrap().unwrap();
    let backup = json!({"backup": saved.data().unwrap()["backup"], "force": true});
    site.root.write("transit/restore/unseal", &backup).await.unwrap();

    site.refuses(&site.transit(), CAME_BACK).await;
    site.restarts_with(&other.transit()).await;
}

#[tokio::test]
async fn two_clusters_cannot_depend_only_on_each_other() {
    let (first, second) = (Site::start(STATIC).await, Site::start(STATIC).await);
    first.accepts(&format!("{STATIC}{}", second.transit()), &["static", "transit"]).await;
    second.accepts(&format!("{STATIC}{}", first.transit()), &["static", "transit"]).await;

    first.accepts(&second.transit(), &["transit"]).await;
    second.refuses(&first.transit(), "the transit server cannot be unsealed").await;
}

#[tokio::test]
async fn a_rolling_restart_behind_a_load_balancer_keeps_the_stored_seal() {
    let first = TestServer::with_listener(&format!("{STATIC}{RAFT}"), &cluster_listener()).await;
    let mut site = Site::initialize(first, STATIC).await;
    let join = format!("\n retry_join {{ leader_api_addr = \"{}\" }}\n}}", site.server.url());
    let storage = format!("{}{join}\n", RAFT.trim_end().trim_end_matches('}'));
    let mut standby =
        TestServer::with_listener(&format!("{STATIC}{storage}"), &cluster_listener()).await;
    let reads = async |it: &Client| {
        it.health().await.is_ok_and(|reply| reply.text.contains("\"performance_standby\":true"))
    };
    standby.until("answer reads", reads).await;

    // The standby would answer the requests of the transit engine by itself.
    let through_standby = transit(&standby.url(), &site.keys.root_token, "");
    site.refuses(&through_standby, CAME_BACK).await;

    let balancer = LoadBalancer::start([site.server.address(), standby.address()].into_iter());
    let url = format!("http://{}", balancer.any_node);
    let balanced = Client::from_settings(client::ClientSettings::at(&url)).unwrap();
    standby.until("get a load balancer", async |_| balanced.seal_status().await.is_ok()).await;
    let own = transit(&url, &site.keys.root_token, "");
    site.accepts(&format!("{STATIC}{own}"), &["static", "transit"]).await;

    // The restarted node is unsealed through the other one, and then becomes active.
    let rest = fs::read_to_string(standby.config()).unwrap().replace(STATIC, "");
    let has_vote = async |_: &Client| {
        let members = site.root.read("sys/storage/raft/configuration").await;
        members.is_ok_and(|it| it.is_some_and(|it| it.text.matches("\"voter\":true").count() == 2))
    };
    let quick = json!({"server_stabilization_time": "1s"});
    site.root.write("sys/storage/raft/autopilot/configuration", &quick).await.unwrap();
    standby.until("get a vote", has_vote).await;

    fs::write(standby.config(), format!("{own}{rest}")).unwrap();
    standby.restart().await;
    standby.until("answer reads", reads).await;
    site.root.send(&ApiRequest::put("sys/step-down", json!({}))).await.unwrap();
    standby.logged(REFUSAL).await;

    site.server.stop();
    standby.stop();
    site.server.start_again().await;
    standby.start_again().await;
    standby.until("unseal", async |it| it.seal_status().await.is_ok_and(|it| !it.sealed)).await;
}

#[tokio::test]
async fn a_plugin_that_calls_the_cluster_is_recognized() {
    let mut site = Site::start(STATIC).await;
    let (url, token) = (site.server.url(), &site.keys.root_token);
    let file = repository().join("tests/components/seal-rust-http.wasm");
    let grant = format!("grant \"http\" \"kms\" {{ origins = [\"{url}\"] }}");
    site.rest += &plugin_stanza("seal", "transit-http", &file, &grant);
    let own = format!(
        "seal \"transit-http\" {{\n address = \"{url}\"\n token = \"{token}\"\n \
         key_name = \"unseal\"\n}}\n"
    );

    site.accepts(&format!("{STATIC}{own}"), &["static", "transit-http"]).await;
    site.refuses(&own, "").await;
}

#[tokio::test]
async fn a_server_is_not_initialized_with_itself_as_the_seal() {
    let address = free_address();
    let config = format!("{}{FILE}", transit(&format!("http://{address}"), "token", ""));
    let server = TestServer::launch_at(address, &config, "", Variables::new());
    server.ready().await;

    let refused = server.client(None).init(&one_recovery_key()).await.err().unwrap().to_string();
    assert!(refused.contains("the seal cannot encrypt"), "{refused}");
    assert!(!server.client(None).seal_status().await.unwrap().initialized);
}
