//! Runs the commands of `docs/storage/move.md`, and checks what the page says about their effects.

use std::{fs, time::Instant};

use client::{ApiRequest, Client, Reply};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::start_empty;
use crate::{
    page::Page,
    replication::{
        link::DR,
        shell::Shell,
        site::{Site, SiteSettings, Storage},
    },
};

const SCHEDULES: &str = "sys/storage/raft/snapshot-auto/config";

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_works() {
    let old = SiteSettings { nodes: 2, ..SiteSettings::new("old", Storage::Raft) };
    // Both clusters may have the same name.
    let new = start_empty(SiteSettings::new("old", Storage::File));
    let (mut old, mut new) = tokio::join!(old.start(), new);
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("new-root.token"), format!("{}\r\n", new.token)).unwrap();
    let page = Page::read("docs/storage/move.md")
        .replace("https://old.example.com:8200", &old[1].server.url())
        .replace("https://new.example.com:8200", &new[0].server.url());
    let shells =
        [("old", Shell::new(&old, folder.path())), ("new", Shell::new(&new, folder.path()))];
    let follow = |section: &str| {
        for step in page.steps(section) {
            let (_, shell) = shells.iter().find(|(name, _)| *name == step.place).unwrap();
            shell.check(&step.command, 0, step.comment.strip_prefix("prints: ").as_slice());
        }
    };
    let held = Held::create(&old, &folder).await;

    follow("Before you start");
    follow("Move the cluster");
    new.token.clone_from(&old.token);
    for node in old.nodes().iter().chain(new.nodes()) {
        held.assert_valid(&node.with_token(&old.token)).await;
    }
    assert_schedules(&new).await;
    check_old_nodes(&old).await;
    fs::write(folder.path().join("operation.token"), old.operation_token().await).unwrap();
    let restore = "strongroom operator snapshot save a.snap && \
         STRONGROOM_TOKEN=$(cat operation.token) strongroom operator snapshot restore -force a.snap";
    shells[0].1.check(restore, 2, &["this cluster has moved"]);
    held.assert_short_token_expires(&new).await;

    let id = old.status(DR).await["secondary_id"].clone();
    new.write("sys/replication/dr/primary/revoke-secondary", json!({"id": id})).await;
    follow("Repair the link");
    held.assert_valid(&old.client().await).await;

    new.client().await.delete(&format!("{SCHEDULES}/daily")).await.unwrap();
    follow("Switch back");
    let fewer = "may survive fewer failures: the old cluster has 2 nodes, and the new one 1";
    old.until(DR, "warn of a move to fewer nodes", |it| it.to_string().contains(fewer)).await;
    held.assert_valid(&new[0].with_token(&old.token)).await;
    assert_eq!(
        data(&old.client().await, ApiRequest::list(SCHEDULES)).await["keys"],
        json!(["hourly"])
    );

    follow("Move the cluster");
    old.kill_all();
    follow("Retire the old cluster");
    assert_eq!(new.status(DR).await["mode"], "disabled");
    new.kill_all();
    new.restart_all().await;
    held.assert_valid(&new.client().await).await;
    let unwrap = ApiRequest::put("sys/wrapping/unwrap", json!({"token": held.wrapping}));
    assert_eq!(data(&new.client().await, unwrap).await, json!({"n": 1}));
}

/// What clients have got before the cluster took part in any replication.
struct Held {
    tokens: Vec<String>,
    wrapping: String,
    short_accessor: Value,
}

impl Held {
    async fn create(site: &Site, folder: &TempDir) -> Self {
        let root = site.client().await;
        site.write("sys/namespaces/team", json!({})).await;
        let mut tokens = Vec::new();
        for namespace in ["", "team/"] {
            for kind in ["service", "batch"] {
                let parameters = json!({"type": kind, "policies": ["default"]});
                let created =
                    site.write(&format!("{namespace}auth/token/create"), parameters).await;
                tokens
                    .push(created.member("auth").unwrap()["client_token"].as_str().unwrap().into());
            }
            // The batch tokens then have different keys.
            site.write("sys/rotate", json!({})).await;
        }
        site.write("sys/rotate/config", json!({"interval": "48h"})).await;
        for name in ["hourly", "daily"] {
            let schedule =
                json!({"interval": "1h", "path_prefix": folder.path(), "file_prefix": name});
            site.write(&format!("{SCHEDULES}/{name}"), schedule).await;
        }
        let wrapped = root.with_wrap_ttl("1h").write("sys/wrapping/wrap", &json!({"n": 1})).await;
        let wrapping =
            wrapped.unwrap().member("wrap_info").unwrap()["token"].as_str().unwrap().into();
        let short =
            site.write("auth/token/create", json!({"ttl": "10s", "policies": ["default"]})).await;
        Self { tokens, wrapping, short_accessor: short.member("auth").unwrap()["accessor"].clone() }
    }

    async fn assert_valid(&self, root: &Client) {
        for token in &self.tokens {
            let client = root.with_token(client::Token::parse(token));
            let found = data(&client, ApiRequest::get("auth/token/lookup-self")).await;
            assert_eq!(found["policies"], json!(["default"]));
            let refused = client.send(&ApiRequest::get("sys/mounts")).await.unwrap();
            assert_eq!(refused.status.as_u16(), 403);
        }
    }

    /// The list has a token until its lease is revoked.
    async fn assert_short_token_expires(&self, site: &Site) {
        let (root, start) = (site.client().await, Instant::now());
        let accessors = async || data(&root, ApiRequest::list("auth/token/accessors")).await;
        while accessors().await["keys"].as_array().unwrap().contains(&self.short_accessor) {
            site.pause(start, "the new cluster does not revoke an expired token").await;
        }
    }
}

async fn assert_schedules(site: &Site) {
    let root = site.client().await;
    assert_eq!(data(&root, ApiRequest::list(SCHEDULES)).await["keys"], json!(["daily", "hourly"]));
    assert_eq!(data(&root, ApiRequest::get("sys/rotate/config")).await["interval"], "48h0m0s");
    assert_eq!(site.status(DR).await.get("warnings"), None);
}

/// Checks which requests the old nodes relay, and which they answer themselves.
async fn check_old_nodes(old: &Site) {
    let active = old.active().await;
    for (number, node) in old.nodes().iter().enumerate() {
        let status = async |request| node.root.send(&request).await.unwrap().status.as_u16();
        assert_eq!(
            status(ApiRequest::get("sys/health")).await,
            if number == active { 200 } else { 429 }
        );
        assert_eq!(status(ApiRequest::get("sys/metrics")).await, 200);
        assert_eq!(status(ApiRequest::get("sys/storage/raft/snapshot")).await, 200);
        assert_eq!(status(ApiRequest::put("sys/step-down", json!({}))).await, 403);
        // A standby forwards a body of this size while it receives it.
        let large = json!({"data": {"text": "x".repeat(200_000)}});
        node.root.write("kv/data/large", &large).await.unwrap();
        assert_eq!(data(&node.root, ApiRequest::get("kv/data/large")).await["data"], large["data"]);
    }
    let refused = old[active].root.write("sys/seal", &json!({})).await.unwrap_err();
    assert!(refused.to_string().contains("needs an operation token"), "{refused}");
}

async fn data(client: &Client, request: ApiRequest) -> Value {
    client.send(&request).await.and_then(Reply::check).unwrap().data().unwrap().clone()
}
