//! Tests that standbys answer reads themselves, and helpers with which other tests prove this.

use std::{fs, time::Instant};

use client::ApiRequest;
use serde_json::{Value, json};

use super::{
    nodes::{Cluster, Health, NODES, Node},
    raft::RaftSettings,
};
use crate::advisories::raw;

const LOCAL_READS: &str = "vault_standby_requests{outcome=\"local\"}";

impl Node {
    /// Returns the number of requests that this process has answered as a standby.
    async fn local_reads(&self) -> Option<u64> {
        let request = ApiRequest::get("sys/metrics").query("format", "prometheus");
        let metrics = self.root.send(&request).await.ok()?.check().ok()?.text;
        let count = metrics.lines().find_map(|line| line.strip_prefix(LOCAL_READS));
        Some(count.map_or(0, |count| count.trim().parse().unwrap()))
    }

    async fn field_of(&self, path: &str, name: &str) -> Value {
        self.root.send(&ApiRequest::get(path)).await.unwrap().json.unwrap()[name].clone()
    }
}

impl Cluster {
    /// Calls `read` for each standby until this node has answered a request itself.
    pub(crate) async fn read_on_standbys(&self, read: impl AsyncFn(&Node)) {
        for (number, node) in self.nodes().iter().enumerate() {
            let (start, mut before) = (Instant::now(), None);
            while node.health().await != Health::Active {
                before = before.or(node.local_reads().await);
                read(node).await;
                if before.is_some() && node.local_reads().await > before {
                    break;
                }
                self.pause(start, &format!("node {number} answers no reads itself")).await;
            }
        }
    }
}

#[tokio::test]
async fn a_standby_answers_and_audits_reads_unless_it_is_configured_not_to() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("audit.log");
    let stanzas = &format!("audit \"file\" \"all\" {{ options {{ file_path = {log:?} }} }}\n");
    let settings = RaftSettings { stanzas, ..RaftSettings::new(NODES) };
    let mut cluster = Cluster::start_raft_with(&settings).await;
    cluster[0].root.write("kv/data/a", &json!({"data": {"k": "v"}})).await.unwrap();
    let read = async |node: &Node| {
        let reply = node.root.read("kv/data/a").await.unwrap().unwrap();
        assert_eq!(reply.data().unwrap()["data"]["k"], "v");
    };
    cluster.read_on_standbys(read).await;
    let number = (cluster.active().await + 1) % NODES;
    check_status(&cluster, number).await;
    check_requests_for_the_active_node(&cluster, number).await;
    check_forwarded_entries(&cluster, number, &log).await;

    let config = fs::read_to_string(cluster[number].server.config()).unwrap();
    let config = format!("disable_performance_standby = true\n{config}");
    fs::write(cluster[number].server.config(), config).unwrap();
    cluster.kill(number);
    cluster.restart(number).await;
    cluster.wait_until_serving().await;
    for _ in 0..20 {
        read(&cluster[number]).await;
    }
    assert_eq!(cluster[number].local_reads().await, Some(0));
    assert_eq!(cluster[number].field_of("sys/health", "performance_standby").await, false);
}

async fn check_status(cluster: &Cluster, number: usize) {
    let (standby, start) = (&cluster[number], Instant::now());
    let health = ApiRequest::get("sys/health").query("performancestandbycode", "473");
    while standby.root.send(&health).await.unwrap().status != 473
        || standby.field_of("sys/health", "performance_standby").await != true
        || standby.field_of("sys/leader", "performance_standby").await != true
    {
        cluster.pause(start, "the standby does not report that it reads").await;
    }
}

/// Returns the status of a read with the root token and a further header.
async fn status_with(cluster: &Cluster, number: usize, path: &str, header: &str) -> u16 {
    let token = &cluster.keys.root_token;
    let head = format!("GET /v1/{path} HTTP/1.1\r\nX-Vault-Token: {token}\r\n{header}");
    raw(&cluster[number].server, &head, "").await.status
}

async fn check_requests_for_the_active_node(cluster: &Cluster, number: usize) {
    let before = cluster[number].local_reads().await;
    for (header, status) in [
        ("X-Vault-Forward: active-node", 200),
        ("Origin: https://a.example", 200),
        ("X-Vault-No-Request-Forwarding: true", 307),
    ] {
        assert_eq!(status_with(cluster, number, "kv/data/a", header).await, status, "{header}");
    }
    assert_eq!(cluster[number].local_reads().await, before);
}

/// Checks that a request which fails on a standby has one ID in the entries of both nodes.
async fn check_forwarded_entries(cluster: &Cluster, number: usize, log: &std::path::Path) {
    let start = Instant::now();
    for attempt in 0.. {
        let path = format!("sys/mounts/missing-{attempt}");
        let chosen = "Proxy-Authorization: Standby request-id=chosen";
        assert_eq!(status_with(cluster, number, &path, chosen).await, 400);
        let text = fs::read_to_string(log).unwrap();
        let lines = text.lines().filter(|line| line.contains(&format!("\"{path}\"")));
        let entries: Vec<Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
        let id = &entries[0]["request"]["id"];
        assert!(id != "chosen" && entries.iter().all(|entry| entry["request"]["id"] == *id));
        // On a busy machine, the standby may just be loading its state again.
        if let [_, closed, _, answered] = &entries[..] {
            assert_eq!(
                (&closed["forwarded"], &answered["forwarded"]),
                (&json!(true), &Value::Null)
            );
            return;
        }
        cluster.pause(start, "the standby does not run the request").await;
    }
}
