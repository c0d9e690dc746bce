//! Tests that all reports of health agree with what clients see.

use std::{fs, os::unix::fs::symlink};

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{has_line, metrics, reconfigure, strongroom, value};
use crate::{
    cluster::{
        nodes::{Cluster, SHORT_LOCK_TTLS},
        raft::RaftSettings,
        store::{Store, StoreKind},
    },
    support::{RAFT, TestServer, cluster_listener},
};

pub(super) const STANZA: &str =
    r#"audit "file" "main" { options { file_path = "{folder}/logs/audit.log" } }"#;

/// Waits until a load balancer gets this status and these problems from a node.
async fn reports(server: &TestServer, status: u16, problems: &[&str]) {
    let is_reported = async |client: &Client| {
        let request = ApiRequest::get("sys/health").query("standbyok", "true");
        let reply = client.send(&request).await.unwrap();
        reply.status == status && *reply.member("problems").unwrap_or(&json!([])) == json!(problems)
    };
    server.until(&format!("report {status} with {problems:?}"), is_reported).await;
}

/// Makes the audit file of a server impossible to create, or possible again.
pub(super) fn set_audit_broken(server: &TestServer, is_broken: bool) {
    let folder = server.folder().join("logs");
    if is_broken {
        // A probe may create the folder again between these two calls.
        testkit::poll::retry(|| {
            let _ = fs::remove_dir_all(&folder);
            symlink("/dev/null", &folder).map_err(|it| it.to_string())
        });
    } else {
        fs::remove_file(&folder).unwrap();
    }
}

