//! Tests of a cluster behind `haproxy`, with two health checks that are usual for Vault.

use std::{
    fs,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use client::{ApiRequest, Client, ClientSettings};
use serde_json::json;
use tempfile::TempDir;
use tokio::time::sleep;

use super::{
    nodes::{Cluster, NODES, SHORT_LOCK_TTLS},
    store::StoreKind,
};
use crate::support::{KillOnDrop, free_address};

/// Load balancer health check for clients that may use any unsealed node.
const ANY_NODE: &str = "/v1/sys/health?standbyok=true";
/// Load balancer health check for clients that may use only the active node.
const ACTIVE_NODE: &str =
    "/v1/sys/health?activecode=200&standbycode=429&sealedcode=200&uninitcode=200";
/// Number of requests in a row that must reach the active node.
const STREAK: usize = 5 * NODES;
/// Polling interval while a test waits, for example until the load balancer finds the active node.
const PAUSE: Duration = Duration::from_millis(50);

/// A running HAProxy. Dropping it ends its process.
pub(crate) struct Haproxy {
    _process: KillOnDrop,
    /// Temporary folder with the configuration.
    _folder: TempDir,
}

impl Haproxy {
    /// Starts HAProxy with this configuration. Returns before it listens.
    pub(crate) fn start(configuration: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let file = folder.path().join("haproxy.cfg");
        fs::write(&file, configuration).unwrap();

        let mut command = Command::new("haproxy");
        command.args(["-db", "-q", "-f"]).arg(&file).stdout(Stdio::null()).stderr(Stdio::null());
        let process =
            command.spawn().expect("haproxy is missing; install it with `tests/run tools`");
        Self { _process: KillOnDrop(process), _folder: folder }
    }
}

/// A load balancer with an address for each probe. Dropping it ends its process.
pub(crate) struct LoadBalancer {
    _haproxy: Haproxy,
    /// Load balancer address that leads to any unsealed node.
    pub(crate) any_node: String,
    /// Load balancer address that leads to the active node, and to nodes that are sealed or have no
    /// data.
    pub(crate) active_node: String,
}

impl LoadBalancer {
    /// Starts a load balancer for nodes with these addresses, which need not exist yet.
    pub(crate) fn start<'a>(nodes: impl Iterator<Item = &'a str> + Clone) -> Self {
        Self::start_with(nodes, "")
    }

    /// Starts a load balancer with options for its `bind` lines, such as a TLS certificate.
    pub(crate) fn start_with<'a>(nodes: impl Iterator<Item = &'a str> + Clone, bind: &str) -> Self {
        let (any_node, active_node) = (free_address(), free_address());
        let mut text = "defaults\n mode http\n timeout connect 1s\n timeout client 60s\n \
                        timeout server 60s\n timeout check 10s\n retries 3\n option redispatch 1\n \
                        default-server check inter 200ms fall 1 rise 1\n"
            .to_owned();
        for (name, address, probe) in
            [("any", &any_node, ANY_NODE), ("active", &active_node, ACTIVE_NODE)]
        {
            text +=
                &format!("listen {name}\n bind {address} {bind}\n option httpchk GET {probe}\n");
            for (number, node) in nodes.clone().enumerate() {
                text += &format!(" server node{number} {node}\n");
            }
        }
        Self { _haproxy: Haproxy::start(&text), any_node, active_node }
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn clients_behind_a_load_balancer_see_no_error_while_nodes_on_postgresql_are_killed() {
    check(Cluster::start_with_ttls(StoreKind::Postgresql, SHORT_LOCK_TTLS).await).await;
}

#[tokio::test]
async fn clients_behind_a_load_balancer_see_no_error_while_nodes_on_raft_are_killed() {
    check(Cluster::start_raft(NODES).await).await;
}

async fn check(mut cluster: Cluster) {
    let balancer = LoadBalancer::start(cluster.nodes().iter().map(|node| node.server.address()));
    let token = cluster[0].root.settings().token.clone();
    let settings = |address: &str| ClientSettings {
        token: token.clone(),
        max_retries: 0,
        disable_redirects: true,
        ..ClientSettings::at(format!("http://{address}"))
    };
    let any_node = Client::from_settings(settings(&balancer.any_node)).unwrap();
    // With this header, a standby answers with a redirect.
    let headers = vec![("X-Vault-No-Request-Forwarding".to_owned(), "true".to_owned())];
    let settings = ClientSettings { headers, ..settings(&balancer.active_node) };
    let active_node = Client::from_settings(settings).unwrap();
    reach_active_node(&active_node).await;

    let (is_stopped, count) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let using = tokio::spawn(use_secret(any_node, Arc::clone(&is_stopped), Arc::clone(&count)));
    // The active node is killed first, and then each of the others.
    let active = cluster.active().await;
    for number in (0..NODES).map(|number| (active + number) % NODES) {
        cluster.kill(number);
        cluster.active_except(number).await;
        cluster.restart(number).await;
        cluster.wait_until_serving().await;
        reach_active_node(&active_node).await;

        // The next kill must not hit the only retry of a request that this one has failed.
        let before = count.load(SeqCst);
        while count.load(SeqCst) == before && !using.is_finished() {
            sleep(PAUSE).await;
        }
    }
    while count.load(SeqCst) <= 20 * NODES && !using.is_finished() {
        sleep(PAUSE).await;
    }
    is_stopped.store(true, SeqCst);
    using.await.unwrap();
}

/// Writes and reads a secret in a loop until the test stops it. A request that fails is sent once
/// more, and must then succeed.
async fn use_secret(client: Client, is_stopped: Arc<AtomicBool>, count: Arc<AtomicUsize>) {
    while !is_stopped.load(SeqCst) {
        let value = count.fetch_add(1, SeqCst);
        let write = ApiRequest::put("kv/data/a", json!({"data": {"value": value}}));
        for request in [write, ApiRequest::get("kv/data/a")] {
            if is_ok(&client, &request).await {
                continue;
            }
            // Vault's clients wait for a second. The other nodes have noticed the failure by then.
            sleep(4 * PAUSE).await;
            let reply = client.send(&request).await.unwrap();
            assert!(reply.status.is_success(), "{} {}", reply.status, reply.text);
        }
    }
}

/// Waits until the load balancer sends requests only to the active node.
async fn reach_active_node(client: &Client) {
    let mut streak = 0;
    while streak < STREAK {
        if is_ok(client, &ApiRequest::get("sys/mounts")).await {
            streak += 1;
        } else {
            streak = 0;
            sleep(PAUSE).await;
        }
    }
}

async fn is_ok(client: &Client, request: &ApiRequest) -> bool {
    client.send(request).await.is_ok_and(|reply| reply.status.is_success())
}
