//! Tests of diagnostics after SIGUSR1 and SIGUSR2, of the metrics of the process, and of a clean stop.

use std::fs;

use serde_json::json;

use super::{has_line, metrics, value};
use crate::{
    cluster::nodes::{Cluster, NODES},
    support::{FILE, RAFT, TestServer, cluster_listener},
};

#[tokio::test]
async fn user_signals_log_diagnostics_at_every_log_level() {
    let config = format!("{RAFT}log_level = \"error\"\n");
    let (server, root, keys) =
        TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    server.signal("USR1");
    server.logged("end of the metrics").await;
    server.signal("USR2");
    server.logged("end of the state").await;
    for line in [
        "process_resident_memory_bytes ",
        "vault_raft_storage_stats_applied_index{",
        "node: active, storage raft, seal shamir",
        "storage: term ",
        "thread ",
    ] {
        assert!(has_line(&server, &[line]), "{line}");
    }
    assert!(!server.log().contains(&keys.root_token));
    root.read("sys/mounts").await.unwrap();
}

#[tokio::test]
async fn the_process_has_metrics() {
    let (_server, root, _keys) = TestServer::unsealed(FILE).await;
    let text = metrics(&root).await;
    for (name, range) in [
        ("process_cpu_seconds_total ", 1e-4..1e3),
        ("process_resident_memory_bytes ", 1e6..1e10),
        ("process_start_time_seconds ", 1e9..1e10),
        ("process_open_fds ", 4.0..1e3),
        ("process_max_fds ", 1e2..1e20),
        ("process_threads ", 2.0..1e4),
        ("vault_runtime_alloc_bytes ", 1e5..1e10),
    ] {
        assert!(value(&text, name).is_some_and(|value| range.contains(&value)), "{name}\n{text}");
    }
    assert!(!text.contains("vault_raft") && !text.contains("vault_autopilot"), "{text}");
}

#[tokio::test]
async fn a_clean_stop_of_all_raft_nodes_logs_no_error() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let all: Vec<usize> = (0..NODES).collect();
    for is_at_once in [true, false] {
        cluster[0].root.write("kv/data/a", &json!({"data": {"a": 1}})).await.unwrap();
        let active = cluster.active().await;
        // A slow machine may cause errors before the stop.
        for node in cluster.nodes() {
            fs::write(node.server.folder().join("log"), "").unwrap();
        }
        match is_at_once {
            true => cluster.end("TERM", &all),
            false => (1..=NODES).for_each(|next| cluster.end("TERM", &[(active + next) % NODES])),
        }
        for number in &all {
            let log = cluster[*number].server.log();
            assert!(log.contains("stopping") && !log.contains("ERROR"), "{log}");
        }
        assert!(has_line(&cluster[active].server, &["steps down, because"]));
        if is_at_once {
            for number in &all {
                cluster.restart(*number).await;
            }
            cluster.wait_until_serving().await;
        }
    }
}