async fn count(client: &Client, code: &str) -> f64 {
    let name = format!("vault_health_conditions{{code=\"{code}\"");
    value(&metrics(client).await, &name).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_its_audit_log_reports_this_and_makes_way() {
    let settings = RaftSettings { stanzas: STANZA, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let number = cluster.active().await;
    let (first, second) = (&cluster[number], &cluster[1 - number]);
    let write = async |client: &Client| client.write("cubbyhole/a", &json!({"a": 1})).await;
    set_audit_broken(&first.server, true);
    write(&second.root).await.unwrap_err();
    for node in [first, second] {
        reports(&node.server, 503, &["audit"]).await;
    }
    let status = strongroom(&second.server, "", "status").await;
    assert!(status.says(&["WARNING! the active node cannot write the audit log"]), "{status:?}");

    assert_eq!(cluster.active_except(number).await, 1 - number);
    assert!(has_line(&first.server, &["steps down, because it cannot write the audit log"]));
    for node in [first, second] {
        reports(&node.server, 200, &[]).await;
        write(&node.root).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn an_audit_log_that_fails_everywhere_causes_no_failover() {
    let settings = RaftSettings { stanzas: STANZA, ..RaftSettings::new(2) };
    let cluster = Cluster::start_raft_with(&settings).await;
    let number = cluster.active().await;
    let (first, second) = (&cluster[number], &cluster[1 - number]);
    // A standby that reads has its file open.
    second.server.until("read", async |_| second.server.folder().join("logs").exists()).await;
    set_audit_broken(&second.server, true);
    set_audit_broken(&first.server, true);
    first.root.read("sys/mounts").await.unwrap_err();
    reports(&second.server, 503, &["audit"]).await;
    first.server.logged("no standby can take over").await;
    assert!(!has_line(&first.server, &["steps down"]));

    set_audit_broken(&second.server, false);
    assert_eq!(cluster.active_except(number).await, 1 - number);
    second.root.read("sys/mounts").await.unwrap();
}

#[tokio::test]
async fn a_single_server_is_not_healthy_without_its_storage() {
    let mut store = Store::start(StoreKind::Postgresql).await;
    let stanza = store.stanza("storage").replace("ha_enabled = true", "");
    let (server, root, _keys) = TestServer::unsealed(&stanza).await;
    store.crash();
    reports(&server, 503, &["storage-unreachable"]).await;
    store.start_again().await;
    reports(&server, 200, &[]).await;
    root.write("cubbyhole/a", &json!({"a": 1})).await.unwrap();
}

#[tokio::test]
async fn a_repair_is_noticed_without_a_request() {
    let text = format!("{RAFT}{STANZA}\n");
    let (server, root, keys) = TestServer::unsealed_with_listener(&text, &cluster_listener()).await;
    set_audit_broken(&server, true);
    root.read("sys/mounts").await.unwrap_err();
    reports(&server, 503, &["audit"]).await;
    let refused = strongroom(&server, &keys.root_token, "operator connectivity").await;
    assert!(refused.code == 2 && refused.says(&["to check for an outage"]), "{refused:?}");
    set_audit_broken(&server, false);
    reports(&server, 200, &[]).await;
    root.read("sys/mounts").await.unwrap();
}

#[tokio::test]
async fn a_failing_device_and_a_failing_backup_are_in_each_report() {
    let spare = r#"audit "file" "spare" { options { file_path = "discard" } }"#;
    let text = format!("{RAFT}{STANZA}\n{spare}\n");
    let (server, root, keys) = TestServer::unsealed_with_listener(&text, &cluster_listener()).await;
    let test =
        async || strongroom(&server, &keys.root_token, "operator connectivity -wait=0").await;
    assert_eq!(count(&root, "backup").await, 0.0);
    let backups = server.folder().join("logs");
    let schedule = json!({"interval": "1h", "storage_type": "local", "path_prefix": backups});
    root.write("sys/storage/raft/snapshot-auto/config/often", &schedule).await.unwrap();
    let has_saved = async |_: &Client| {
        let status = root.read("sys/storage/raft/snapshot-auto/status/often").await.unwrap();
        status.unwrap().data().unwrap()["last_snapshot_url"]
            .as_str()
            .is_some_and(|it| !it.is_empty())
    };
    server.until("save a snapshot", has_saved).await;
    server.until("connect", async |_| test().await.code == 0).await;

    set_audit_broken(&server, true);
    for code in ["audit-device", "backup"] {
        server.until(code, async |_| count(&root, code).await == 1.0).await;
    }
    let result = test().await;
    let texts = ["Audit device main/: it accepts no entries", "Schedule often: the last attempt"];
    assert!(result.code == 2 && result.says(&texts), "{result:?}");
    let report = root.read("sys/ha-status/connectivity").await.unwrap().unwrap();
    let all = report.data().unwrap()["conditions"].as_array().unwrap();
    assert_eq!(
        all.iter().map(|it| &it["code"]).collect::<Vec<&Value>>(),
        ["audit-device", "backup"]
    );
    reports(&server, 200, &[]).await;
}

#[tokio::test]
async fn a_warning_is_shown_and_keeps_the_exit_code() {
    let (server, root, keys) = TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    root.write("sys/replication/dr/primary/enable", &json!({})).await.unwrap();
    root.write("sys/replication/dr/primary/secondary-token", &json!({"id": "east"})).await.unwrap();
    server.until("warn", async |_| count(&root, "replication-link").await == 1.0).await;
    let result = strongroom(&server, &keys.root_token, "operator connectivity").await;
    let warning = "Warnings: * DR secondary east: the activation token is unused";
    assert!(result.code == 0 && result.says(&[warning]), "{result:?}");

    let counts = async || [count(&root, "restart").await, count(&root, "reload").await];
    let valid = fs::read(server.config()).unwrap();
    reconfigure(&server, "storage ", "storage { ").await;
    server.until("report only the cause", async |_| counts().await == [1.0, 0.0]).await;
    fs::write(server.config(), valid).unwrap();
    server.until("ask for another reload", async |_| counts().await == [0.0, 1.0]).await;
    server.reload().await;
    assert_eq!(counts().await, [0.0, 0.0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_is_healthy_without_its_storage() {
    let mut cluster = Cluster::start_with_ttls(StoreKind::Etcd, SHORT_LOCK_TTLS).await;
    cluster.wait_until_serving().await;
    cluster.stores[0].crash();
    for node in cluster.nodes() {
        let is_refused = async |client: &Client| {
            let request = ApiRequest::get("sys/health").query("standbycode", "200");
            client.send(&request).await.unwrap().status == 503
        };
        node.server.until("report the outage", is_refused).await;
    }
    cluster.stores[0].start_again().await;
    for node in cluster.nodes() {
        reports(&node.server, 200, &[]).await;
    }
}
